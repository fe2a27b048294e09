package groupcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/replicacmd"
)

func explainCommand(a *kit.App) *cobra.Command {
	group := a.WithOutput(&cobra.Command{
		Use: "group GROUP", Short: "Explain where a group runs, why not elsewhere, and what a failure would do",
		Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.GroupNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Explain.Group, &v1.ExplainGroupRequest{Group: args[0]})
			if err != nil {
				return err
			}
			return a.Show("explanation/1", m, func(w io.Writer) { writeExplanation(w, m) })
		}),
	})
	node := ""
	resource := a.WithOutput(&cobra.Command{
		Use: "resource RESOURCE [--node NODE]", Short: "Explain a resource's state and what it waits for",
		Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.ResourceNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Explain.Resource, &v1.ExplainResourceRequest{Resource: args[0], Node: node})
			if err != nil {
				return err
			}
			return a.Show("explained-resource/1", m, func(w io.Writer) { writeResourceExplanation(w, m) })
		}),
	})
	a.NodeFlag(resource, &node, "node", "on this node only")
	machine := a.WithOutput(&cobra.Command{
		Use: "node NODE", Short: "Explain what runs on a node, what it could take, and what its loss would do",
		Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.NodeNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			m, err := kit.Call(ctx, c, c.Explain.Node, &v1.ExplainNodeRequest{Node: args[0]})
			if err != nil {
				return err
			}
			return a.Show("explained-node/1", m, func(w io.Writer) { writeNodeExplanation(w, m) })
		}),
	})
	event := a.WithOutput(&cobra.Command{
		Use: "event NUMBER", Short: "Explain an event's cause or effect", Args: kit.Args(1, 1),
		ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Show the decision that caused or followed an event, its inputs, and what would have
changed it. To find an event's number, run holdfast events.`,
		Example: "  holdfast explain event 4711",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			n, err := strconv.ParseUint(strings.TrimPrefix(args[0], "#"), 10, 64)
			if err != nil || n == 0 {
				return kit.Usage("%q is not an event number; holdfast events lists them", args[0])
			}
			m, err := kit.Call(ctx, c, c.Explain.Event, &v1.ExplainEventRequest{Number: n})
			if err != nil {
				return err
			}
			return a.Show("explained-event/1", m, func(w io.Writer) { writeEventExplanation(w, m) })
		}),
	})
	inact := a.WithOutput(&cobra.Command{
		Use: "peerinact", Short: "Explain how long a node may be silent before it is evicted", Args: kit.Args(0, 0),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Cluster.Show, &v1.ShowClusterRequest{})
			if err != nil {
				return err
			}
			return a.Show("cluster/1", m, func(w io.Writer) { writePeerinact(w, m) })
		}),
	})
	return kit.Grouped(&cobra.Command{Use: "explain", Short: "Explain a state or a decision"}, group, resource, machine,
		event, inact, replicacmd.ReplicaExplain(a, "replica"))
}

func writePeerinact(w io.Writer, m *v1.ShowClusterResponse) {
	kit.Heading(w, m.GetSource())
	now := kit.Span(m.GetEffectiveTimers().GetPeerinact())
	if !m.GetCluster().GetTimers().GetPeerinactAuto() {
		fmt.Fprintf(w, "peerinact is %s, as it is configured. "+
			"With holdfast cluster set --peerinact auto the cluster chooses it.\n", now)
		return
	}
	fmt.Fprintf(w, "peerinact is %s, chosen by the cluster (auto).\n", now)
	rows := [][]string{{"NODE", "NEEDS", "WHY"}}
	for _, p := range m.GetPaces() {
		rows = append(rows, []string{p.GetNode(), kit.Span(p.GetPeerinact()), p.GetWhy()})
	}
	kit.Section(w, "What the members need, by their worst delay in the last 24 hours", rows...)
	if longest := m.GetPaces(); len(longest) > 0 &&
		longest[0].GetPeerinact().AsDuration() < m.GetEffectiveTimers().GetPeerinact().AsDuration() {
		fmt.Fprintln(w, "\nIt becomes shorter by one step an hour, while all members are heard.")
	}
}

