package groupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/sitecmd"
)

func groupCommand(a *kit.App) *cobra.Command {
	list := a.WithOutput(&cobra.Command{
		Use: "list", Short: "List groups, one line per instance", Args: kit.Args(0, 0),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Groups.List, &v1.ListGroupsRequest{})
			if err != nil {
				return err
			}
			return a.Show("groups/1", m, func(w io.Writer) {
				kit.Heading(w, m.GetSource())
				rows := [][]string{{"GROUP", "STATE", "NODE", "NOTE"}}
				for _, g := range m.GetGroups() {
					rows = append(rows, GroupRows(g)...)
				}
				kit.Table(w, rows...)
			})
		}),
	})
	acceptLoss := false
	online := groupOperation(a, "online GROUP", "Bring a group online", "node", "on this node (default: the best one)",
		`Bring a group online: on the node that is named, else on the best one, of a parallel
group on all nodes. With --propagate the groups that it depends on come first.`, false,
		func(ctx context.Context, c *kit.Client, group string, o *operationFlags) (*v1.Operation, error) {
			m, err := kit.Call(ctx, c, c.Groups.Online,
				&v1.OnlineGroupRequest{Group: group, Node: o.node, Propagate: o.propagate, AcceptLoss: acceptLoss})
			return m.GetOperation(), err
		},
		func(at *v1.GroupOnNodeName) *v1.SimulateStep {
			return &v1.SimulateStep{Step: &v1.SimulateStep_Online{Online: at}}
		})
	online.Flags().BoolVar(&acceptLoss, "accept-loss", false, "of a leader group: promote a copy that may lack data")
	offline := groupOperation(a, "offline GROUP", "Take a group offline until you bring it online", "node",
		"on this node only",
		`Take a group offline, everywhere or on one node, until you bring it online. With
--propagate, dependent groups go offline first. --force does not wait for the preoffline
trigger, and overrides an aborted halt.`, true,
		func(ctx context.Context, c *kit.Client, group string, o *operationFlags) (*v1.Operation, error) {
			m, err := kit.Call(ctx, c, c.Groups.Offline,
				&v1.OfflineGroupRequest{Group: group, Node: o.node, Propagate: o.propagate, Force: o.force})
			return m.GetOperation(), err
		},
		func(at *v1.GroupOnNodeName) *v1.SimulateStep {
			return &v1.SimulateStep{Step: &v1.SimulateStep_Offline{Offline: at}}
		})
	sw := groupOperation(a, "switch GROUP", "Move a group to another node", "to",
		"to this node (default: the best other one)",
		`Move a group to another node: offline where it is, then online there. With
--propagate all groups that it depends on, and that depend on it, move along. With
--to-site a global group moves to another cluster, with the role of its replicas.`, false,
		func(ctx context.Context, c *kit.Client, group string, o *operationFlags) (*v1.Operation, error) {
			m, err := kit.Call(ctx, c, c.Groups.Switch,
				&v1.SwitchGroupRequest{Group: group, Node: o.node, Propagate: o.propagate})
			return m.GetOperation(), err
		},
		func(at *v1.GroupOnNodeName) *v1.SimulateStep {
			return &v1.SimulateStep{Step: &v1.SimulateStep_Switch{Switch: at}}
		})
	force := false
	flush := onNode(a, "flush GROUP", "Abandon a group's pending actions; kills nothing", kit.GroupNames,
		"has nothing under way any more",
		func(ctx context.Context, c *kit.Client, name, node string) error {
			_, err := kit.Call(ctx, c, c.Groups.Flush, &v1.FlushGroupRequest{Group: name, Node: node, Force: force})
			return err
		})
	flush.Flags().BoolVar(&force, "force", false,
		"also while a resource is being cleaned, can't be taken offline, or waits for an administrator")
	return kit.Grouped(&cobra.Command{Use: "group", Short: "Start, stop, move and freeze service groups"},
		append([]*cobra.Command{list, groupShowCommand(a), online, offline, sw, migrateCommand(a),
			cancelMigrationCommand(a), clearCommand(a), flush}, groupFlagCommands(a)...)...)
}

