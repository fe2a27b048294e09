package cli

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

// The tools below VCS's engine show what this node sees, so they answer without quorum, too.

func linkWorks(s v1.LinkState) bool {
	return s == v1.LinkState_LINK_STATE_UP || s == v1.LinkState_LINK_STATE_TROUBLE ||
		s == v1.LinkState_LINK_STATE_JEOPARDY
}

// linkIsUp to a node, as the answering node sees it.
func linkIsUp(n *v1.NodeInfo, link int) bool {
	return n.GetSelf() || link < len(n.GetLinkStates()) && linkWorks(n.GetLinkStates()[link])
}

func isHeard(n *v1.NodeInfo) bool { return n.GetSelf() || linkWorks(n.GetLinkState()) }

func lltstat() compatTool {
	return compatTool{name: "lltstat", short: "Show heartbeat links", native: "link list", getopt: true,
		forms: []compatForm{
			{"-n [-v]", "link list", withView(lltNodes)},
			{"-n active [-v]", "link list", withView(func(x *compatCall, v *compatView) error {
				x.options["active"] = []string{""}
				return lltNodes(x, v)
			})},
			{"-n configured [-v]", "link list", withView(lltNodes)},
			{"-N", "node list", withView(haNodeID)},
			{"-l", "link list", withView(lltLinks)},
			{"", "link list", withView(lltLinks)},
		},
		instead: map[string]string{"-p": "there are no ports; gabconfig -a and holdfast node list show the members"}}
}

func lltNodes(x *compatCall, v *compatView) error {
	verbose := x.has("-v")
	x.printf("LLT node information:\n    %-20s %-8s %s", "Node", "State",
		either(verbose, "Link  Status  Address", "Links"))
	for id, n := range v.GetNodes() {
		if !isHeard(n) && (x.has("active") || !verbose) {
			continue
		}
		up, links := 0, ""
		for i, l := range n.GetLinks() {
			if linkIsUp(n, i) {
				up++
			}
			links += fmt.Sprintf("\n%34s%-6s %-7s %s", "", l.GetName(), either(linkIsUp(n, i), "UP", "DOWN"),
				l.GetAddress())
		}
		state := either(isHeard(n), "OPEN", "CONNWAIT")
		x.printf("   %s%2d %-17s %s", either(n.GetSelf(), "*", " "), id, n.GetName(),
			either(verbose, state+links, fmt.Sprintf("%-8s %d", state, up)))
	}
	return nil
}

func lltLinks(x *compatCall, v *compatView) error {
	m, err := call(x.ctx, x.c, x.c.links.List, &v1.ListLinksRequest{})
	if err != nil {
		return err
	}
	x.printf("LLT link information:")
	for i, own := range byName(v.GetNodes(), v.self()).GetLinks() {
		var sent, received, lost, errors uint64
		for _, l := range m.GetLinks() {
			if l.GetLink() == own.GetName() {
				sent, received = sent+l.GetSent(), received+l.GetReceived()
				lost, errors = lost+l.GetLost(), errors+l.GetSendErrors()+l.GetForged()+l.GetMalformed()
			}
		}
		x.printf("link %d  %s on udp hipri\n        address %s", i, own.GetName(), own.GetAddress())
		x.printf("        txpkts %d  rxpkts %d\n        lost %d  errors %d", sent, received, lost, errors)
	}
	return nil
}

// lltTick is the unit of LLT's timers.
const lltTick = 10 * time.Millisecond

func lltconfig() compatTool {
	const links = "links are part of a node: change them with holdfast export and holdfast apply"
	return compatTool{name: "lltconfig", short: "Show and set heartbeat timers", native: "cluster set", getopt: true,
		forms: []compatForm{
			{"", "status", func(x *compatCall) error {
				_, err := x.status()
				if err == nil || hasCode(err, errcode.Unreachable) {
					x.printf("LLT is %srunning", either(err == nil, "", "not "))
					return nil
				}
				return err
			}},
			{"-T query", "cluster show", lltTimers},
			{"-T TIMER:VALUE", "cluster set", lltSetTimer},
			{"-a list", "node list", withView(func(x *compatCall, v *compatView) error {
				for i, own := range byName(v.GetNodes(), v.self()).GetLinks() {
					x.printf("Link %d (%s):", i, own.GetName())
					for id, n := range v.GetNodes() {
						x.printf("  Node %3d %-10s: %s", id, n.GetName(),
							byName(n.GetLinks(), own.GetName()).GetAddress())
					}
				}
				return nil
			})},
		},
		instead: map[string]string{"-t": links, "-u": links,
			"-c": "heartbeats start with the node: run hastart, then holdfast link list",
			"-U": "heartbeats end with the node: holdfast node stop"}}
}

