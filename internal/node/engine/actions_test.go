package engine

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

func act(name string) *statepb.Command {
	return &statepb.Command{Change: &statepb.Command_Operate{Operate: &statepb.Operate{Operation: &v1.Operation{
		Kind: v1.OperationKind_OPERATION_KIND_RESOURCE_ACTION, Group: "web", Resource: "r", Node: "n1", Action: name, Arguments: []string{"x"},
	}}}}
}

func (w *solo) lastOperation() *v1.Operation {
	ops := w.e.State().GetOperations()
	return ops[len(ops)-1]
}

func TestActions(t *testing.T) {
	w := settledSolo(t)
	w.asked = nil
	w.propose(act("rotate"))
	w.until("action r")
	w.step(CallDone{agent.Done{Token: w.calls["action r"], Result: agent.Result{Output: "turned"}}})
	if op := w.lastOperation(); op.GetState() != v1.OperationState_OPERATION_STATE_DONE || op.GetMessage() != "turned" {
		t.Fatalf("%v", op)
	}
	w.propose(act("fail"))
	w.until("action r")
	w.step(CallDone{agent.Done{Token: w.calls["action r"], Result: agent.Result{Err: "exit status 3", Output: "no"}}})
	if op := w.lastOperation(); op.GetState() != v1.OperationState_OPERATION_STATE_FAILED || op.GetMessage() != "exit status 3\nno" {
		t.Fatalf("%v", op)
	}
	w.now += time.Minute
	w.step(Tick{})
	for _, a := range w.asked {
		if strings.HasPrefix(a, "action") {
			t.Fatal("it is run again")
		}
	}
}

func TestActionEndsAfterItsReport(t *testing.T) {
	w := settledSolo(t)
	w.asked = nil
	w.propose(act("rotate"))
	w.until("action r")
	found := proto.CloneOf(w.e.State().GroupStatus["web"].Nodes["n1"].Resources["r"])
	found.Unready = "it lacks something"
	w.e.groups.reports["web"] = &statepb.GroupReport{Group: "web", Resources: map[string]*v1.ResourceStatus{"r": found}}
	w.e.Step(w.now, w.wall, CallDone{agent.Done{Token: w.calls["action r"]}})
	if !w.e.waiting.has("report") || w.e.waiting.has("operation "+itoa(w.lastOperation().GetId())) {
		t.Error("the operation may end before its findings are committed")
	}
	if w.step(Tick{}); w.lastOperation().GetState() != v1.OperationState_OPERATION_STATE_DONE {
		t.Errorf("%v", w.lastOperation())
	}
}

// An action that an engine before this one may have begun is not begun again.
func TestActionFromBefore(t *testing.T) {
	w := settledSolo(t)
	w.propose(act("rotate"))
	w.e.groups.actions = actionsInfo{} // as of an engine that has just begun
	w.step(Tick{})
	if op := w.lastOperation(); op.GetState() != v1.OperationState_OPERATION_STATE_FAILED || !strings.Contains(op.GetMessage(), "not known") {
		t.Fatalf("%v", op)
	}
}

func TestJeopardyIsToldOnce(t *testing.T) {
	w := settledSolo(t)
	last := &guardpb.Peers{Seeded: true, Cold: true, Peers: []*guardpb.PeerState{{Node: "n2", State: guardpb.LinkState_LINK_STATE_JEOPARDY}}}
	both := &guardpb.Peers{Seeded: true, Cold: true, Peers: []*guardpb.PeerState{{Node: "n2", State: guardpb.LinkState_LINK_STATE_UP}}}
	say := func(p *guardpb.Peers) (told int) {
		at := w.e.State().GetNextEvent()
		w.guard(&guardpb.FromGuard{Body: &guardpb.FromGuard_Peers{Peers: proto.CloneOf(p)}})
		for _, e := range w.e.State().GetEvents() {
			if e.GetNumber() > at && e.GetCode() == "node.jeopardy" && e.GetNode() == "n1" && strings.Contains(e.GetMessage(), "n2") {
				told++
			}
		}
		return told
	}
	for i, c := range []struct {
		peers *guardpb.Peers
		want  int
	}{{last, 1}, {last, 0}, {both, 0}, {last, 0}} { // the last one within a minute
		if got := say(c.peers); got != c.want {
			t.Errorf("%d: told %d times", i, got)
		}
	}
	w.now += jeopardyEvery
	say(both)
	if got := say(last); got != 1 {
		t.Errorf("told %d times a minute later", got)
	}
}

// A link that begins to come and go is an event, and not again while it does.
func TestFlappingLinksAreTold(t *testing.T) {
	w := settledSolo(t)
	say := func(names ...string) (told []string) {
		at := w.e.State().GetNextEvent()
		w.guard(&guardpb.FromGuard{Body: &guardpb.FromGuard_Peers{Peers: &guardpb.Peers{Seeded: true, Cold: true, Peers: []*guardpb.PeerState{
			{Node: "n2", State: guardpb.LinkState_LINK_STATE_UP, Flapping: names}}}}})
		for _, e := range w.e.State().GetEvents() {
			if e.GetNumber() > at && e.GetCode() == "link.flapping" {
				told = append(told, strings.Fields(e.GetMessage())[1])
			}
		}
		return told
	}
	for i, c := range []struct{ got, want []string }{
		{say(), nil}, {say("a"), []string{"a"}}, {say("a"), nil}, {say("a", "b"), []string{"b"}}, {say("b"), nil}, {say("a", "b"), []string{"a"}},
	} {
		if !slices.Equal(c.got, c.want) {
			t.Errorf("%d: told of %v, not of %v", i, c.got, c.want)
		}
	}
}

// What can't be told for long does not pile up.
func TestEventsAreBounded(t *testing.T) {
	w := settledSolo(t)
	for range 10 * maxTold {
		w.e.tell(&v1.Event{Code: "x.y"})
	}
	if n := len(w.e.groups.events); n != maxTold {
		t.Fatalf("%d wait", n)
	}
}

func TestOnlyASingleLinkRepeatsDrills(t *testing.T) {
	peers := func(links string) *guardpb.Peers {
		states := map[rune]guardpb.LinkState{
			'u': guardpb.LinkState_LINK_STATE_UP, 't': guardpb.LinkState_LINK_STATE_TROUBLE,
			'd': guardpb.LinkState_LINK_STATE_DOWN,
		}
		p := &guardpb.PeerState{Node: "n2"}
		for _, l := range links {
			p.Links = append(p.Links, states[l])
		}
		return &guardpb.Peers{Peers: []*guardpb.PeerState{p}}
	}
	for change, want := range map[[2]string]bool{
		{"tu", "du"}: true, {"du", "uu"}: true, {"uu", "tu"}: false, {"tt", "dd"}: false, {"dd", "uu"}: false,
	} {
		if got := linksDiffer(peers(change[0]), peers(change[1])); got != want {
			t.Errorf("%v: %v", change, got)
		}
	}
}