func clearCommand(a *kit.App) *cobra.Command {
	node := ""
	c := a.WithOutput(&cobra.Command{
		Use: "clear GROUP [--node NODE]", Short: "Clear a group's faults after a repair, and show the consequences",
		Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.GroupNames),
		Long: `Clear a group's faults after a repair. If it should be online, it starts on an eligible
node, even one where it failed. Otherwise the command says why it stays offline.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Simulate.Simulate, &v1.SimulateRequest{Steps: []*v1.SimulateStep{
				{Step: &v1.SimulateStep_Clear{Clear: &v1.GroupOnNodeName{Group: args[0], Node: node}}}}})
			if err != nil {
				return err
			}
			if _, err := kit.Call(ctx, c, c.Groups.Clear,
				&v1.ClearGroupRequest{Group: args[0], Node: node}); err != nil {
				return err
			}
			text := args[0] + " was cleared of its faults"
			for _, g := range m.GetGroups() {
				switch {
				case g.GetGroup() != args[0]:
				case g.GetAfter() == "":
					text += "; it stays offline: " + g.GetReason()
				case g.GetAfter() != g.GetBefore():
					text += "; it starts on " + g.GetAfter()
				}
			}
			return a.Did(args[0], text)
		}),
	})
	a.NodeFlag(c, &node, "node", "on this node only")
	alias(c, "on", &node)
	return c
}

// operationFlags of a command that starts an operation on a group.
type operationFlags struct {
	node, site                 string
	any, propagate, force, dry bool
	kit.Waiting
}

// groupOperation is a command that starts an operation on a group and waits.
func groupOperation(a *kit.App, use, short, flag, help, long string, mayForce bool,
	begin func(ctx context.Context, c *kit.Client, group string, o *operationFlags) (*v1.Operation, error),
	step func(*v1.GroupOnNodeName) *v1.SimulateStep) *cobra.Command {
	o := &operationFlags{}
	c := a.WithOutput(&cobra.Command{
		Use: use + " [--" + flag + " NODE]", Short: short, Long: long, Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.GroupNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			switch {
			case o.any && o.node != "":
				return kit.Usage("--any leaves the choice to the cluster: leave out --%s %s", flag, o.node)
			case o.site != "" && o.propagate:
				return kit.Usage("the other site gets one group: leave out --propagate")
			case o.site != "":
				q := &v1.SwitchSiteRequest{Group: args[0], Site: o.site, Node: o.node, DryRun: o.dry}
				return sitecmd.Switch(ctx, a, q, &o.Waiting)
			case o.dry:
				return Preview(ctx, a, c,
					step(&v1.GroupOnNodeName{Group: args[0], Node: o.node, Propagate: o.propagate}))
			}
			op, err := begin(ctx, c, args[0], o)
			if err != nil {
				return err
			}
			return a.Finish(ctx, c, op, &o.Waiting, "")
		}),
	})
	a.NodeFlag(c, &o.node, flag, help)
	if flag == "node" {
		alias(c, "on", &o.node)
	} else {
		c.Flags().Func("to-site", "to this cluster of its clusterList", func(site string) error {
			if o.site = site; site == "" { // a script's unset variable must not move it within this site
				return errors.New("name a site")
			}
			return nil
		})
	}
	if mayForce {
		c.Flags().BoolVar(&o.force, "force", false, "do not wait for triggers, and override an aborted halt")
	} else {
		c.Flags().BoolVar(&o.any, "any", false, "let the cluster choose the node, as it does without this flag")
	}
	c.Flags().BoolVar(&o.propagate, "propagate", false,
		"also the groups that depend on it, or that it depends on, as needed")
	DryFlag(c, &o.dry)
	o.Waiting.Flags(c)
	return c
}

// alias is an older name of a flag, which still works.
func alias(c *cobra.Command, name string, to *string) {
	c.Flags().StringVar(to, name, "", "")
	kit.Must(c.Flags().MarkHidden(name))
}

// onNode is a simple command that may be limited to one node.
func onNode(
	a *kit.App, use, short string,
	names func(*v1.Configuration) []string, done string,
	do func(ctx context.Context, c *kit.Client, name, node string) error,
) *cobra.Command {
	node := ""
	c := a.Simple(use+" [--node NODE]", short, names, done,
		func(ctx context.Context, c *kit.Client, name string) error { return do(ctx, c, name, node) })
	a.NodeFlag(c, &node, "node", "on this node only")
	alias(c, "on", &node)
	return c
}

func groupShowCommand(a *kit.App) *cobra.Command {
	forecast := false
	c := a.WithOutput(&cobra.Command{
		Use: "show GROUP", Short: "Show a group's location, holds and resources", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.GroupNames),
		Long: `Show a group's location, its resources, and its holds with the commands that lift them.
--forecast ranks the nodes by the group's failover policy.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			if forecast {
				m, err := kit.Call(ctx, c, c.Groups.Forecast, &v1.ForecastGroupRequest{Group: args[0]})
				if err != nil {
					return err
				}
				return a.Show("forecast/1", m, func(w io.Writer) { writeForecast(w, m) })
			}
			m, err := kit.Call(ctx, c, c.Groups.Show, &v1.ShowGroupRequest{Group: args[0]})
			if err != nil {
				return err
			}
			return a.Show("group/1", m, func(w io.Writer) { writeGroup(w, m) })
		}),
	})
	c.Flags().BoolVar(&forecast, "forecast", false, "rank the nodes for it as its policy sees them now")
	return c
}