func lltTimers(x *compatCall) error {
	m, err := call(x.ctx, x.c, x.c.cluster.Show, &v1.ShowClusterRequest{})
	if err != nil {
		return err
	}
	t := m.GetEffectiveTimers()
	x.printf("Current LLT timer values (.01 sec units):\n  heartbeat   = %d\n  peertrouble = %d\n  peerinact   = %d",
		t.GetHeartbeat().AsDuration()/lltTick, t.GetPeertrouble().AsDuration()/lltTick,
		t.GetPeerinact().AsDuration()/lltTick)
	return nil
}

func lltSetTimer(x *compatCall) error {
	name, value, _ := strings.Cut(x.operand(0), ":")
	ticks, err := strconv.ParseUint(value, 10, 24)
	if err != nil || ticks == 0 || !slices.Contains([]string{"heartbeat", "peertrouble", "peerinact"}, name) {
		return usage("-T %s: write heartbeat, peertrouble or peerinact, a colon, and hundredths of a second",
			x.operand(0)).then("holdfast cluster set --help has the rest")
	}
	return x.native("cluster set", []string{fmt.Sprintf("--%s=%s", name, time.Duration(ticks)*lltTick)})
}

func gabconfig() compatTool {
	return compatTool{name: "gabconfig", short: "Show the membership, and seed the cluster", native: "cluster",
		getopt: true,
		forms: []compatForm{
			{"-a", "node list", withQuorum(gabPorts)},
			runs("-x [-c]", "cluster seed"),
		},
		instead: map[string]string{"-n": "holdfast cluster set --seed-nodes sets the count",
			"-U": "membership ends with the node: holdfast node stop", "-l": "holdfast cluster show has the settings"}}
}

func withQuorum(run func(*compatCall, *compatView, *v1.ShowQuorumResponse) error) func(*compatCall) error {
	return func(x *compatCall) error {
		v, err := x.view()
		if err != nil {
			return err
		}
		q, err := call(x.ctx, x.c, x.c.quorum.Show, &v1.ShowQuorumRequest{})
		if err != nil {
			return err
		}
		return run(x, v, q)
	}
}

// gabPorts shows guard as port a, the coordination points as port b, and clusterd as port h.
func gabPorts(x *compatCall, v *compatView, q *v1.ShowQuorumResponse) error {
	x.printf("GAB Port Memberships\n%s", strings.Repeat("=", 63))
	if !v.GetSource().GetQuorum() { // like a node that is not seeded
		return nil
	}
	for _, port := range either(len(q.GetPoints()) > 0, "abh", "ah") {
		member := func(n *v1.NodeInfo) bool { return isMember(n) && (port != 'h' || !n.GetEngineDown()) }
		x.printf("Port %c gen %8x membership %s", port, v.GetEpoch(), gabNodes(v, member))
		lastLink := gabNodes(v, func(n *v1.NodeInfo) bool {
			return member(n) && n.GetLinkState() == v1.LinkState_LINK_STATE_JEOPARDY
		})
		if lastLink != "" {
			x.printf("Port %c gen %8x   jeopardy %s", port, v.GetEpoch(), lastLink)
		}
	}
	return nil
}

// gabNodes has a position for each node: the last digit of its number, else a blank, or a semicolon at each tenth.
func gabNodes(v *compatView, in func(*v1.NodeInfo) bool) (text string) {
	for id, n := range v.GetNodes() {
		text += either(in(n), strconv.Itoa(id%10), either(id%10 == 0, ";", " "))
	}
	return strings.TrimRight(text, "; ")
}

func vxfenadm() compatTool {
	const keys = "Holdfast manages its keys itself; holdfast lockdisk show and holdfast dg show tell who holds a disk"
	return compatTool{name: "vxfenadm", short: "Show the fencing mode", native: "quorum show", getopt: true,
		forms:   []compatForm{{"-d", "quorum show", withQuorum(vxfenState)}},
		instead: map[string]string{"-s": keys, "-r": keys, "-m": keys, "-x": keys, "-p": keys, "-c": keys}}
}

