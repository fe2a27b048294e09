package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

// What of a list status shows before it leaves out what is well.
const (
	fewNodes  = 12
	fewGroups = 15
)

func (a *app) statusCommand() *cobra.Command {
	var all, check bool
	c := &cobra.Command{
		Use: "status", Short: "Show the cluster's health on one screen", Args: args(0, 0),
		Long: `Show the cluster's health on one screen, with one cause for each unhealthy group. For
the other causes and what to do, run holdfast explain group GROUP.

--check prints one line and exits like a monitoring plugin: 0 healthy, 1 degraded, 2
failed, 3 unknown because no daemon answers.`,
		RunE: a.run(func(ctx context.Context, c *client, _ []string) error {
			m, err := call(ctx, c, c.cluster.Status, &v1.StatusRequest{})
			if check {
				return a.checked(m, err)
			}
			if err != nil {
				return err
			}
			return a.show("status/1", m, func(w io.Writer) { writeStatus(w, m, all, a.Width) })
		}),
	}
	c.Flags().BoolVar(&all, "all", false, "list all causes and conditions, and healthy objects of a large cluster")
	c.Flags().BoolVar(&check, "check", false,
		"print one line, and exit as monitoring plugins do: 0 healthy, 1 degraded, 2 failed, 3 not known")
	return a.withOutput(c)
}

// Exit statuses of status --check.
const (
	checkHealthy  = 0
	checkDegraded = 1
	checkFailed   = 2
	checkUnknown  = 3
)

// checked prints one line for a monitoring system, and ends with the status that it expects.
func (a *app) checked(m *v1.StatusResponse, err error) error {
	status, line := checkUnknown, ""
	switch {
	case err != nil:
		line = "unknown: " + explain(err).message
	default:
		line = m.GetVerdict()
		status = map[v1.Health]int{v1.Health_HEALTH_HEALTHY: checkHealthy, v1.Health_HEALTH_DEGRADED: checkDegraded,
			v1.Health_HEALTH_FAILED: checkFailed}[m.GetHealth()]
	}
	if _, err := fmt.Fprintln(a.Out, line); err != nil || status == checkHealthy {
		return err
	}
	return &Exit{Status: status}
}

func writeStatus(w io.Writer, m *v1.StatusResponse, all bool, width int) {
	heading(w, m.GetSource())
	leader := ", no leader"
	if l := m.GetSource().GetLeader(); l != "" {
		leader = ", led by " + l
	}
	fmt.Fprintf(w, "Cluster %s, view %d%s, as %s sees it\n%s\n", m.GetCluster(), m.GetEpoch(), leader,
		m.GetSource().GetNode(), wrap(m.GetVerdict(), width))

	rows := [][]string{{"NODE", "STATE", "LINKS", "GROUPS"}}
	loaded := anyLoad(m.GetNodes())
	if loaded {
		rows[0] = append(rows[0], "LEFT")
	}
	hidden := 0
	for _, n := range m.GetNodes() {
		well := n.GetPhase() == v1.NodePhase_NODE_PHASE_RUNNING && n.GetLinkState() == v1.LinkState_LINK_STATE_UP && !n.GetFrozen() && allUp(n)
		if !all && len(m.GetNodes()) > fewNodes && well {
			hidden++
			continue
		}
		row := []string{n.GetName(), nodeState(n), nodeLinks(n), few(n.GetGroups(), 5)}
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
		rows = append(rows, groupRows(g)...)
	}
	fmt.Fprintln(w)
	fit(rows, width)
	writeList(w, rows, hidden, "groups are online")

	rows = failedRows(m, all)
	fit(rows, width)
	section(w, "Failed resources", rows...)

	rows = [][]string{{"ID", "WHAT", "SINCE", "NOTE"}}
	for _, o := range m.GetOperations() {
		rows = append(rows, []string{fmt.Sprint(o.GetId()), operationName(o), clock(o.GetStartedMs()), o.GetMessage()})
	}
	fit(rows, width)
	section(w, "Operations under way", rows...)

	if len(m.GetConditions()) > 0 {
		fmt.Fprintln(w, "\nConditions")
	}
	for _, line := range conditionLines(m.GetConditions(), all) {
		fmt.Fprintf(w, "  %s\n", wrap(line, width-2))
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
		row := []string{f.GetResource(), f.GetGroup(), f.GetType(), f.GetNode(), resourceState(f.GetStatus()),
			f.GetStatus().GetMessage()}
		if last := rows[len(rows)-1]; last[0] == row[0] && last[1] == row[1] && last[4] == row[4] && last[5] == row[5] {
			last[3] += " " + row[3]
			continue
		}
		rows = append(rows, row)
	}
	return rows
}

