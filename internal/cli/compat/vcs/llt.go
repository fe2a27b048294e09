package vcs

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func lltstat() tool.Command {
	return tool.Command{Name: "lltstat", Short: "Show heartbeat links", Native: "link list", Getopt: true,
		Forms: []tool.Form{
			tool.NewForm("-n [-v]", "link list", tool.WithView(lltNodes)),
			tool.NewForm("-n active [-v]", "link list", tool.WithView(func(x *tool.Call, v *tool.View) error {
				x.Options["active"] = []string{""}
				return lltNodes(x, v)
			})),
			tool.NewForm("-n configured [-v]", "link list", tool.WithView(lltNodes)),
			tool.NewForm("-N", "node list", tool.WithView(haNodeID)),
			tool.NewForm("-l", "link list", tool.WithView(lltLinks)),
			tool.NewForm("", "link list", tool.WithView(lltLinks)),
		},
		Instead: map[string]string{"-p": "there are no ports; gabconfig -a and holdfast node list show the members"}}
}

func lltNodes(x *tool.Call, v *tool.View) error {
	verbose := x.Has("-v")
	x.Printf("LLT node information:\n    %-20s %-8s %s", "Node", "State",
		kit.Either(verbose, "Link  Status  Address", "Links"))
	for id, n := range v.GetNodes() {
		if !kit.IsHeard(n) && (x.Has("active") || !verbose) {
			continue
		}
		up, links := 0, ""
		for i, l := range n.GetLinks() {
			if kit.LinkIsUp(n, i) {
				up++
			}
			links += fmt.Sprintf("\n%34s%-6s %-7s %s", "", l.GetName(), kit.Either(kit.LinkIsUp(n, i), "UP", "DOWN"),
				l.GetAddress())
		}
		state := kit.Either(kit.IsHeard(n), "OPEN", "CONNWAIT")
		x.Printf("   %s%2d %-17s %s", kit.Either(n.GetSelf(), "*", " "), id, n.GetName(),
			kit.Either(verbose, state+links, fmt.Sprintf("%-8s %d", state, up)))
	}
	return nil
}

func lltLinks(x *tool.Call, v *tool.View) error {
	m, err := kit.Call(x.Ctx, x.Client, x.Client.Links.List, &v1.ListLinksRequest{})
	if err != nil {
		return err
	}
	x.Printf("LLT link information:")
	for i, own := range kit.ByName(v.GetNodes(), v.Self()).GetLinks() {
		var sent, received, lost, errors uint64
		for _, l := range m.GetLinks() {
			if l.GetLink() == own.GetName() {
				sent, received = sent+l.GetSent(), received+l.GetReceived()
				lost, errors = lost+l.GetLost(), errors+l.GetSendErrors()+l.GetForged()+l.GetMalformed()
			}
		}
		x.Printf("link %d  %s on udp hipri\n        address %s", i, own.GetName(), own.GetAddress())
		x.Printf("        txpkts %d  rxpkts %d\n        lost %d  errors %d", sent, received, lost, errors)
	}
	return nil
}

// lltTick is the unit of LLT's timers.
const lltTick = 10 * time.Millisecond

func lltconfig() tool.Command {
	const links = "links are part of a node: change them with holdfast export and holdfast apply"
	return tool.Command{Name: "lltconfig", Short: "Show and set heartbeat timers", Native: "cluster set", Getopt: true,
		Forms: []tool.Form{
			tool.NewForm("", "status", func(x *tool.Call) error {
				_, err := x.Status()
				if err == nil || kit.HasCode(err, errcode.Unreachable) {
					x.Printf("LLT is %srunning", kit.Either(err == nil, "", "not "))
					return nil
				}
				return err
			}),
			tool.NewForm("-T query", "cluster show", lltTimers),
			tool.NewForm("-T TIMER:VALUE", "cluster set", lltSetTimer),
			tool.NewForm("-a list", "node list", tool.WithView(func(x *tool.Call, v *tool.View) error {
				for i, own := range kit.ByName(v.GetNodes(), v.Self()).GetLinks() {
					x.Printf("Link %d (%s):", i, own.GetName())
					for id, n := range v.GetNodes() {
						x.Printf("  Node %3d %-10s: %s", id, n.GetName(),
							kit.ByName(n.GetLinks(), own.GetName()).GetAddress())
					}
				}
				return nil
			})),
		},
		Instead: map[string]string{"-t": links, "-u": links,
			"-c": "heartbeats start with the node: run hastart, then holdfast link list",
			"-U": "heartbeats end with the node: holdfast node stop"}}
}

