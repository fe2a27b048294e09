package sites_test

import (
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/sites"
)

// stopPatience is how long the manual lets a group stop at the site that has lost it.
const stopPatience = 10 * time.Second

func (x *site) loseBase() {
	x.base.node = ""
	for _, node := range nodes {
		x.base.faulted[node] = true
		x.reportBase(node)
	}
}

func TestTicketLapsesWithoutEvidence(t *testing.T) {
	for what, cause := range map[string]func(east *site){
		"iod hangs":                 (*site).hang,
		"iod is gone":               func(east *site) { east.replica.crash() },
		"a required group has gone": (*site).loseBase,
		"vold restarts without disks": func(east *site) {
			east.replica.loseDisks()
			east.replica.unmanaged = true
		},
	} {
		t.Run(what, func(t *testing.T) {
			w := automaticWorld(t, 1, 2)
			cause(w.sites[0])
			w.run(dataPatience + stopPatience + 2*takeoverLimit)
			w.sites[1].mustGoOn("G7")
		})
	}
}

// The world checks G1 and G5 all along.
func TestDataPathWakesAtAnyMoment(t *testing.T) {
	for after := time.Duration(0); after < stopPatience+2*takeoverLimit; after += 1550 * time.Millisecond {
		w := automaticWorld(t, uint64(after), 2)
		w.sites[0].hang()
		w.run(dataPatience + after)
		w.sites[0].wake()
		w.mustRecover()
	}
}

func TestStartWaitsUntilGuardHasEndedTheGroup(t *testing.T) {
	w := automaticWorld(t, 1, 2)
	east, west := w.sites[0], w.sites[1]
	east.hang()
	w.run(dataPatience + 2*takeoverLimit)
	w.expect("it may stop in order yet")
	east.guards[east.base.node] = &guard{} // it no longer tells of the deadline
	delete(east.s.Sites.Nodes, east.base.node)
	east.elect()
	w.run(3 * stopPatience)
	w.expect("it may still run")
	if why := state.PermitOf(west.s, west.s.Groups[group]).Lacks; !strings.Contains(why, "switch the nodes") {
		t.Fatalf("no way out is named: %q", why)
	}
	east.powerOff()
	w.run(long)
	w.expect("east is off", "west")
}

func TestHolderTellsWhetherTheGroupShouldRun(t *testing.T) {
	w := newWorld(t, 1, 2)
	east, west := w.sites[0], w.sites[1]
	w.run(long)
	east.operate(v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE, "")
	w.run(long)
	if west.s.Sites.Peers["east"].News.Groups[group].ShouldRun {
		t.Error("a person has taken it offline")
	}
	east.powerOff()
	w.run(long)
	west.apply(changeSites(&statepb.ChangeSites{What: &statepb.ChangeSites_Force{Force: group}}))
	w.run(long)
	east.powerOn()
	w.run(long)
	w.expect("the takeover is half done")
	if !east.s.Sites.Peers["west"].News.Groups[group].ShouldRun {
		t.Error("nobody has taken it offline at west")
	}
}

func TestReadinessAdvisesNoFlagOfOtherCommands(t *testing.T) {
	w := automaticWorld(t, 1, 2)
	east, west := w.sites[0], w.sites[1]
	west.begin(&v1.Operation{Kind: v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE, Group: baseGroup})
	w.run(long)
	if why := west.asSeenBy(east).GetUnready(); !strings.HasSuffix(why, "bring base online there first") {
		t.Error(why)
	}
}

func TestNoMoveBeginsWhileVoldIsSilent(t *testing.T) {
	w := automaticWorld(t, 1, 2)
	east := w.sites[0]
	for _, silent := range []bool{true, false} {
		east.replica.unmanaged = silent
		w.run(long)
		if why := sites.RefuseMove(east.s, group, "west"); (why != "") != silent {
			t.Errorf("silent: %v, refusal: %q", silent, why)
		}
	}
}

func TestRefusedMoveNamesASecondReplica(t *testing.T) {
	w := automaticWorld(t, 1, 2)
	east := w.sites[0]
	east.replica.unmanaged, east.replica.ambiguous = true, true
	w.run(long)
	if why := sites.RefuseMove(east.s, group, "west"); !strings.Contains(why, "set the attribute Replica") {
		t.Errorf("refusal: %q", why)
	}
}

func TestGroupStaysWantedIfTheStopOfAMoveFails(t *testing.T) {
	w := automaticWorld(t, 1, 2)
	east := w.sites[0]
	east.hang()
	east.move(w.sites[1])
	w.run(time.Second)
	stop := east.s.Operations[len(east.s.Operations)-1]
	if !state.IsHeldOffline(east.s, group) {
		t.Fatalf("it does not stop: %v", stop)
	}
	stop.State = v1.OperationState_OPERATION_STATE_FAILED
	east.elect()
	if w.run(time.Second); state.IsHeldOffline(east.s, group) {
		t.Error("it counts as taken offline by a person")
	}
	east.wake()
	w.run(long)
	w.expect("the stop has ended", "east")
}