// conditionLines has one line for several conditions of a kind, unless all are asked for.
func conditionLines(conditions []*v1.Condition, all bool) (lines []string) {
	const most = 2 // of a kind
	count := map[string]int{}
	for _, c := range conditions {
		if count[c.GetCode()]++; all || count[c.GetCode()] <= most {
			lines = append(lines, word(c.GetSeverity())+": "+c.GetMessage())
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
		table(w, rows...)
	}
	if hidden > 0 {
		fmt.Fprintf(w, "%d %s (--all lists them)\n", hidden, well)
	}
}

func few(names []string, most int) string {
	if len(names) > most {
		return strings.Join(names[:most], " ") + fmt.Sprintf(" and %d more", len(names)-most)
	}
	return strings.Join(names, " ")
}

func allUp(n *v1.NodeInfo) bool {
	for _, s := range n.GetLinkStates() {
		if s != v1.LinkState_LINK_STATE_UP && !n.GetSelf() {
			return false
		}
	}
	return true
}

func nodeState(n *v1.NodeInfo) string {
	s := cmp.Or(word(n.GetPhase()), "unknown")
	for _, more := range []struct {
		is   bool
		text string
	}{
		{n.GetFrozen(), "frozen"}, {n.GetDetaching() && n.GetPhase() != v1.NodePhase_NODE_PHASE_DOWN, "detaching"},
		{n.GetDetaching() && n.GetPhase() == v1.NodePhase_NODE_PHASE_DOWN, "detached"}, {n.GetReset_() != "", "to be reset"}, {n.GetSuspected() && n.GetPhase() == v1.NodePhase_NODE_PHASE_RUNNING, "silent"}, {n.GetSilence(), "silence announced"},
		{n.GetEngineDown(), "engine down"}, {n.GetWaitingForProof() != "", "not proven to have stopped"},
	} {
		if more.is {
			s += ", " + more.text
		}
	}
	return s
}

// nodeLinks says which links are not up.
func nodeLinks(n *v1.NodeInfo) string {
	if n.GetSelf() {
		return ""
	}
	var bad []string
	for i, s := range n.GetLinkStates() {
		if s != v1.LinkState_LINK_STATE_UP && i < len(n.GetLinks()) {
			bad = append(bad, n.GetLinks()[i].GetName()+" "+cmp.Or(word(s), "unknown"))
		}
	}
	state := cmp.Or(word(n.GetLinkState()), "unknown")
	if len(bad) == 0 || len(bad) == len(n.GetLinks()) {
		return state
	}
	return state + " (" + strings.Join(bad, ", ") + ")"
}

func resourceState(s *v1.ResourceStatus) string {
	text := cmp.Or(word(s.GetState()), "unknown")
	if c := s.GetConfidence(); c > 0 && c < 100 && s.GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE {
		text += fmt.Sprintf(" (%d%%)", c)
	}
	if s.GetIntentional() {
		text += " on purpose"
	}
	if w := s.GetAdminWait(); w != 0 {
		text += ", waits for an administrator (" + word(w) + ")"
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