func writeForecast(w io.Writer, m *v1.ForecastGroupResponse) {
	kit.Heading(w, m.GetSource())
	fmt.Fprintf(w, "Nodes for group %s by %s\n", m.GetGroup(), m.GetPolicy())
	rows := [][]string{{"RANK", "NODE", "MEASURE", "ACTIVE", "LEFT", "NOTE"}}
	for _, n := range m.GetNodes() {
		rank, note := "", n.GetRejected()
		if n.GetRank() > 0 {
			rank = fmt.Sprint(n.GetRank())
		}
		if n.GetCurrent() {
			note = strings.TrimSuffix("it is here; "+note, "; ")
		}
		rows = append(rows,
			[]string{rank, n.GetNode(), n.GetMeasure(), fmt.Sprint(n.GetActiveGroups()), LoadLeft(n.GetLoad()), note})
	}
	kit.Table(w, rows...)
}

// GroupRows are a line per instance: group, state, node, note.
func GroupRows(g *v1.GroupInfo) (rows [][]string) {
	if !kit.Several(g) {
		return [][]string{{g.GetName(), kit.Word(g.GetState()), g.GetNode(),
			GroupNote(g, cmp.Or(kit.Brief(g.GetMessage(), g.GetBrief()), leaderNote(g.GetLeadership())))}}
	}
	for _, i := range g.GetInstances() {
		rows = append(rows, []string{g.GetName(), kit.Word(i.GetState()), instancePlace(g, i), instanceNote(g, i)})
	}
	return rows
}

// instancePlace says where an instance is, or which one it is while it is nowhere.
func instancePlace(g *v1.GroupInfo, i *v1.InstanceInfo) string {
	switch {
	case g.GetKind() == v1.GroupKind_GROUP_KIND_PARALLEL:
		return i.GetInstance()
	case i.GetNode() != "":
		return i.GetNode() + " (zone " + i.GetInstance() + ")"
	}
	return "(zone " + i.GetInstance() + ")"
}

