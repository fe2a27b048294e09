package pacemaker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func crmMon() tool.Command {
	return tool.Command{Name: "crm_mon", Short: "Show the state of the cluster", Native: "status", Getopt: true,
		Aliases: map[string]string{"--one-shot": "-1", "--inactive": "-r", "--failcounts": "-f", "--as-xml": "-X",
			"--show-node-attributes": "-A", "--group-by-node": "-n", "--interval": "-i", "--simple-status": "-s"},
		Forms: []tool.Form{
			tool.NewForm("[-1] [-r] [-f] [-A] [-n] [-X] [--output-as FORMAT] [-i SECONDS]", "status", crmMonitor),
			tool.NewForm("-s [-1]", "status --check", crmCheck),
		},
		Instead: map[string]string{
			"-d": "notifiers send events: holdfast notifier --help",
			"-E": "notifiers send events: holdfast notifier --help",
		}}
}

func crmMonitor(x *tool.Call) error {
	format := cmp.Or(x.Value("--output-as"), kit.Either(x.Has("-X"), "xml", "text"))
	every, err := x.Seconds("-i")
	switch {
	case err != nil:
		return err
	case format == "xml":
		return tool.WithView(crmXML)(x)
	case format != "text":
		return kit.Usage("--output-as=%s: use text or xml", format).Then("holdfast status -o json prints JSON")
	}
	show := tool.WithView(func(x *tool.Call, v *tool.View) error { return crmStatus(x, v, x.Has("-r")) })
	if x.Has("-1") || x.Has("--output-as") || x.Width == 0 {
		return show(x)
	}
	for x.Ctx.Err() == nil {
		fmt.Fprint(x.Out, "\x1b[H\x1b[2J")
		if err := show(x); err != nil && x.Ctx.Err() == nil {
			x.Fail(err)
		}
		select {
		case <-x.Ctx.Done():
		case <-time.After(cmp.Or(every, 2*time.Second)):
		}
	}
	return nil
}

// A crmResource is a resource in the words of Pacemaker: in a failover group once, else once for each node.
type crmResource struct {
	ID      string    `xml:"id,attr"`
	Agent   string    `xml:"resource_agent,attr"`
	Role    string    `xml:"role,attr"`
	Target  string    `xml:"target_role,attr,omitempty"`
	Active  bool      `xml:"active,attr"`
	Orphan  bool      `xml:"orphaned,attr"`
	Blocked bool      `xml:"blocked,attr"`
	Managed bool      `xml:"managed,attr"`
	Failed  bool      `xml:"failed,attr"`
	Ignored bool      `xml:"failure_ignored,attr"`
	Running int       `xml:"nodes_running_on,attr"`
	Nodes   []crmHost `xml:"node"`
}

// A crmHost is the node of an active resource.
type crmHost struct {
	crmName
	Cached bool `xml:"cached,attr"`
}

type crmName struct {
	Name string `xml:"name,attr"`
	ID   int    `xml:"id,attr"`
}

func crmNameOf(v *tool.View, node string) crmName { return crmName{node, v.NodeID(node) + 1} }

// crmResourceOf describes a resource on a node; the node is empty if its group is nowhere.
func crmResourceOf(v *tool.View, g *v1.GroupInfo, info *v1.ResourceInfo, node string) crmResource {
	name, s := info.GetResource().GetName(), tool.StatusOn(info, node)
	r := crmResource{ID: name, Agent: "holdfast:" + info.GetResource().GetType(), Role: "Stopped",
		Managed: !g.GetFrozen(), Blocked: s.GetUnableToOffline(), Failed: kit.IsFaulted(s) || s.GetUnableToOffline()}
	if ocf := kit.ByName(v.Cfg.GetTypes(), info.GetResource().GetType()).GetOcf(); ocf != nil {
		r.Agent = "ocf:" + ocf.GetProvider() + ":" + ocf.GetAgent()
	}
	promoted := promotedOn(info, node)
	switch {
	case promoted != nil && *promoted:
		r.Role = "Promoted"
	case s.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE:
		r.Role = "Starting"
	case s.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_OFFLINE:
		r.Role = "Stopping"
	case kit.IsOnline(s):
		r.Role = kit.Either(promoted != nil, "Unpromoted", "Started")
	}
	if r.Active = r.Role != "Stopped"; r.Active {
		r.Running, r.Nodes = 1, []crmHost{{crmNameOf(v, node), true}}
	}
	detached := func(on *v1.GroupOnNodeInfo) bool { return on.GetNode() == node && on.GetDetached() }
	if slices.ContainsFunc(g.GetNodes(), detached) { // nobody watches it, and it may have died
		r.Managed, r.Blocked = false, true
	}
	if g.GetHeldOffline() || slices.ContainsFunc(g.GetHolds(), func(h *v1.Hold) bool {
		return h.GetKind() == v1.HoldKind_HOLD_KIND_RESOURCE_OFFLINE && h.GetResource() == name
	}) {
		r.Target = "Stopped"
	}
	return r
}

