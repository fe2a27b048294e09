package sites_test

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/sites"
)

var seeds = flag.Uint64("seeds", 40, "how many storms to run")

const (
	done   = v1.OperationState_OPERATION_STATE_DONE
	failed = v1.OperationState_OPERATION_STATE_FAILED
	// long is enough for the sites to notice each other's loss or return, and to act on it.
	long = 2 * sites.Silence
)

func twoSites(t *testing.T) (w *world, east, west *site) {
	w = newWorld(t, 1, 2)
	w.run(long)
	w.expect("the first site of the list starts it", "east")
	return w, w.sites[0], w.sites[1]
}

func ended(t *testing.T, op *v1.Operation, how v1.OperationState, saying string) {
	t.Helper()
	if op.GetState() != how || !strings.Contains(op.GetMessage(), saying) {
		t.Fatalf("wanted %v with %q: %v", how, saying, op)
	}
}

func TestMove(t *testing.T) {
	w, east, west := twoSites(t)
	refused := west.online()
	w.run(time.Second)
	ended(t, refused, failed, "site east has its ticket")
	move := east.move(west)
	w.run(2 * time.Second)
	ended(t, move, done, "db is online on n1 at site west")
	w.expect("after the move", "west")
	move = west.move(east)
	w.run(2 * time.Second)
	ended(t, move, done, "at site east")
}

func TestMoveToANode(t *testing.T) {
	w, east, west := twoSites(t)
	toNode := func(from, to *site, node string) *v1.Operation {
		return from.begin(&v1.Operation{
			Kind: v1.OperationKind_OPERATION_KIND_SITE_SWITCH, Group: group, Site: to.name, SiteNode: node,
		})
	}
	if why := sites.RefuseNode(east.s, group, "west", "n9"); !strings.HasSuffix(why, "ready for it: n1, n2") {
		t.Fatalf("a move to an unknown node: %q", why)
	}
	move := toNode(east, west, "n2")
	w.run(2 * time.Second)
	ended(t, move, done, "db is online on n2 at site west")

	west.stuck = true
	move = toNode(west, east, "n2")
	w.run(time.Second)
	east.apply(&statepb.Command{Change: &statepb.Command_SetFrozen{
		SetFrozen: &statepb.SetFrozen{Node: "n2", Frozen: true},
	}})
	west.stuck = false
	w.run(2 * time.Second)
	ended(t, move, done, "db is online on n1 at site east")
	if why := sites.RefuseNode(east.s, group, "west", "n2"); why != "" {
		t.Fatal(why)
	}
}

func TestLossOfASite(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.run(long)
	east, west, north := w.sites[0], w.sites[1], w.sites[2]
	expect := func(at *site, lost, saying string, ready ...string) {
		t.Helper()
		loss := sites.Losses(at.s, lost)[0]
		if !strings.HasSuffix(loss.GetOutcome(), saying) || !slices.Equal(loss.GetReadySites(), ready) {
			t.Fatalf("if %s is lost, %s expects: %v", lost, at.name, loss)
		}
	}
	for _, at := range w.sites {
		expect(at, "east", "holdfast site takeover db at west or north", "west", "north")
		expect(at, "west", "stays at site east")
	}
	north.powerOff()
	w.run(long)
	expect(west, "east", "holdfast site takeover db at west", "west")
	expect(east, "west", "it starts only if a person takes it over")

	// The forecast comes true.
	w.split(east, west, true)
	east.powerOff()
	east.powerOn()
	w.run(long)
	w.expect("east is alone")
	expect(east, "east", "no other site is ready: west does not answer; north does not answer")
}

func TestMoveWaitsForTheStop(t *testing.T) {
	w, east, west := twoSites(t)
	east.stuck = true
	move := east.move(west)
	w.run(long)
	w.expect("while it does not stop", "east")
	w.split(east, west, true)
	w.run(long)
	east.stuck = false
	w.run(time.Second)
	ended(t, move, failed, "starts it again: site west does not answer")
	w.expect("after the target was lost", "east")
}