// holdWord says in few words what holds something; where is said of those on single nodes.
func holdWord(h *v1.Hold, where bool) string {
	text := map[v1.HoldKind]string{
		v1.HoldKind_HOLD_KIND_FROZEN: "frozen", v1.HoldKind_HOLD_KIND_HELD_OFFLINE: "taken offline by an administrator",
		v1.HoldKind_HOLD_KIND_DISABLED: "disabled", v1.HoldKind_HOLD_KIND_AUTO_DISABLED: "not known",
		v1.HoldKind_HOLD_KIND_SWITCHING_OFF: "switching off",
		v1.HoldKind_HOLD_KIND_MAINTENANCE:   "in maintenance",
		v1.HoldKind_HOLD_KIND_ADMIN_WAIT:    "waits for an administrator: " + h.GetResource(),
		v1.HoldKind_HOLD_KIND_DETACHED:      "detached", v1.HoldKind_HOLD_KIND_FAULTED: "faulted",
		v1.HoldKind_HOLD_KIND_UNABLE_TO_OFFLINE: "unable to offline: " + h.GetResource(),
		v1.HoldKind_HOLD_KIND_WAITS_FOR_NODE:    "waits for its node",
		v1.HoldKind_HOLD_KIND_RESOURCE_OFFLINE:  "left offline: " + h.GetResource(),
		v1.HoldKind_HOLD_KIND_FLUSHED:           "flushed",
		v1.HoldKind_HOLD_KIND_STOPPED:           "stopped", v1.HoldKind_HOLD_KIND_EVICTED: "evicted",
	}[h.GetKind()]
	if h.GetUntilMs() != 0 {
		text += " until " + kit.Clock(h.GetUntilMs())
	}
	if where && h.GetNode() != "" {
		text += " on " + h.GetNode()
	}
	return text
}

// noted: a line of a list names a hold, unless what it says already tells of it.
func noted(h *v1.Hold, said string) bool {
	k := h.GetKind()
	return k != v1.HoldKind_HOLD_KIND_FAULTED && k != v1.HoldKind_HOLD_KIND_WAITS_FOR_NODE &&
		(h.GetReason() == "" || !strings.Contains(said, h.GetReason()))
}

// GroupNote is what holds a group, and what is said of it.
func GroupNote(g *v1.GroupInfo, said string) string {
	var notes []string
	for _, h := range g.GetHolds() {
		if noted(h, g.GetMessage()) {
			notes = append(notes, holdWord(h, true))
		}
	}
	return joinNotes(notes, g.GetOperation(), said)
}

func joinNotes(notes []string, operation uint64, message string) string {
	if operation != 0 {
		notes = append(notes, fmt.Sprintf("operation %d", operation))
	}
	if message != "" {
		notes = append(notes, message)
	}
	return strings.Join(notes, "; ")
}

// instanceNote is what holds one of several instances, and what it waits for.
func instanceNote(g *v1.GroupInfo, i *v1.InstanceInfo) string {
	var notes []string
	for _, h := range g.GetHolds() {
		mine := false
		for _, n := range i.GetNodes() {
			mine = mine || n == h.GetNode()
		}
		if noted(h, i.GetMessage()) && (h.GetNode() == "" && h.GetKind() != v1.HoldKind_HOLD_KIND_HELD_OFFLINE ||
			mine) {
			notes = append(notes, holdWord(h, g.GetKind() == v1.GroupKind_GROUP_KIND_HYBRID))
		}
	}
	if i.GetHeldOffline() && g.GetKind() == v1.GroupKind_GROUP_KIND_HYBRID {
		notes = append(notes, "taken offline by an administrator")
	}
	return joinNotes(notes, i.GetOperation(), kit.Brief(i.GetMessage(), i.GetBrief()))
}