func vxfenState(x *compatCall, v *compatView, q *v1.ShowQuorumResponse) error {
	mode := "Majority"
	if len(q.GetPoints()) > 0 {
		isArbiter := func(p *v1.PointInfo) bool { return p.GetPoint().GetArbiter() != nil }
		arbiter := slices.ContainsFunc(q.GetPoints(), isArbiter)
		mode = "Customized\n Fencing Mechanism: " + either(arbiter, "cps", "lockdisk")
	}
	x.printf("\nI/O Fencing Cluster Information:\n%s\n\n Fencing Mode: %s\n Cluster Members:\n",
		strings.Repeat("=", 32), mode)
	states := ""
	for id, n := range v.GetNodes() {
		if isMember(n) {
			x.printf("\t%s %d (%s)", either(n.GetSelf(), "*", " "), id, n.GetName())
			states += fmt.Sprintf("\n\tnode %3d in state %s", id,
				either(v.GetSource().GetQuorum(), " 8 (running)", " 0 (no quorum)"))
		}
	}
	x.printf("\n RFSM State Information:%s", states)
	return nil
}

func cpsadm() compatTool {
	const (
		add    = "holdfast arbiter token and holdfast quorum add register a cluster with all its nodes"
		remove = "holdfast quorum remove and holdfast arbiter forget end a registration; no stale key needs clearing"
	)
	return compatTool{name: "cpsadm", short: "Show an arbiter as this node sees it", native: "quorum", getopt: true,
		forms: []compatForm{
			{"-a ping_cps -s SERVER", "quorum show", withArbiter(func(x *compatCall, _ *compatView) {
				x.printf("CPS INFO Server successfully pinged")
			})},
			{"-a list_nodes -s SERVER", "quorum show", withArbiter(func(x *compatCall, v *compatView) {
				const row = "%-16s %-38s %-22s %s"
				x.printf(row+"\n"+row, "ClusterName", "UUID", "Hostname(Node ID)", "Registered", "===========", "====",
					"=================", "==========")
				for id, n := range v.GetNodes() {
					x.printf(row, v.GetCluster(), "{"+dashedUUID(v.cfg.GetCluster().GetUuid())+"}",
						fmt.Sprintf("%s(%d)", n.GetName(), id), haBool(isMember(n)))
				}
			})},
			{"-a list_membership -s SERVER [-c CLUSTER]", "quorum show",
				withArbiter(func(x *compatCall, v *compatView) {
					var ids []string
					for id, n := range v.GetNodes() {
						if isMember(n) {
							ids = append(ids, strconv.Itoa(id))
						}
					}
					x.printf("List of registered nodes: %s", strings.Join(ids, " "))
				})},
		},
		instead: map[string]string{"add_clus": add, "add_node": add, "add_user": add, "reg_node": add,
			"rm_clus": remove, "rm_node": remove, "unreg_node": remove, "preempt_node": remove,
			"db_snapshot": "holdfast arbiter backup copies the store"}}
}

// withArbiter runs a form if this node reaches the arbiter that -s names, by its name or its address.
func withArbiter(show func(*compatCall, *compatView)) func(*compatCall) error {
	return withQuorum(func(x *compatCall, v *compatView, q *v1.ShowQuorumResponse) error {
		if !chosen(x.options["-c"], v.GetCluster()) {
			return notThere("cluster", x.value("-c"), []string{v.GetCluster()})
		}
		for _, p := range q.GetPoints() {
			address := p.GetPoint().GetArbiter().GetAddress()
			host, _, _ := net.SplitHostPort(address) // a lock disk has none
			switch {
			case address == "" || !slices.Contains([]string{p.GetPoint().GetName(), address, host}, x.value("-s")):
			case !p.GetReachable():
				return &failure{code: errcode.Failed,
					message: strings.TrimSuffix(p.GetWhere()+" does not answer: "+p.GetError(), ": "),
					next:    "holdfast quorum show says what the cluster survives without it"}
			default:
				show(x, v)
				return nil
			}
		}
		return vxNotFound("arbiter", x.value("-s"), "holdfast quorum show")
	})
}
