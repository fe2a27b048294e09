package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// say is a command of a copy: a step that it announces, its role, or the number of a notification.
func say(s *pb.State, node string, what any) *pb.Command {
	c := &pb.TellClone{Group: "web", Resource: "file", Node: node, RaftId: MemberOf(s, node).GetRaftId()}
	switch what := what.(type) {
	case string:
		c.What = &pb.TellClone_Announce{Announce: what}
	case pb.Copy_Role:
		c.What = &pb.TellClone_Role{Role: what}
	case uint64:
		c.What = &pb.TellClone_Notified{Notified: what}
	}
	return &pb.Command{Change: &pb.Command_TellClone{TellClone: c}}
}

func note(node, name, value string, untilReboot bool) *pb.Command {
	return &pb.Command{Change: &pb.Command_SetNodeAttribute{
		SetNodeAttribute: &pb.SetNodeAttribute{Node: node, Name: name, Value: value, UntilReboot: untilReboot}}}
}

// hears takes all notifications of a copy.
func hears(t *testing.T, s *pb.State, node, want string) {
	t.Helper()
	var got []string
	for n := Due(s.Clones["file"], node); n != nil; n = Due(s.Clones["file"], node) {
		got = append(got, fmt.Sprint(map[bool]string{false: "pre-", true: "post-"}[n.Post], n.Operation, " ", n.Node,
			" ", n.Leaders, n.Followers))
		must(t, s, say(s, node, n.Number))
	}
	if strings.Join(got, "; ") != want {
		t.Fatalf("%s hears %q, not %q", node, got, want)
	}
}

func evictNode(t *testing.T, s *pb.State, node, a, b string) {
	must(t, s, evict(s, time.Hour, node, statement(s, a, node, time.Hour), statement(s, b, node, time.Hour)))
}

const follower, leader, stopped = pb.Copy_ROLE_FOLLOWER, pb.Copy_ROLE_LEADER, pb.Copy_ROLE_STOPPED

func TestCloneNotifications(t *testing.T) {
	s := three(t)
	must(t, s, say(s, "n1", StepStart))
	must(t, s, say(s, "n1", follower))
	hears(t, s, "n1", "post-start n1 [] []")

	// N4: n2 has begun to start without a leader, and n1 is promoted meanwhile.
	must(t, s, say(s, "n2", StepStart))
	must(t, s, say(s, "n1", StepPromote))
	must(t, s, say(s, "n1", leader))
	if got := Unnotified(s.Clones["file"], s.Clones["file"].LastNumber); !slices.Equal(got, []string{"n1"}) {
		t.Errorf("the promotion waits for %v", got)
	}
	hears(t, s, "n2", "")
	must(t, s, say(s, "n2", follower))
	hears(t, s, "n2", "post-promote n1 [] [n1]; post-start n2 [] [n1]")
	hears(t, s, "n1", "pre-start n2 [] [n1]; pre-promote n1 [] [n1]; post-promote n1 [] [n1]; post-start n2 [] [n1]")

	must(t, s, say(s, "n3", follower)) // N3
	hears(t, s, "n2", "")

	must(t, s, say(s, "n3", StepStop))
	evictNode(t, s, "n1", "n2", "n3") // N2
	must(t, s, say(s, "n3", stopped))
	hears(t, s, "n2", "pre-stop n3 [n1] [n2 n3]; post-demote n1 [n1] [n2 n3]; post-stop n1 [] [n1 n2 n3]; "+
		"post-stop n3 [n1] [n2 n3]")
	if left := s.Clones["file"].Notifications; len(left) > 0 {
		t.Errorf("these wait for copies that are gone: %v", left)
	}
	refused(t, s, say(s, "n1", leader), CodeStale)
	refused(t, s, say(s, "n2", "dance"), CodeInvalid)
}

// Frozen copies are notified as long as the cluster may promote one of them.
func TestFrozenCopies(t *testing.T) {
	s := three(t)
	s.Groups["lead"] = &v1.Group{Name: "lead", Resources: []*v1.Resource{
		{Name: "role", Type: LeaderType, Attributes: map[string]string{"Resource": "file"}}}}
	Refit(s)
	must(t, s, say(s, "n1", leader))
	must(t, s, say(s, "n2", follower))
	s.Groups["web"].Frozen = true
	must(t, s, say(s, "n1", follower))
	hears(t, s, "n2", "post-demote n1 [n1] [n2]")
	s.Groups["lead"].Frozen = true
	must(t, s, say(s, "n1", stopped))
	hears(t, s, "n2", "")
}

// A leader that may still run has not been demoted: N2.
func TestCopyIsLostWithTheProof(t *testing.T) {
	s := three(t)
	must(t, s, say(s, "n1", leader))
	must(t, s, say(s, "n2", follower))
	id := MemberOf(s, "n1").GetRaftId()
	must(t, s, evict(s, time.Hour, "n1", statement(s, "n2", "n1", 0), statement(s, "n3", "n1", 0)))
	hears(t, s, "n2", "")
	must(t, s, &pb.Command{Change: &pb.Command_Proven{
		Proven: &pb.Proven{Node: "n1", RaftId: id, Proof: pb.Proof_PROOF_TIME}}})
	hears(t, s, "n2", "post-demote n1 [n1] [n2]; post-stop n1 [] [n1 n2]")
}