func lltTimers(x *tool.Call) error {
	m, err := kit.Call(x.Ctx, x.Client, x.Client.Cluster.Show, &v1.ShowClusterRequest{})
	if err != nil {
		return err
	}
	t := m.GetEffectiveTimers()
	x.Printf("Current LLT timer values (.01 sec units):\n  heartbeat   = %d\n  peertrouble = %d\n  peerinact   = %d",
		t.GetHeartbeat().AsDuration()/lltTick, t.GetPeertrouble().AsDuration()/lltTick,
		t.GetPeerinact().AsDuration()/lltTick)
	return nil
}

func lltSetTimer(x *tool.Call) error {
	name, value, _ := strings.Cut(x.Operand(0), ":")
	ticks, err := strconv.ParseUint(value, 10, 24)
	if err != nil || ticks == 0 || !slices.Contains([]string{"heartbeat", "peertrouble", "peerinact"}, name) {
		return kit.Usage("-T %s: write heartbeat, peertrouble or peerinact, a colon, and hundredths of a second",
			x.Operand(0)).Then("holdfast cluster set --help has the rest")
	}
	return x.Native("cluster set", []string{fmt.Sprintf("--%s=%s", name, time.Duration(ticks)*lltTick)})
}

func gabconfig() tool.Command {
	return tool.Command{Name: "gabconfig", Short: "Show the membership, and seed the cluster", Native: "cluster",
		Getopt: true,
		Forms: []tool.Form{
			tool.NewForm("-a", "node list", withQuorum(gabPorts)),
			tool.Runs("-x [-c]", "cluster seed"),
		},
		Instead: map[string]string{"-n": "holdfast cluster set --seed-nodes sets the count",
			"-U": "membership ends with the node: holdfast node stop", "-l": "holdfast cluster show has the settings"}}
}

func withQuorum(run func(*tool.Call, *tool.View, *v1.ShowQuorumResponse) error) func(*tool.Call) error {
	return func(x *tool.Call) error {
		v, err := x.View()
		if err != nil {
			return err
		}
		q, err := kit.Call(x.Ctx, x.Client, x.Client.Quorum.Show, &v1.ShowQuorumRequest{})
		if err != nil {
			return err
		}
		return run(x, v, q)
	}
}

// gabPorts shows guard as port a, the coordination points as port b, and clusterd as port h.
func gabPorts(x *tool.Call, v *tool.View, q *v1.ShowQuorumResponse) error {
	x.Printf("GAB Port Memberships\n%s", strings.Repeat("=", 63))
	if !v.GetSource().GetQuorum() { // like a node that is not seeded
		return nil
	}
	for _, port := range kit.Either(len(q.GetPoints()) > 0, "abh", "ah") {
		member := func(n *v1.NodeInfo) bool { return kit.IsMember(n) && (port != 'h' || !n.GetEngineDown()) }
		x.Printf("Port %c gen %8x membership %s", port, v.GetEpoch(), gabNodes(v, member))
		lastLink := gabNodes(v, func(n *v1.NodeInfo) bool {
			return member(n) && n.GetLinkState() == v1.LinkState_LINK_STATE_JEOPARDY
		})
		if lastLink != "" {
			x.Printf("Port %c gen %8x   jeopardy %s", port, v.GetEpoch(), lastLink)
		}
	}
	return nil
}

// gabNodes has a position for each node: the last digit of its number, else a blank, or a semicolon at each tenth.
func gabNodes(v *tool.View, in func(*v1.NodeInfo) bool) (text string) {
	for id, n := range v.GetNodes() {
		text += kit.Either(in(n), strconv.Itoa(id%10), kit.Either(id%10 == 0, ";", " "))
	}
	return strings.TrimRight(text, "; ")
}

func vxfenadm() tool.Command {
	const keys = "Holdfast manages its keys itself; holdfast lockdisk show and holdfast dg show tell who holds a disk"
	return tool.Command{Name: "vxfenadm", Short: "Show the fencing mode", Native: "quorum show", Getopt: true,
		Forms:   []tool.Form{tool.NewForm("-d", "quorum show", withQuorum(vxfenState))},
		Instead: map[string]string{"-s": keys, "-r": keys, "-m": keys, "-x": keys, "-p": keys, "-c": keys}}
}