// promotedOn is nil unless a Leader promotes the resource.
func promotedOn(info *v1.ResourceInfo, node string) *bool {
	for _, on := range info.GetNodes() {
		if on.GetNode() == node {
			return on.Promoted
		}
	}
	return nil
}

// crmPromotable is the resource of a group that a Leader promotes, or nil.
func crmPromotable(v *tool.View, group string) *v1.ResourceInfo {
	for _, info := range v.ResourcesOf(group) {
		if len(info.GetNodes()) > 0 && info.GetNodes()[0].Promoted != nil {
			return info
		}
	}
	return nil
}

func (r crmResource) String() string {
	text := fmt.Sprintf("%s\t(%s):\t %s", r.ID, r.Agent, kit.Either(r.Failed, "FAILED", r.Role))
	for _, n := range r.Nodes {
		text += " " + n.Name
	}
	notes := slices.DeleteFunc([]string{kit.Either(r.Target != "", "disabled", ""),
		kit.Either(r.Blocked, "blocked", ""),
		kit.Either(r.Managed, "", "unmanaged")}, func(s string) bool { return s == "" })
	return text + kit.Either(len(notes) > 0, " ("+strings.Join(notes, ", ")+")", "")
}

// crmPlaces are the nodes for which a group's resources are listed.
func crmPlaces(g *v1.GroupInfo) (nodes []string) {
	if !kit.Several(g) {
		return []string{g.GetNode()}
	}
	for _, on := range g.GetNodes() {
		nodes = append(nodes, on.GetNode())
	}
	return nodes
}

func crmInstances(v *tool.View) (all []crmResource) {
	for _, g := range v.GetGroups() {
		all = append(all, crmInstancesOf(v, g)...)
	}
	return all
}

func crmInstancesOf(v *tool.View, g *v1.GroupInfo) (all []crmResource) {
	for _, node := range crmPlaces(g) {
		for _, r := range v.ResourcesOf(g.GetName()) {
			all = append(all, crmResourceOf(v, g, r, node))
		}
	}
	return all
}

func crmNodeState(n *v1.NodeInfo) string {
	switch {
	case n.GetWaitingForProof() != "":
		return "UNCLEAN (offline)"
	case n.GetPhase() == v1.NodePhase_NODE_PHASE_JOINING:
		return "pending"
	case !kit.IsMember(n):
		return kit.Either(n.GetFrozen(), "OFFLINE (standby)", "OFFLINE")
	case !kit.IsHeard(n):
		return "UNCLEAN (offline)"
	case n.GetFrozen():
		return kit.Either(len(n.GetGroups()) > 0, "standby (with active resources)", "standby")
	}
	return "online"
}

func crmSummary(x *tool.Call, v *tool.View) {
	leader, instances := "NONE", crmInstances(v)
	if s := v.GetSource(); s.GetLeader() != "" {
		leader = fmt.Sprintf("%s (version %s)", s.GetLeader(), s.GetVersion())
	}
	disabled := len(slices.DeleteFunc(slices.Clone(instances), func(r crmResource) bool { return r.Target == "" }))
	x.Printf("Cluster Summary:\n  * Stack: holdfast\n  * Current DC: %s - partition %s quorum\n  * %s configured\n"+
		"  * %s configured %s", leader, kit.Either(v.GetSource().GetQuorum(), "with", "WITHOUT"),
		human.Count(len(v.GetNodes()), "node"), human.Count(len(instances), "resource instance"),
		kit.Either(disabled > 0, fmt.Sprintf("(%d DISABLED)", disabled), ""))
}

func crmNodes(x *tool.Call, v *tool.View) {
	x.Printf("\nNode List:")
	plain := map[string][]string{}
	for _, n := range v.GetNodes() {
		state := crmNodeState(n)
		if !x.Has("-n") && (state == "online" || state == "OFFLINE") {
			plain[state] = append(plain[state], n.GetName())
			continue
		}
		x.Printf("  * Node %s: %s", n.GetName(), state+kit.Either(x.Has("-n"), ":", ""))
		for _, r := range crmInstances(v) {
			if x.Has("-n") && r.Active && r.Nodes[0].Name == n.GetName() {
				r.Nodes = nil
				x.Printf("    * %s", r)
			}
		}
	}
	for _, state := range []string{"Online", "OFFLINE"} {
		if nodes := plain[kit.Either(state == "Online", "online", state)]; len(nodes) > 0 {
			x.Printf("  * %s: [ %s ]", state, strings.Join(nodes, " "))
		}
	}
}