func writeGroup(w io.Writer, m *v1.ShowGroupResponse) {
	kit.Heading(w, m.GetSource())
	g, cfg := m.GetGroup(), m.GetConfiguration()
	state := kit.Word(g.GetState())
	if len(g.GetActiveOn()) > 0 {
		state += " on " + strings.Join(g.GetActiveOn(), ", ")
	}
	failOver := ""
	if cfg.AutoFailOver != nil && cfg.GetAutoFailOver() == 0 {
		failOver = "only by an administrator"
	}
	kind := ""
	if kit.Several(g) {
		kind = kit.Word(g.GetKind())
	}
	var needs []string
	for _, d := range cfg.GetDependsOn() {
		needs = append(needs, d.GetGroup())
	}
	kit.Pairs(w, [2]string{"Group", g.GetName()}, [2]string{"State", state}, [2]string{"Kind", kind},
		[2]string{"Note", GroupNote(g, g.GetMessage())},
		[2]string{"Replication", kit.Word(g.GetLeadership().GetReplication())},
		[2]string{"Failover", g.GetLeadership().GetFailover()},
		[2]string{"May run on", strings.Join(cfg.GetSystemList(), ", ")},
		[2]string{"Starts itself on", strings.Join(cfg.GetAutoStartList(), ", ")},
		[2]string{"Depends on", strings.Join(needs, ", ")}, [2]string{"Moves", failOver},
		[2]string{"Last online on", g.GetLastOnline()}, [2]string{"Owner", cfg.GetOwner()})
	writeFollowers(w, g.GetLeadership())
	WriteHolds(w, g.GetHolds())
	rows := [][]string{{"NODE", "STATE", "ONLINE", "WANTED", "NOTE"}}
	for _, n := range g.GetNodes() {
		rows = append(rows, []string{n.GetNode(), kit.Word(n.GetState()), OnlineOf(n), wanted(n.GetWant()),
			PlaceNote(n)})
	}
	kit.Section(w, "Nodes", rows...)
	kit.Section(w, "Resources", resourceRows(m.GetResources(), false)...)
}

// PlaceNote is what there is to say of a group on one node.
func PlaceNote(n *v1.GroupOnNodeInfo) string {
	var notes []string
	if n.GetFaulted() {
		notes = append(notes, "faulted here")
	}
	for _, h := range n.GetHolds() {
		if noted(h, n.GetMessage()) {
			notes = append(notes, holdWord(h, false))
		}
	}
	if c := n.GetConfidence(); c > 0 && c < 100 {
		notes = append(notes, fmt.Sprintf("confidence %d%%", c))
	}
	if n.GetMessage() != "" {
		notes = append(notes, n.GetMessage())
	}
	return strings.Join(notes, "; ")
}

// WriteHolds lists what holds something: why, since when, by whom, and what ends it.
func WriteHolds(w io.Writer, holds []*v1.Hold) {
	rows := [][]string{{"WHAT", "WHERE", "SINCE", "UNTIL", "BY", "WHY", "ENDS WITH"}}
	const longest = 40 // a longer reason would push the command off the screen, so it stands below the table
	var notes []string
	for _, h := range holds {
		what, why := holdWord(&v1.Hold{Kind: h.GetKind(), Resource: h.GetResource()}, false), h.GetReason()
		if len(why) > longest {
			if !slices.Contains(notes, why) {
				notes = append(notes, why)
			}
			why = fmt.Sprintf("(%d)", slices.Index(notes, why)+1)
		}
		rows = append(rows,
			[]string{what, h.GetNode(), kit.Clock(h.GetSinceMs()), kit.Clock(h.GetUntilMs()), h.GetBy(), why,
				h.GetLift()})
	}
	kit.Section(w, "Held", rows...)
	for i, why := range notes {
		fmt.Fprintf(w, "  (%d) %s\n", i+1, why)
	}
}

func wanted(want v1.Want) string {
	if want == v1.Want_WANT_NOTHING {
		return ""
	}
	return kit.Word(want)
}

// resourceRows has one row per resource and node.
func resourceRows(list []*v1.ResourceInfo, withGroup bool) [][]string {
	head := []string{"RESOURCE", "TYPE", "NODE", "STATE", "NOTE"}
	if withGroup {
		head = []string{"RESOURCE", "GROUP", "TYPE", "NODE", "STATE", "NOTE"}
	}
	rows := [][]string{head}
	for _, r := range list {
		for _, n := range r.GetNodes() {
			note := n.GetStatus().GetMessage()
			if k := n.GetStatus().GetRestarts(); k > 0 {
				note = strings.TrimSuffix(fmt.Sprintf("restarted %d times; %s", k, note), "; ")
			}
			row := []string{r.GetResource().GetName(), r.GetResource().GetType(), n.GetNode(),
				ResourceState(n.GetStatus()), note}
			if withGroup {
				row = append([]string{row[0], r.GetGroup()}, row[1:]...)
			}
			rows = append(rows, row)
		}
	}
	return rows
}