func writeExplanation(w io.Writer, m *v1.ExplainGroupResponse) {
	kit.Heading(w, m.GetSource())
	fmt.Fprintln(w, m.GetSummary())
	WriteHolds(w, m.GetHolds())
	bullets(w, "Why", m.GetReasons())
	var not []string
	for _, r := range m.GetNotThere() {
		not = append(not, about(r))
	}
	bullets(w, "Why not elsewhere", not)
	bullets(w, "What if", m.GetWhatIf())
	if len(m.GetDecisions()) > 0 {
		fmt.Fprintln(w, "\nDecisions, newest first")
	}
	for _, d := range m.GetDecisions() {
		writeDecision(w, d, fmt.Sprintf("#%d  %s  ", d.GetNumber(), kit.Clock(d.GetTimeMs())))
	}
}

// about is a rejection as a sentence that names its node.
func about(r *v1.Rejection) string {
	if strings.HasPrefix(r.GetReason(), r.GetNode()+" ") {
		return r.GetReason()
	}
	return r.GetNode() + ": " + r.GetReason()
}

func bullets(w io.Writer, heading string, lines []string) {
	if len(lines) == 0 {
		return
	}
	fmt.Fprintf(w, "\n%s\n", heading)
	for _, l := range lines {
		fmt.Fprintf(w, "  - %s\n", l)
	}
}

func writeDecision(w io.Writer, d *v1.Decision, prefix string) {
	fmt.Fprintf(w, "  %s%s\n", prefix, d.GetAction())
	for _, r := range d.GetReasons() {
		fmt.Fprintf(w, "      because %s\n", r)
	}
	for _, i := range d.GetInputs() {
		fmt.Fprintf(w, "      from %s\n", i)
	}
	for _, r := range d.GetRejections() {
		fmt.Fprintf(w, "      not there: %s\n", about(r))
	}
}

func writeResourceExplanation(w io.Writer, m *v1.ExplainResourceResponse) {
	kit.Heading(w, m.GetSource())
	fmt.Fprintln(w, m.GetSummary())
	for _, n := range m.GetNodes() {
		bullets(w, "On "+n.GetNode()+": "+ResourceState(n.GetStatus()), n.GetReasons())
		if len(n.GetChain()) > 0 {
			fmt.Fprintln(w, "  What it waits for")
		}
		for i, c := range n.GetChain() {
			fmt.Fprintf(w, "  %s- %s\n", strings.Repeat("  ", i+1), c)
		}
		for _, h := range n.GetHolds() {
			fmt.Fprintf(w, "  Held: %s; %s\n", holdWord(h, false), h.GetLift())
		}
	}
	writeEvents(w, "Events, newest first", m.GetEvents())
	if len(m.GetDecisions()) > 0 {
		fmt.Fprintln(w, "\nDecisions about its group, newest first")
	}
	for _, d := range m.GetDecisions() {
		fmt.Fprintf(w, "  #%d  %s  %s\n", d.GetNumber(), kit.Clock(d.GetTimeMs()), d.GetAction())
	}
}

func writeEvents(w io.Writer, heading string, list []*v1.Event) {
	var lines []string
	for _, e := range list {
		lines = append(lines, EventLine(e))
	}
	bullets(w, heading, lines)
}

func writeNodeExplanation(w io.Writer, m *v1.ExplainNodeResponse) {
	kit.Heading(w, m.GetSource())
	fmt.Fprintln(w, m.GetSummary())
	bullets(w, "Why", m.GetReasons())
	for _, list := range []struct {
		heading string
		groups  []*v1.GroupReason
	}{{"What runs there", m.GetRuns()}, {"What it could take", m.GetCouldTake()},
		{"What it could not take", m.GetCouldNotTake()}} {
		var lines []string
		for _, g := range list.groups {
			lines = append(lines, g.GetGroup()+": "+g.GetReason())
		}
		bullets(w, list.heading, lines)
	}
	bullets(w, "If it failed", m.GetWhatIf())
	kit.Section(w, "Load", LoadRows(m.GetLoad())...)
	writeEvents(w, "Events, newest first", m.GetEvents())
}