// crmGroups lists groups, or with only just that group or resource.
func crmGroups(x *tool.Call, v *tool.View, inactive bool, only string) {
	listed := false
	for _, g := range v.GetGroups() {
		resources := slices.DeleteFunc(v.ResourcesOf(g.GetName()), func(r *v1.ResourceInfo) bool {
			return only != "" && only != g.GetName() && only != r.GetResource().GetName()
		})
		if len(resources) == 0 || !inactive && len(g.GetActiveOn()) == 0 {
			continue
		}
		listed = true
		if !kit.Several(g) {
			x.Printf("  * Resource Group: %s%s:", g.GetName(), kit.Either(g.GetFrozen(), " (unmanaged)", ""))
			for _, info := range resources {
				if r := crmResourceOf(v, g, info, g.GetNode()); inactive || r.Active || r.Failed {
					x.Printf("    * %s", r)
				}
			}
			continue
		}
		led := crmPromotable(v, g.GetName())
		x.Printf("  * Clone Set: %s [%s]%s:", g.GetName(), resources[0].GetResource().GetName(),
			kit.Either(led != nil, " (promotable)", "")+kit.Either(g.GetFrozen(), " (unmanaged)", ""))
		roles := map[string][]string{}
		for _, on := range g.GetNodes() {
			switch state := on.GetState(); {
			case state == v1.GroupState_GROUP_STATE_ONLINE:
				role := "Started"
				if promoted := promotedOn(led, on.GetNode()); promoted != nil {
					role = kit.Either(*promoted, "Promoted", "Unpromoted")
				}
				roles[role] = append(roles[role], on.GetNode())
			case slices.Contains(g.GetActiveOn(), on.GetNode()):
				for _, info := range resources {
					x.Printf("    * %s", crmResourceOf(v, g, info, on.GetNode()))
				}
			case inactive:
				roles["Stopped"] = append(roles["Stopped"], on.GetNode())
			}
		}
		for _, role := range []string{"Promoted", "Unpromoted", "Started", "Stopped"} {
			if len(roles[role]) > 0 {
				x.Printf("    * %s: [ %s ]", role, strings.Join(roles[role], " "))
			}
		}
	}
	if !listed {
		x.Printf("  * No %sresources", kit.Either(inactive, "", "active "))
	}
}

func crmStatus(x *tool.Call, v *tool.View, inactive bool) error {
	crmSummary(x, v)
	crmNodes(x, v)
	if !x.Has("-n") || inactive {
		x.Printf("\n%s Resources:", kit.Either(inactive, "Full List of", "Active"))
		crmGroups(x, v, inactive, "")
	}
	if x.Has("-A") {
		if err := crmNodeAttributes(x, v); err != nil {
			return err
		}
	}
	if x.Has("-f") || x.Has("--full") {
		x.Printf("\nMigration Summary:")
		crmFailCounts(x, v, "")
	}
	for i, f := range v.GetFailed() {
		if i == 0 {
			x.Printf("\nFailed Resource Actions:")
		}
		x.Printf("  * %s on %s '%s': exitreason='%s'", f.GetResource(), f.GetNode(),
			groupcmd.ResourceState(f.GetStatus()),
			kit.OneLine(f.GetStatus().GetMessage()))
	}
	return nil
}

// crmFailCounts counts restarts in place. A fault bars the node, as a count of INFINITY does.
func crmFailCounts(x *tool.Call, v *tool.View, only string) (any bool) {
	for _, n := range v.GetNodes() {
		heading := "  * Node: " + n.GetName() + ":\n"
		for _, r := range v.Resources {
			s, name := tool.StatusOn(r, n.GetName()), r.GetResource().GetName()
			if (kit.IsFaulted(s) || s.GetRestarts() > 0) && (only == "" || only == name || only == r.GetGroup()) {
				x.Printf("%s    * %s: fail-count=%s", heading, name,
					kit.Either(kit.IsFaulted(s), "INFINITY", fmt.Sprint(s.GetRestarts())))
				heading, any = "", true
			}
		}
	}
	return any
}