func TestReleaseWaitsForAllNodes(t *testing.T) {
	w, east, west := twoSites(t)
	move := east.move(west)
	leaves := func(c *statepb.Command) bool {
		return c.GetChangeSites().GetProgress().GetTickets()[group].GetRecord().GetLeaving()
	}
	for !slices.ContainsFunc(east.log, leaves) {
		w.run(step)
	}
	east.runs["n2"], east.stuck = true, true // somebody starts it by hand
	east.report("n2")
	w.run(long)
	w.expect("while it does not stop", "east")
	east.stuck = false
	w.run(long)
	ended(t, move, done, "at site west")
}

// A site that has promised a ballot and then given up refuses a release under a lower one. It must still learn of it.
func TestReleaseBelowAPromise(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.run(long)
	east, west, north := w.sites[0], w.sites[1], w.sites[2]
	w.split(north, east, true)
	w.split(north, west, true)
	east.operate(v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE, "")
	w.run(long)
	delete(east.s.Groups, group) // so it releases the ticket
	state.Refit(east.s)
	east.elect()
	north.s.Sites.Tickets[group].Record.Promised = &statepb.TicketBallot{Number: 9, Voter: north.s.Sites.Voter}
	north.elect()
	w.run(long)
	clear(w.cut)
	w.run(long)
	north.online()
	w.run(long)
	w.expect("after the release", "north")
}

func TestSilenceMovesNothing(t *testing.T) {
	w, east, west := twoSites(t)
	if !west.takeOver() {
		t.Fatal("a takeover is allowed while the holder answers")
	}
	w.split(east, west, true)
	w.run(long)
	failover := east.operate(v1.OperationKind_OPERATION_KIND_GROUP_SWITCH, "")
	w.run(time.Second)
	ended(t, failover, done, "n2")
	if why := sites.RefuseMove(east.s, group, "west"); why != "site west does not answer" {
		t.Fatal(why)
	}
}

func TestReturningSiteAsksFirst(t *testing.T) {
	w, east, west := twoSites(t)
	east.powerOff()
	w.run(long)
	w.expect("nobody has decided")
	west.takeOver()
	w.split(east, west, true)
	east.powerOn()
	w.run(long)
	w.expect("east is back, and can't ask", "west")
	w.split(east, west, false)
	w.run(long)
	w.expect("east has heard of it", "west")
	move := west.move(east)
	w.run(long)
	ended(t, move, done, "at site east")
	east.powerOff()
	east.powerOn()
	w.run(long)
	w.expect("west has confirmed the ticket", "east")
}

func TestTakeoverDoesNotOutlastAPowerCut(t *testing.T) {
	w, east, west := twoSites(t)
	east.powerOff()
	w.run(long)
	west.takeOver()
	west.powerOff()
	w.split(east, west, true)
	east.powerOn()
	w.run(long)
	east.takeOver()
	west.powerOn()
	w.run(long)
	w.expect("the later decision counts", "east")
}

// The replica's role goes to the site that has taken it over, so the ticket must too.
func TestTakeoverWinsOverALaterRestart(t *testing.T) {
	for _, first := range []int{0, 1} {
		w, east, west := twoSites(t)
		holder, other := w.sites[first], w.sites[1-first]
		if holder == west {
			east.move(west)
			w.run(long)
		}
		for _, pair := range [][2]*site{{holder, other}, {other, holder}} {
			pair[0].powerOff()
			w.run(step) // its last heartbeats are lost
			pair[1].powerOn()
			w.run(long)
			pair[1].takeOver()
			w.run(long)
			w.expect("after a takeover", pair[1].name)
		}
		holder.stuck = true
		other.powerOn()
		w.run(long)
		w.expect("until it has stopped", holder.name)
		holder.stuck = false
		w.run(long)
		w.expect("when they have met", other.name)
	}
}