// A detached copy keeps its role and its score, and later hears what it has missed: N5.
func TestDetachedCopy(t *testing.T) {
	s := three(t)
	report(t, s, "n3", v1.ResourceState_RESOURCE_STATE_ONLINE, 1)
	must(t, s, say(s, "n2", follower))
	must(t, s, say(s, "n3", follower))
	must(t, s, note("n3", terms.ScoreAttribute("file"), "100", true))
	s.NodeStatus["n3"].Phase, s.NodeStatus["n3"].Detach = pb.NodePhase_NODE_PHASE_LEAVING, true
	must(t, s, &pb.Command{Change: &pb.Command_Leave{Leave: &pb.Leave{BaseEpoch: s.View.Epoch, Node: "n3"}}})
	must(t, s, say(s, "n2", StepPromote))
	must(t, s, say(s, "n2", leader))
	hears(t, s, "n2", "pre-promote n2 [] [n2 n3]; post-promote n2 [] [n2 n3]")
	k := s.Clones["file"]
	if len(Unnotified(k, k.LastNumber)) > 0 || len(s.NodeAttributes["n3"].UntilReboot) != 1 {
		t.Errorf("the promotion waits for n3, or its score is gone: %v %v", k, s.NodeAttributes)
	}
	must(t, s, &pb.Command{Change: &pb.Command_Join{
		Join: &pb.Join{Node: "n3", RaftId: s.NextRaftId, EndedRaftId: 3, GuardIncarnation: 2, Detached: true}}})
	must(t, s, &pb.Command{Change: &pb.Command_Promote{
		Promote: &pb.Promote{BaseEpoch: s.View.Epoch, Node: "n3", RaftId: s.Learners["n3"].GetRaftId()}}})
	hears(t, s, "n3", "pre-promote n2 [] [n2 n3]; post-promote n2 [] [n2 n3]")
}

// Whatever copies say in whatever order, those that run can work off all that waits, each in the log's order (N1).
func TestNotificationsDrain(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s, last := three(t), map[string]uint64{}
		take := func(node string) bool {
			n := Due(s.Clones["file"], node)
			if n != nil {
				if n.Number <= last[node] {
					t.Fatalf("%s gets %d after %d", node, n.Number, last[node])
				}
				last[node] = n.Number
				must(t, s, say(s, node, n.Number))
			}
			return n != nil
		}
		nodes := []string{"n1", "n2", "n3"}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			node := rapid.SampledFrom(nodes).Draw(t, "node")
			what := rapid.SampledFrom([]any{nil, StepStart, StepStop, StepPromote, StepDemote, follower, leader,
				stopped}).Draw(t, "what")
			if what == nil {
				take(node)
			} else {
				must(t, s, say(s, node, what))
			}
		}
		for _, node := range nodes {
			for take(node) {
			}
		}
		if k := s.Clones["file"]; len(Unnotified(k, k.GetLastNumber())) > 0 {
			t.Fatalf("a step would still wait: %v", k)
		}
		for _, node := range nodes {
			must(t, s, say(s, node, stopped))
		}
		if k := s.Clones["file"]; len(k.Notifications)+len(k.Copies) > 0 {
			t.Fatalf("this is left: %v", k)
		}
	})
}

func TestNodeAttributes(t *testing.T) {
	s := three(t)
	for _, node := range []string{"n1", "n2", "n3"} {
		must(t, s, note(node, "data", "LATEST", false))
		must(t, s, note(node, "status", "PRI", true))
		must(t, s, note(node, terms.ScoreAttribute("file"), "1000", true))
	}
	must(t, s, note("", "last", "n1", false))
	evictNode(t, s, "n1", "n2", "n3")
	must(t, s, note("n1", "status", "late", true))
	must(t, s, &pb.Command{Change: &pb.Command_GuardStarted{GuardStarted: &pb.GuardStarted{Node: "n2",
		RaftId: MemberOf(s, "n2").GetRaftId(), GuardIncarnation: 2, Rebooted: true}}})
	must(t, s, say(s, "n3", stopped))
	for node, want := range map[string]string{"": "map[last:n1] map[]", "n1": "map[data:LATEST] map[]",
		"n2": "map[data:LATEST] map[]", "n3": "map[data:LATEST] map[status:PRI]"} {
		if got := fmt.Sprint(s.NodeAttributes[node].Forever, s.NodeAttributes[node].UntilReboot); got != want {
			t.Errorf("%q has %s, not %s", node, got, want)
		}
	}

	late := note("n2", "data", "DISCONNECT", false)
	late.Proposer = "n1"
	refused(t, s, late, CodeStale)
	refused(t, s, note("n9", "a", "b", false), CodeNotFound)
	refused(t, s, note("n2", "a b", "c", false), CodeInvalid)
	refused(t, s, note("n2", "a", "two\nlines", false), CodeInvalid)
	refused(t, s, note("n2", "a", strings.Repeat("x", maxAttributeValue+1), false), CodeInvalid)
	refused(t, s, note("", "a", "b", true), CodeInvalid)
	for i := range mostNodeAttributes - 1 {
		must(t, s, note("n2", fmt.Sprint("a", i), "b", false))
	}
	refused(t, s, note("n2", "more", "b", true), CodeConflict)
	must(t, s, note("n2", "a0", "", false))
	must(t, s, note("n2", "more", "b", true))
}
