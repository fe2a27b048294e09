package pacemaker

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func crmMon() tool.Command {
	return tool.Command{Name: "crm_mon", Short: "Show the state of the cluster", Native: "status", Getopt: true,
		Aliases: map[string]string{"--one-shot": "-1", "--inactive": "-r", "--failcounts": "-f", "--as-xml": "-X",
			"--show-node-attributes": "-A", "--group-by-node": "-n", "--interval": "-i", "--simple-status": "-s",
			"--show-detail": "-R", "--hide-headers": "-D"},
		Forms: []tool.Form{
			tool.NewForm("[-1] [-r] [-f] [-A] [-n] [-R] [-D] [-X] [--output-as FORMAT] [-i SECONDS]", "status",
				crmMonitor),
			tool.NewForm("-s [-1]", "status --check", crmCheck),
			tool.NewForm("--version", "version", crmVersion),
		},
		Instead: map[string]string{
			"-d": "notifiers send events: holdfast notifier --help",
			"-E": "notifiers send events: holdfast notifier --help",
		}}
}

// crmVersion prints the release whose formats these are.
func crmVersion(x *tool.Call) error {
	x.Printf("Pacemaker 2.1.5\nHoldfast answers in the formats of this release")
	return nil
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

func crmNodeState(n *v1.NodeInfo) string {
	switch sight := tool.SeeNode(n); {
	case sight.Unclean():
		return "UNCLEAN (offline)"
	case sight == tool.NodeJoining:
		return "pending"
	case sight == tool.NodeDown:
		return kit.Either(n.GetFrozen(), "OFFLINE (standby)", "OFFLINE")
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
	if inMaintenanceMode(v) {
		x.Printf("\n              *** Resource management is DISABLED ***\n" +
			"  The cluster will not attempt to start, stop or recover services")
	}
}

func crmNodes(x *tool.Call, v *tool.View) {
	x.Printf("\nNode List:")
	plain, instances := map[string][]string{}, crmInstances(v)
	for _, n := range v.GetNodes() {
		state, name := crmNodeState(n), n.GetName()
		if x.Has("-R") {
			name += " (" + nodeID(v, name) + ")"
		}
		if !x.Has("-n") && (state == "online" || state == "OFFLINE") {
			plain[state] = append(plain[state], name)
			continue
		}
		x.Printf("  * Node %s: %s", name, state+kit.Either(x.Has("-n"), ":", ""))
		for _, r := range instances {
			if x.Has("-n") && r.isOn(n.GetName()) {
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
		instances := crmInstancesOf(v, g, resources)
		present := slices.ContainsFunc(g.GetNodes(), func(on *v1.GroupOnNodeInfo) bool { return tool.Has(g, on.Node) })
		if len(resources) == 0 || !inactive && !present && !slices.ContainsFunc(instances, crmResource.troubled) {
			continue
		}
		listed = true
		if kit.Several(g) {
			crmCloneSet(x, v, g, resources, inactive)
			continue
		}
		x.Printf("  * Resource Group: %s%s:", g.GetName(), kit.Either(tool.Unmanaged(g), " (unmanaged)", ""))
		for _, r := range instances {
			if inactive || r.Active || r.troubled() {
				x.Printf("    * %s", r)
			}
		}
	}
	if !listed {
		x.Printf("  * No %sresources", kit.Either(inactive, "", "active "))
	}
}

// crmCloneSet sums up the nodes on which all is well, and has a line for each other copy.
func crmCloneSet(x *tool.Call, v *tool.View, g *v1.GroupInfo, resources []*v1.ResourceInfo, inactive bool) {
	led := crmPromotable(v, g.GetName())
	x.Printf("  * Clone Set: %s [%s]%s:", g.GetName(), resources[0].GetResource().GetName(),
		kit.Either(led != nil, " (promotable)", "")+kit.Either(tool.Unmanaged(g), " (unmanaged)", ""))
	roles := map[string][]string{}
	for _, on := range g.GetNodes() {
		node := on.GetNode()
		copies := crmCopies(v, g, resources, node)
		troubled := slices.ContainsFunc(copies, crmResource.troubled)
		online := on.GetState() == v1.GroupState_GROUP_STATE_ONLINE && !v.SeeGroup(g, node).Hollow
		switch {
		case online && !troubled && !x.Has("-R"):
			role := "Started"
			if promoted := promotedOn(led, node); promoted != nil {
				role = kit.Either(*promoted, "Promoted", "Unpromoted")
			}
			roles[role] = append(roles[role], node)
		case tool.Has(g, node) || troubled:
			for _, r := range copies {
				if r.Failed && !r.Active { // the line must say which copy it is
					r.Nodes = []crmHost{{crmName: crmNameOf(v, node)}}
				}
				x.Printf("    * %s", r)
			}
		case inactive:
			roles["Stopped"] = append(roles["Stopped"], node)
		}
	}
	for _, role := range []string{"Promoted", "Unpromoted", "Started", "Stopped"} {
		if len(roles[role]) > 0 {
			x.Printf("    * %s: [ %s ]", role, strings.Join(roles[role], " "))
		}
	}
}

func crmStatus(x *tool.Call, v *tool.View, inactive bool) error {
	if !x.Has("-D") {
		crmSummary(x, v)
	}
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

func crmFailCounts(x *tool.Call, v *tool.View, only string) (any bool) {
	for _, n := range v.GetNodes() {
		heading := "  * Node: " + n.GetName() + ":\n"
		for _, r := range v.Resources {
			count, name := failCount(v.See(r, n.GetName())), r.GetResource().GetName()
			if count > 0 && (only == "" || only == name || only == r.GetGroup()) {
				x.Printf("%s    * %s: fail-count=%s", heading, name,
					kit.Either(count == crmInfinity, "INFINITY", fmt.Sprint(count)))
				heading, any = "", true
			}
		}
	}
	return any
}