func TestDeposedSiteStops(t *testing.T) {
	w, east, west := twoSites(t)
	w.split(east, west, true)
	w.run(long)
	w.twiceAllowed = true
	west.takeOver()
	w.run(long)
	w.expect("east is only cut off", "east", "west")
	w.split(east, west, false)
	w.run(2 * time.Second)
	w.expect("they have met", "west")
}

func TestRestoredSite(t *testing.T) {
	for _, restored := range []int{0, 1} {
		w, east, west := twoSites(t)
		x := w.sites[restored]
		x.powerOff()
		w.run(long)
		x.s.Sites = nil
		x.makeKey()
		x.powerOn()
		east.join(west)
		w.run(long)
		if x == east {
			w.expect("the holder has forgotten its votes")
			east.takeOver()
		}
		w.run(long)
		move := east.move(west)
		w.run(long)
		ended(t, move, done, "at site west")
	}
}

func TestConnectedPolicy(t *testing.T) {
	w := newWorld(t, 1, 3)
	w.run(long)
	east, west, north := w.sites[0], w.sites[1], w.sites[2]
	east.crash()
	w.run(long)
	w.expect("by default a person decides")
	for _, x := range w.sites {
		x.s.Groups[group].ClusterFailOverPolicy = new("connected")
	}
	w.run(long)
	w.expect("the next site of the list takes it", "west")
	west.crash()
	w.run(long)
	w.expect("east has not been repaired", "north")
	north.crash()
	w.run(time.Minute)
	if term := state.TicketValue(north.s, group).GetTerm(); term != 3 {
		t.Errorf("the ticket goes on moving: term %d", term)
	}
}

// What site ready says at either site is what the move then does.
func TestReadyAgreesWithTheMove(t *testing.T) {
	for name, spoil := range map[string]func(east, west *site){
		"the source is frozen":   func(east, _ *site) { east.s.Groups[group].Frozen = true },
		"the target is frozen":   func(_, west *site) { west.s.Groups[group].Frozen = true },
		"the source has no list": func(east, _ *site) { east.s.Groups[group].ClusterList = nil },
		"a node may still run it": func(east, _ *site) {
			east.s.View.Members = east.s.View.Members[:1]
			east.s.NodeStatus["n2"].Fence = &statepb.Fence{}
		},
		"the source was restored": func(east, west *site) {
			east.powerOff()
			east.run(long)
			east.s.Sites = nil
			east.makeKey()
			east.powerOn()
			east.join(west)
		},
	} {
		w, east, west := twoSites(t)
		spoil(east, west)
		east.elect()
		west.elect()
		w.run(long)
		if east.move(west) != nil {
			t.Errorf("%s: the move begins", name)
		}
		for _, x := range w.sites {
			for _, g := range sites.Groups(x.s, "") {
				if g.GetSites()[1].GetUnready() == "" {
					t.Errorf("%s: %s says that west is ready", name, x.name)
				}
			}
		}
	}
}

func TestListsMustAgree(t *testing.T) {
	w := newWorld(t, 1, 2)
	west := w.sites[1]
	west.s.Groups[group].ClusterList = []string{"west", "east"}
	west.elect()
	w.run(long)
	w.expect("each site is first on its own list")
	if why := state.PermitOf(west.s, west.s.Groups[group]).Lacks; !strings.Contains(why, "same clusterList") {
		t.Fatal(why)
	}
}

func (x *site) dropClusterList() *state.Refused {
	cfg := state.Configuration(x.s)
	for _, g := range cfg.Groups {
		g.ClusterList, g.ClusterFailOverPolicy = nil, nil
	}
	configure := &statepb.Configure{BaseRevision: cfg.GetRevision(), Configuration: cfg}
	return x.apply(&statepb.Command{Change: &statepb.Command_Configure{Configure: configure}})
}