func vxfenState(x *tool.Call, v *tool.View, q *v1.ShowQuorumResponse) error {
	mode := "Majority"
	if len(q.GetPoints()) > 0 {
		isArbiter := func(p *v1.PointInfo) bool { return p.GetPoint().GetArbiter() != nil }
		arbiter := slices.ContainsFunc(q.GetPoints(), isArbiter)
		mode = "Customized\n Fencing Mechanism: " + kit.Either(arbiter, "cps", "lockdisk")
	}
	x.Printf("\nI/O Fencing Cluster Information:\n%s\n\n Fencing Mode: %s\n Cluster Members:\n",
		strings.Repeat("=", 32), mode)
	states := ""
	for id, n := range v.GetNodes() {
		if kit.IsMember(n) {
			x.Printf("\t%s %d (%s)", kit.Either(n.GetSelf(), "*", " "), id, n.GetName())
			states += fmt.Sprintf("\n\tnode %3d in state %s", id,
				kit.Either(v.GetSource().GetQuorum(), " 8 (running)", " 0 (no quorum)"))
		}
	}
	x.Printf("\n RFSM State Information:%s", states)
	return nil
}

func cpsadm() tool.Command {
	const (
		add    = "holdfast arbiter token and holdfast quorum add register a cluster with all its nodes"
		remove = "holdfast quorum remove and holdfast arbiter forget end a registration; no stale key needs clearing"
	)
	return tool.Command{Name: "cpsadm", Short: "Show an arbiter as this node sees it", Native: "quorum", Getopt: true,
		Forms: []tool.Form{
			tool.NewForm("-a ping_cps -s SERVER", "quorum show", withArbiter(func(x *tool.Call, _ *tool.View) {
				x.Printf("CPS INFO Server successfully pinged")
			})),
			tool.NewForm("-a list_nodes -s SERVER", "quorum show", withArbiter(func(x *tool.Call, v *tool.View) {
				const row = "%-16s %-38s %-22s %s"
				x.Printf(row+"\n"+row, "ClusterName", "UUID", "Hostname(Node ID)", "Registered", "===========", "====",
					"=================", "==========")
				for id, n := range v.GetNodes() {
					x.Printf(row, v.GetCluster(), "{"+dashedUUID(v.Cfg.GetCluster().GetUuid())+"}",
						fmt.Sprintf("%s(%d)", n.GetName(), id), haBool(kit.IsMember(n)))
				}
			})),
			tool.NewForm("-a list_membership -s SERVER [-c CLUSTER]", "quorum show",
				withArbiter(func(x *tool.Call, v *tool.View) {
					var ids []string
					for id, n := range v.GetNodes() {
						if kit.IsMember(n) {
							ids = append(ids, strconv.Itoa(id))
						}
					}
					x.Printf("List of registered nodes: %s", strings.Join(ids, " "))
				})),
		},
		Instead: map[string]string{"add_clus": add, "add_node": add, "add_user": add, "reg_node": add,
			"rm_clus": remove, "rm_node": remove, "unreg_node": remove, "preempt_node": remove,
			"db_snapshot": "holdfast arbiter backup copies the store"}}
}

// withArbiter runs a form if this node reaches the arbiter that -s names, by its name or its address.
func withArbiter(show func(*tool.Call, *tool.View)) func(*tool.Call) error {
	return withQuorum(func(x *tool.Call, v *tool.View, q *v1.ShowQuorumResponse) error {
		if !tool.Chosen(x.Options["-c"], v.GetCluster()) {
			return kit.NotThere("cluster", x.Value("-c"), []string{v.GetCluster()})
		}
		for _, p := range q.GetPoints() {
			address := p.GetPoint().GetArbiter().GetAddress()
			host, _, _ := net.SplitHostPort(address) // a lock disk has none
			switch {
			case address == "" || !slices.Contains([]string{p.GetPoint().GetName(), address, host}, x.Value("-s")):
			case !p.GetReachable():
				return &kit.Failure{Code: errcode.Failed,
					Message: strings.TrimSuffix(p.GetWhere()+" does not answer: "+p.GetError(), ": "),
					Next:    "holdfast quorum show says what the cluster survives without it"}
			default:
				show(x, v)
				return nil
			}
		}
		return tool.NotListed("arbiter", x.Value("-s"), "holdfast quorum show")
	})
}
