package clustercmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/sitecmd"
)

// What of a list status shows before it leaves out what is well.
const (
	fewNodes  = 12
	fewGroups = 15
)

func statusCommand(a *kit.App) *cobra.Command {
	var all, check, promises bool
	c := &cobra.Command{
		Use: "status", Short: "Show the cluster's health on one screen", Args: kit.Args(0, 0),
		Long: `Show the cluster's health on one screen, with one cause for each unhealthy group. For
the other causes and what to do, run holdfast explain group GROUP.

--check prints one line and exits like a monitoring plugin: 0 healthy, 1 degraded, 2
failed, 3 unknown because no daemon answers.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			m, err := kit.Call(ctx, c, c.Cluster.Status, &v1.StatusRequest{Promises: promises})
			if check {
				return Checked(a, m, err)
			}
			if err != nil {
				return err
			}
			return a.Show("status/1", m, func(w io.Writer) {
				writeStatus(w, m, all, a.Width)
				if promises {
					kit.WritePromises(w, m.GetPromises(), all, a.Width)
				}
			})
		}),
	}
	c.Flags().BoolVar(&all, "all", false, "list all causes and conditions, and healthy objects of a large cluster")
	c.Flags().BoolVar(&promises, "promises", false, "say what survives the loss of each node, and on what evidence")
	c.Flags().BoolVar(&check, "check", false,
		"print one line, and exit as monitoring plugins do: 0 healthy, 1 degraded, 2 failed, 3 not known")
	return a.WithOutput(c)
}

// Exit statuses of status --check.
const (
	checkHealthy  = 0
	checkDegraded = 1
	checkFailed   = 2
	checkUnknown  = 3
)

// Checked prints one line for a monitoring system, and ends with the status that it expects.
func Checked(a *kit.App, m *v1.StatusResponse, err error) error {
	status, line := checkUnknown, ""
	switch {
	case err != nil:
		line = "unknown: " + kit.FailureOf(err).Message
	default:
		line = m.GetVerdict()
		status = map[v1.Health]int{v1.Health_HEALTH_HEALTHY: checkHealthy, v1.Health_HEALTH_DEGRADED: checkDegraded,
			v1.Health_HEALTH_FAILED: checkFailed}[m.GetHealth()]
	}
	if _, err := fmt.Fprintln(a.Out, line); err != nil || status == checkHealthy {
		return err
	}
	return &kit.Exit{Status: status}
}

func writeStatus(w io.Writer, m *v1.StatusResponse, all bool, width int) {
	kit.Heading(w, m.GetSource())
	leader := ", no leader"
	if l := m.GetSource().GetLeader(); l != "" {
		leader = ", led by " + l
	}
	fmt.Fprintf(w, "Cluster %s, view %d%s, as %s sees it\n%s\n", m.GetCluster(), m.GetEpoch(), leader,
		m.GetSource().GetNode(), kit.Wrap(m.GetVerdict(), width))
	for _, note := range m.GetNotes() {
		fmt.Fprintf(w, "  %s\n", kit.Wrap(note, width-2))
	}

	rows := [][]string{{"NODE", "STATE", "LINKS", "GROUPS"}}
	loaded := anyLoad(m.GetNodes())
	if loaded {
		rows[0] = append(rows[0], "LEFT")
	}
	hidden := 0
	for _, n := range m.GetNodes() {
		well := n.GetPhase() == v1.NodePhase_NODE_PHASE_RUNNING && n.GetLinkState() == v1.LinkState_LINK_STATE_UP &&
			!n.GetFrozen() && AllUp(n)
		if !all && len(m.GetNodes()) > fewNodes && well {
			hidden++
			continue
		}
		row := []string{n.GetName(), NodeState(n), NodeLinks(n), kit.Few(n.GetGroups(), 5)}
		if loaded {
			row = append(row, left(n))
		}
		rows = append(rows, row)
	}
	fmt.Fprintln(w)
	writeList(w, rows, hidden, "nodes are well")

	rows, hidden = [][]string{{"GROUP", "STATE", "NODE", "NOTE"}}, 0
	for _, g := range m.GetGroups() {
		well := g.GetState() == v1.GroupState_GROUP_STATE_ONLINE && len(g.GetHolds()) == 0
		if !all && len(m.GetGroups()) > fewGroups && well {
			hidden++
			continue
		}
		rows = append(rows, groupcmd.GroupRows(g)...)
	}
	fmt.Fprintln(w)
	kit.Fit(rows, width)
	writeList(w, rows, hidden, "groups are online")

	sitecmd.WriteStatus(w, m, width)

	rows = failedRows(m, all)
	kit.Fit(rows, width)
	kit.Section(w, "Failed resources", rows...)

	rows = [][]string{{"ID", "WHAT", "SINCE", "NOTE"}}
	for _, o := range m.GetOperations() {
		rows = append(rows, []string{fmt.Sprint(o.GetId()), kit.OperationName(o), kit.Clock(o.GetStartedMs()),
			o.GetMessage()})
	}
	kit.Fit(rows, width)
	kit.Section(w, "Operations under way", rows...)

	lines := conditionLines(m.GetConditions(), all)
	if len(lines) > 0 {
		fmt.Fprintln(w, "\nConditions")
	}
	for _, line := range lines {
		fmt.Fprintf(w, "  %s\n", kit.Wrap(line, width-2))
	}
}

// failedRows are the resources that need somebody's eyes: a line for all nodes where one has the same trouble. Those
// that a group's own line tells of are left out, unless all are asked for.
func failedRows(m *v1.StatusResponse, all bool) [][]string {
	rows := [][]string{{"RESOURCE", "GROUP", "TYPE", "NODE", "STATE", "WHY"}}
	told := map[string]bool{}
	for _, g := range m.GetGroups() {
		for _, i := range g.GetInstances() {
			resource, _, _ := strings.Cut(i.GetBrief(), " on ")
			told[g.GetName()+"/"+resource] = true
		}
	}
	for _, f := range m.GetFailed() {
		if told[f.GetGroup()+"/"+f.GetResource()] && !all {
			continue
		}
		row := []string{f.GetResource(), f.GetGroup(), f.GetType(), f.GetNode(), groupcmd.ResourceState(f.GetStatus()),
			f.GetStatus().GetMessage()}
		if last := rows[len(rows)-1]; last[0] == row[0] && last[1] == row[1] && last[4] == row[4] && last[5] == row[5] {
			last[3] += " " + row[3]
			continue
		}
		rows = append(rows, row)
	}
	return rows
}

// conditionLines leaves out what the verdict has told, and has few lines of a kind, unless all are asked for.
func conditionLines(conditions []*v1.Condition, all bool) (lines []string) {
	const most = 2 // of a kind
	count := map[string]int{}
	for _, c := range conditions {
		if c.GetInVerdict() && c.GetAcknowledged() == nil && !all {
			continue
		}
		if count[c.GetCode()]++; all || count[c.GetCode()] <= most {
			lines = append(lines, kit.Word(c.GetSeverity())+": "+conditionText(c))
		}
	}
	hidden := 0
	for _, n := range count {
		hidden += max(0, n-most)
	}
	if hidden > 0 && !all {
		lines = append(lines, fmt.Sprintf("%d more of these kinds (--all lists them)", hidden))
	}
	return lines
}

func writeList(w io.Writer, rows [][]string, hidden int, well string) {
	if len(rows) > 1 || hidden == 0 {
		kit.Table(w, rows...)
	}
	if hidden > 0 {
		fmt.Fprintf(w, "%d %s (--all lists them)\n", hidden, well)
	}
}

func AllUp(n *v1.NodeInfo) bool {
	for _, s := range n.GetLinkStates() {
		if s != v1.LinkState_LINK_STATE_UP && !n.GetSelf() {
			return false
		}
	}
	return true
}

func NodeState(n *v1.NodeInfo) string {
	s := cmp.Or(kit.Word(n.GetPhase()), "unknown")
	for _, more := range []struct {
		is   bool
		text string
	}{
		{n.GetFrozen(), "frozen"}, {n.GetDetaching() && n.GetPhase() != v1.NodePhase_NODE_PHASE_DOWN, "detaching"},
		{n.GetDetaching() && n.GetPhase() == v1.NodePhase_NODE_PHASE_DOWN, "detached"},
		{n.GetReset_() != "", "to be reset"}, {n.GetSuspected() && n.GetPhase() == v1.NodePhase_NODE_PHASE_RUNNING,
			"silent"}, {n.GetSilence(), "silence announced"},
		{n.GetEngineDown(), "engine down"}, {n.GetWaitingForProof() != "", "not proven to have stopped"},
	} {
		if more.is {
			s += ", " + more.text
		}
	}
	return s
}

// NodeLinks says which links are not up.
func NodeLinks(n *v1.NodeInfo) string {
	if n.GetSelf() {
		return ""
	}
	var bad []string
	for i, s := range n.GetLinkStates() {
		if s != v1.LinkState_LINK_STATE_UP && i < len(n.GetLinks()) {
			bad = append(bad, n.GetLinks()[i].GetName()+" "+cmp.Or(kit.Word(s), "unknown"))
		}
	}
	state := cmp.Or(kit.Word(n.GetLinkState()), "unknown")
	if len(bad) == 0 || len(bad) == len(n.GetLinks()) {
		return state
	}
	return state + " (" + strings.Join(bad, ", ") + ")"
}