func TestListStaysAtAStandby(t *testing.T) {
	_, east, west := twoSites(t)
	for x, allowed := range map[*site]bool{west: false, east: true} {
		if refused := x.dropClusterList(); (refused == nil) != allowed {
			t.Errorf("%s: %v", x.name, refused)
		}
	}
}

func TestDroppedSiteDoesNotStartTheGroup(t *testing.T) {
	w, east, west := twoSites(t)
	if refused := east.dropClusterList(); refused != nil {
		t.Fatal(refused)
	}
	w.run(long)
	if refused := west.dropClusterList(); refused == nil || !strings.Contains(refused.Error(), "autoStartList") {
		t.Fatalf("west would start it at its next boot: %v", refused)
	}
	west.s.Groups[group].AutoStartList = nil
	if refused := west.dropClusterList(); refused != nil {
		t.Fatal(refused)
	}
	west.powerOff()
	west.powerOn()
	w.run(long)
	w.expect("west has booted", "east")
}

func TestGroupWithoutItsListStopsAfterATakeover(t *testing.T) {
	w, east, west := twoSites(t)
	w.split(east, west, true)
	w.run(long)
	w.twiceAllowed = true
	if refused := east.dropClusterList(); refused != nil || west.takeOver() {
		t.Fatal("each site must be able to go on alone: ", refused)
	}
	w.run(long)
	clear(w.cut)
	w.run(long)
	w.expect("the sites have met", "west")
}

// strike does one thing that people or faults do.
func (w *world) strike() {
	x, other := w.sites[w.IntN(len(w.sites))], w.sites[w.IntN(len(w.sites))]
	switch what := w.IntN(16); {
	case what < 3:
		x.powerOn()
	case what < 5:
		clear(w.cut)
	case what == 5:
		w.cut[[2]string{x.name, other.name}] = true
	case x.off:
	case what == 6:
		x.powerOff()
	case what == 7:
		x.elect()
	case what == 8:
		x.online()
	case what == 9:
		x.operate(v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE, "")
	case what == 10:
		x.stuck = !x.stuck
	case what == 11:
		flush := &statepb.Flush{Group: group}
		x.apply(&statepb.Command{Change: &statepb.Command_Flush{Flush: flush}})
	case what == 12 && len(w.sites) == 2 && other.off: // a careful person
		x.takeOver()
	default:
		for _, from := range w.sites {
			if !from.off {
				from.move(other)
			}
		}
	}
}

// storm returns how often the ticket has moved since it was last forced.
func storm(t *testing.T, seed uint64) uint64 {
	w := newWorld(t, seed, 2+int(seed%2))
	w.stormy = true
	for range 60 {
		w.strike()
		w.run(time.Duration(1<<w.IntN(8)) * step)
	}
	w.calmDown()
	return state.TicketValue(w.sites[0].s, group).GetTerm() % (1 << 20)
}

func TestStorms(t *testing.T) {
	terms := uint64(0)
	for seed := range *seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { terms += storm(t, seed) })
	}
	if terms < 3**seeds {
		t.Errorf("the tickets have moved only %d times", terms)
	}
}

// The source hears nothing until the group has gone on to a third site, and has returned to the target.
func TestMoveEndsAfterLaterMoves(t *testing.T) { storm(t, 153) }

// calmDown ends all faults. Then all operations must end, and the group must be able to visit each site.
func (w *world) calmDown() {
	w.stormy = false
	clear(w.cut)
	for _, x := range w.sites {
		x.stuck = false
		x.powerOn()
	}
	w.run(3 * long)
	for _, x := range w.sites {
		for _, op := range x.s.GetOperations() {
			if op.GetState() == v1.OperationState_OPERATION_STATE_RUNNING {
				w.t.Fatalf("G4: at %s: %v", x.name, op)
			}
		}
	}
	for _, to := range w.sites {
		for _, from := range w.sites {
			from.move(to)
		}
		w.run(2 * time.Second)
		to.online()
		w.run(2 * time.Second)
		w.expect("after the storm", to.name)
	}
}