func writeEventExplanation(w io.Writer, m *v1.ExplainEventResponse) {
	kit.Heading(w, m.GetSource())
	fmt.Fprintln(w, EventLine(m.GetEvent()))
	fmt.Fprintln(w, m.GetSummary())
	if d := m.GetDecision(); d != nil {
		title := "The decision that caused it"
		if m.GetLedTo() {
			title = "The decision that it led to"
		}
		fmt.Fprintf(w, "\n%s\n", title)
		writeDecision(w, d, fmt.Sprintf("#%d  %s  ", d.GetNumber(), kit.Clock(d.GetTimeMs())))
	}
	bullets(w, "What would have changed it", m.GetWouldChange())
	writeEvents(w, "Before", m.GetBefore())
	writeEvents(w, "After", m.GetAfter())
}

// EventTime is how the time of an event is printed; --since and --until take it back.
const EventTime = "2006-01-02 15:04:05.000Z07:00"

func EventLine(e *v1.Event) string {
	return fmt.Sprintf("#%d  %s  %-11s  %s  %s", e.GetNumber(), time.UnixMilli(e.GetTimeMs()).Format(EventTime),
		kit.Word(e.GetSeverity()), e.GetCode(), e.GetMessage())
}

// LoadLeft says in one cell what is left of each dimension.
func LoadLeft(list []*v1.LoadInfo) string {
	var parts []string
	for _, i := range list {
		if i.GetCapacity() == 0 && !i.GetLimit() {
			parts = append(parts, fmt.Sprintf("%s no bound", i.GetDimension()))
			continue
		}
		parts = append(parts, fmt.Sprintf("%s %d of %d", i.GetDimension(), i.GetLeft(), i.GetCapacity()))
	}
	return strings.Join(parts, ", ")
}

func LoadRows(list []*v1.LoadInfo) [][]string {
	rows := [][]string{{"WHAT", "CAPACITY", "RESERVED", "USED", "LEFT", "NOTE"}}
	for _, i := range list {
		row := []string{i.GetDimension(), fmt.Sprint(i.GetCapacity()), fmt.Sprint(i.GetReserved()),
			fmt.Sprint(i.GetUsed()), fmt.Sprint(i.GetLeft()), ""}
		if i.GetCapacity() == 0 && !i.GetLimit() {
			row[1], row[2], row[4] = "no bound", "", ""
		}
		var notes []string
		if i.GetLimit() {
			notes = append(notes, "limit")
		}
		if i.GetMeasured() {
			notes = append(notes, "measured")
		}
		if i.GetHigh() {
			notes = append(notes, "high")
		}
		row[5] = strings.Join(notes, ", ")
		rows = append(rows, row)
	}
	return rows
}

func OnlineOf(g *v1.GroupOnNodeInfo) string {
	return fmt.Sprintf("%d of %d", g.GetOnline(), g.GetTotal())
}

func ResourceState(s *v1.ResourceStatus) string {
	text := cmp.Or(kit.Word(s.GetState()), "unknown")
	if c := s.GetConfidence(); c > 0 && c < 100 && s.GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE {
		text += fmt.Sprintf(" (%d%%)", c)
	}
	if s.GetIntentional() {
		text += " on purpose"
	}
	if w := s.GetAdminWait(); w != 0 {
		text += ", waits for an administrator (" + kit.Word(w) + ")"
	}
	if s.GetUnableToOffline() {
		text += ", unable to offline"
	}
	if s.GetMonitorTimedOut() {
		text += ", monitor timed out"
	}
	if s.GetMonitorUnsure() {
		text += ", state unknown"
	}
	if s.GetActivity() > v1.ResourceActivity_RESOURCE_ACTIVITY_NONE {
		text += ", " + map[v1.ResourceActivity]string{
			v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_ONLINE:  "waiting to go online",
			v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE:          "going online",
			v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_OFFLINE: "waiting to go offline",
			v1.ResourceActivity_RESOURCE_ACTIVITY_OFFLINE:         "going offline",
			v1.ResourceActivity_RESOURCE_ACTIVITY_CLEAN:           "being cleaned",
			v1.ResourceActivity_RESOURCE_ACTIVITY_RESTARTING:      "restarting",
			v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING:       "migrating",
		}[s.GetActivity()]
	}
	return text
}
