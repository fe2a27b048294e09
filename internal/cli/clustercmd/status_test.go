package clustercmd

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A cluster of any size fits one screen, as long as not much is wrong.
func TestLargeStatusFitsAScreen(t *testing.T) {
	m := &v1.StatusResponse{Source: &v1.Source{Node: "n1", Leader: "n1"}, Verdict: "degraded"}
	for i := range 64 {
		n := &v1.NodeInfo{Name: fmt.Sprint("n", i), Phase: v1.NodePhase_NODE_PHASE_RUNNING, LinkState: v1.LinkState_LINK_STATE_UP}
		if i == 7 {
			n.Phase = v1.NodePhase_NODE_PHASE_FAULTED
		}
		m.Nodes = append(m.Nodes, n)
	}
	for i := range 1000 {
		g := &v1.GroupInfo{Name: fmt.Sprint("g", i), State: v1.GroupState_GROUP_STATE_ONLINE, Node: "n1"}
		if i == 500 {
			g.State = v1.GroupState_GROUP_STATE_STARTING
		}
		m.Groups = append(m.Groups, g)
	}
	var b strings.Builder
	writeStatus(&b, m, false, 0)
	text := b.String()
	for _, want := range []string{"n7 ", "63 nodes are well (--all lists them)", "g500 ", "999 groups are online (--all lists them)"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in\n%s", want, text)
		}
	}
	if n := strings.Count(text, "\n"); n > 15 {
		t.Errorf("%d lines", n)
	}
}

// Five groups that can run nowhere, each for another cause, on a terminal of 100 columns.
func TestTroubleFitsAScreen(t *testing.T) {
	m := &v1.StatusResponse{Source: &v1.Source{Node: "n1", Leader: "n1"},
		Verdict: "failed: 5 groups are faulted: " + strings.Repeat("a name of some length, ", 5)}
	for i := range 5 {
		group, resource := fmt.Sprint("g", i), fmt.Sprint("r", i)
		m.Groups = append(m.Groups,
			&v1.GroupInfo{Name: group, State: v1.GroupState_GROUP_STATE_FAULTED,
				Message:   strings.Repeat("a chain of causes; ", 20),
				Brief:     resource + " on n1, n2, n3: " + strings.Repeat("x", 80),
				Instances: []*v1.InstanceInfo{{Brief: resource + " on n1, n2, n3: why"}}})
		for _, n := range []string{"n1", "n2", "n3"} {
			m.Failed = append(m.Failed, &v1.FailedResource{Group: group, Resource: resource, Node: n,
				Status: &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Message: "why"}})
			m.Conditions = append(m.Conditions,
				&v1.Condition{Code: "no-fence-levels", Node: n, Message: "nothing can switch it off"})
		}
	}
	show := func(all bool) (lines []string) {
		var b strings.Builder
		writeStatus(&b, m, all, 100)
		return strings.Split(strings.TrimSpace(b.String()), "\n")
	}
	lines := show(false)
	if len(lines) > 24 {
		t.Errorf("%d lines:\n%s", len(lines), strings.Join(lines, "\n"))
	}
	for _, line := range lines {
		if n := utf8.RuneCountInString(line); n > 100 {
			t.Errorf("%d columns: %s", n, line)
		}
	}
	if all := strings.Join(show(true), "\n"); !strings.Contains(all, "r4        g4     -     n1 n2 n3  faulted  why") {
		t.Errorf("--all does not list all failed resources:\n%s", all)
	}
}
