package sites_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/sites"
)

// takeoverLimit is what the manual promises.
const takeoverLimit = 5 * time.Second

// automaticWorld has an arbiter, and a group with a replica and the policy auto.
func automaticWorld(t *testing.T, seed uint64, count int) *world {
	return automaticWorldWith(t, seed, count, false)
}

func automaticWorldWith(t *testing.T, seed uint64, count int, bunkers bool) *world {
	w := newAutomaticWorld(t, seed, count, bunkers)
	w.run(long + baseStart)
	w.expect("at the start", "east")
	w.sites[1].mustStandBy()
	return w
}

// newAutomaticWorld has not run yet.
func newAutomaticWorld(t *testing.T, seed uint64, count int, bunkers bool) *world {
	w := newWorld(t, seed, count)
	w.addReplica(bunkers)
	w.arbiter = &arbiter{world: w}
	w.arbiter.restart()
	point := &v1.CoordinationPoint{Kind: &v1.CoordinationPoint_Arbiter{Arbiter: &v1.ArbiterPoint{Instance: "0a"}}}
	for _, x := range w.sites {
		x.s.Witness = &statepb.Witness{Points: []*v1.CoordinationPoint{point}}
		x.s.Types["ReplicaPrimary"] = &v1.ResourceType{Name: "ReplicaPrimary",
			Operations: v1.Operations_OPERATIONS_ON_OFF}
		g := x.s.Groups[group]
		g.ClusterFailOverPolicy = new("auto")
		g.Resources[0].Attributes = map[string]string{"BlockDevice": "/dev/holdfast/data/db"}
		g.Resources = append(g.Resources,
			&v1.Resource{Name: "role", Type: "ReplicaPrimary", Attributes: map[string]string{"DiskGroup": "data"}})
		x.addBase()
		x.elect()
	}
	return w
}

// mustStandBy: all sites that hear of this one say that it would take over.
func (x *site) mustStandBy() {
	x.t.Helper()
	for _, asked := range x.sites {
		if at := x.asSeenBy(asked); !asked.off && !at.GetTakesOver() {
			x.t.Fatalf("%s says: %v\n%v", asked.name, at, asked.s.GetSites())
		}
	}
}

func (x *site) mustNotStandBy(asked *site, why string) {
	x.t.Helper()
	if at := x.asSeenBy(asked); at.GetTakesOver() || !strings.Contains(at.GetNoTakeover(), why) {
		x.t.Fatalf("%s does not say %q: %v", asked.name, why, at)
	}
}

func (x *site) asSeenBy(asked *site) *v1.GroupAtSite {
	for _, at := range sites.Groups(asked.s, "")[0].GetSites() {
		if at.GetSite() == x.name {
			return at
		}
	}
	return nil
}

func (x *site) cutFromArbiter(cut bool) {
	x.cut[[2]string{x.name, arbiterName}], x.cut[[2]string{arbiterName, x.name}] = cut, cut
}

// mustGoOn: the service never stops, and answers flushes in the end.
func (x *site) mustGoOn(what string) {
	x.t.Helper()
	for range 3 * long / step {
		x.run(step)
		x.expect(what, x.name)
	}
	before := x.flushed
	if x.run(time.Second); x.flushed == before {
		x.t.Fatalf("%s: flushes wait", what)
	}
}

func TestAutomaticTakeover(t *testing.T) {
	for _, count := range []int{2, 3} {
		w := automaticWorld(t, 1, count)
		east, west := w.sites[0], w.sites[1]
		if loss := sites.Losses(east.s, "east")[0]; loss.GetTakenOverBy() != "west" || loss.GetStops() {
			t.Fatalf("the forecast: %v", loss)
		}
		east.powerOff()
		w.run(takeoverLimit)
		w.expect("the first site of the list that can", "west")
		east.powerOn()
		west.mustGoOn("nothing moves back by itself")
		east.mustStandBy()
		west.powerOff()
		w.run(takeoverLimit)
		w.expect("after the second loss", "east")
	}
}

// The site's own failover begins at each moment of the takeover in turn.
func TestTakeoverDuringAFailover(t *testing.T) {
	for delay := takeoverLimit / 2; delay < takeoverLimit; delay += 2 * step {
		w := automaticWorld(t, 1, 2)
		w.sites[0].powerOff()
		w.run(delay)
		w.sites[1].failBase()
		w.run(takeoverLimit)
		w.expect(fmt.Sprint("a failure after ", delay), "west")
	}
}

func TestMoveDuringAFailover(t *testing.T) {
	for delay := time.Duration(0); delay < time.Second; delay += 2 * step {
		w := automaticWorld(t, 1, 2)
		w.sites[0].move(w.sites[1])
		w.run(delay)
		w.sites[1].failBase()
		if w.run(takeoverLimit); len(w.serving()) == 0 {
			w.expect(fmt.Sprint("a failure after ", delay), "either site")
		}
	}
}

func TestSourceOfAMoveIsLost(t *testing.T) {
	w := automaticWorld(t, 1, 2)
	east, west := w.sites[0], w.sites[1]
	west.broken = true // as its role is without the Primary
	west.s.Groups[group].ClusterFailOverPolicy = nil
	east.move(west)
	w.run(long)
	if why := state.WhyNoRole(west.s, group); why != "" {
		t.Fatalf("while east answers: %s", why)
	}
	noDisks := state.Clone(west.s)
	noDisks.Sites.Tickets[group].Replicas["data"].Unready = "it is not connected to its Primary"
	if state.WhyNoRole(noDisks, group) == "" {
		t.Fatal("no way out is named while east answers without its disks")
	}
	east.powerOff()
	w.run(long)
	if why := state.WhyNoRole(west.s, group); !strings.HasSuffix(why, "holdfast site takeover "+group) {
		t.Fatalf("west does not name the way out: %q", why)
	}
	for _, is := range []v1.ResourceState{
		v1.ResourceState_RESOURCE_STATE_OFFLINE, v1.ResourceState_RESOURCE_STATE_FAULTED,
	} {
		west.s.GroupStatus[group].Nodes[west.base.node].Resources["server"] = &v1.ResourceStatus{State: is}
		_, cleared := sites.ClearRoleFaults(west.s, group)
		why := sites.RefuseStart(cleared, group, west.base.node)
		if (why == "") != (is == v1.ResourceState_RESOURCE_STATE_OFFLINE) {
			t.Fatalf("the server is %v, and a takeover is refused with %q", is, why)
		}
	}
}

func TestInterruptedTakeover(t *testing.T) {
	w := newWorld(t, 1, 2)
	east, west := w.sites[0], w.sites[1]
	if w.run(long); state.AwaitsStart(east.s, group) || state.AwaitsStart(west.s, group) {
		t.Fatal("a group that runs awaits its start")
	}
	east.powerOff()
	w.run(long)
	west.apply(changeSites(&statepb.ChangeSites{What: &statepb.ChangeSites_Force{Force: group}}))
	east.powerOn()
	if w.run(long); !state.AwaitsStart(west.s, group) {
		t.Fatalf("status would not miss the group, which runs at %v", w.serving())
	}
}

func TestTakeoverThroughABunker(t *testing.T) {
	w := automaticWorldWith(t, 1, 2, true)
	east, west, bunker := w.sites[0], w.sites[1], w.members[1]
	bunker.crash()
	east.mustGoOn("the bunker is lost")
	west.mustNotStandBy(east, "bunker east-bunker is not connected")
	bunker.start()
	w.run(2 * long)
	west.mustStandBy()

	w.split(east, west, true)
	w.run(2 * time.Second) // west falls behind
	east.powerOff()
	w.run(takeoverLimit)
	west.mustGoOn("it has replayed the bunker's log")
}

func TestIsolatedSiteStops(t *testing.T) {
	w := automaticWorld(t, 1, 2)
	east, west := w.sites[0], w.sites[1]
	w.split(east, west, true)
	east.cutFromArbiter(true)
	w.run(takeoverLimit)
	w.expect("east is alone", "west")
	if why := state.PermitOf(east.s, east.s.Groups[group]).Lacks; !strings.Contains(why, "has expired") {
		t.Fatal(why)
	}
	clear(w.cut)
	west.mustGoOn("east has heard of it")
	move := west.move(east)
	w.run(2 * time.Second)
	ended(t, move, done, "at site east")
}

func TestExpiredSiteGoesOn(t *testing.T) {
	for _, byForce := range []bool{false, true} {
		w := automaticWorld(t, 1, 2)
		east, west := w.sites[0], w.sites[1]
		west.powerOff()
		east.cutFromArbiter(true)
		w.run(long)
		w.expect("east can't know what west does")
		if byForce {
			east.takeOver()
		} else {
			east.cutFromArbiter(false)
		}
		w.run(2 * time.Second)
		east.mustGoOn("nobody has taken over")
	}
}

func TestOneFailureStopsNothing(t *testing.T) {
	for why, fail := range map[string]func(east, west *site){
		"the arbiter does not answer": func(east, west *site) {
			east.cutFromArbiter(true)
			west.cutFromArbiter(true)
		},
		"site west does not answer": func(east, west *site) { east.split(east, west, true) },
		"a volume has failed":       func(_, west *site) { west.replica.fail() },
		"data/other is in no replica": func(east, _ *site) {
			east.s.Groups[group].Resources[0].Attributes = map[string]string{"Disks": "/dev/holdfast/data/other"}
		},
		"at site east, switching of " + group + " is off": func(east, _ *site) {
			east.s.GroupStatus[group].SwitchingOff = "not by itself"
		},
		"at site west, switching of " + group + " is off": func(_, west *site) {
			west.s.GroupStatus[group].SwitchingOff = "not by itself"
			west.elect()
		},
		"is frozen": func(east, _ *site) { east.s.Groups[group].Frozen = true },
	} {
		w := automaticWorld(t, 1, 2)
		east, west := w.sites[0], w.sites[1]
		fail(east, west)
		east.elect()
		east.mustGoOn(why)
		west.mustNotStandBy(east, why)

		w.split(east, west, true)
		east.cutFromArbiter(true)
		east.mustGoOn("the ticket is pinned after " + why)
		east.powerOff()
		w.run(3 * long)
		w.expect("a person must decide after " + why)
	}
}

func TestVolumeOutsideOfTheReplicaStopsAMove(t *testing.T) {
	w := automaticWorld(t, 1, 2)
	for _, x := range w.sites {
		x.s.Groups[group].ClusterFailOverPolicy = nil
		x.elect()
	}
	w.run(long)
	for _, x := range w.sites {
		x.s.Sites.Tickets[group].Replicas = nil // as if it had always been manual
		guest := x.s.Groups[group].Resources[0]
		x.s.Types["VirtualMachine"] = x.s.Types[guest.Type]
		guest.Type, guest.Attributes = "VirtualMachine", map[string]string{"Volumes": "data/db data/seed"}
		x.elect()
	}
	w.run(long)
	const why = "data/seed is in no replica"
	if refusal := sites.RefuseMove(w.sites[0].s, group, "west"); !strings.Contains(refusal, why) {
		t.Errorf("UNSAFE: west would serve an old volume: %q", refusal)
	}
	if loss := sites.Losses(w.sites[0].s, "east")[0]; !strings.Contains(loss.GetOutcome(), why) {
		t.Errorf("the forecast: %v", loss)
	}
	w.sites[0].operate(v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE, "")
	if w.run(long); sites.RefuseMove(w.sites[0].s, group, "west") == "" {
		t.Error("UNSAFE: a group that is offline moves without the checks")
	}
}

func TestStandbyWithoutTheReplicaIsNotReady(t *testing.T) {
	for why, spoil := range map[string]func(west *site){
		"lacks a ReplicaPrimary": func(x *site) { x.s.Groups[group].Resources[1].Type = "Service" },
		"role does not start":    func(x *site) { x.s.Groups[group].Resources[1].Enabled = new(false) },
		"does not serve it":      func(x *site) { x.replica.crash() },
	} {
		w := automaticWorld(t, 1, 2)
		spoil(w.sites[1])
		for _, x := range w.sites {
			x.s.Groups[group].ClusterFailOverPolicy = nil
			x.elect()
		}
		w.run(long)
		if refusal := sites.RefuseMove(w.sites[0].s, group, "west"); !strings.Contains(refusal, why) {
			t.Errorf("UNSAFE: the refusal is %q, not %q", refusal, why)
		}
	}
}

// West may have old data, and even take itself for the Primary. Only a takeover says that.
func TestStrandedGroupNeedsATakeover(t *testing.T) {
	w := automaticWorld(t, 1, 2)
	east, west := w.sites[0], w.sites[1]
	west.replica.crash()
	east.operate(v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE, "")
	if w.run(long); state.MayForce(west.s, group) == nil {
		t.Fatal("a takeover is allowed while east could run it")
	}
	east.begin(&v1.Operation{Kind: v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE, Group: baseGroup})
	w.run(long)
	if why := sites.RefuseMove(east.s, group, "west"); !strings.Contains(why, "holdfast site takeover") {
		t.Fatalf("UNSAFE: the move is refused with %q", why)
	}
	west.replica.start()
	if west.takeOver() {
		t.Fatal("the takeover is refused too")
	}
	w.run(long)
	w.expect("a person has decided", "west")
}

// The orders under the former name must not end the pledge.
func TestReplicaGetsItsNameInTheGroup(t *testing.T) {
	w := automaticWorld(t, 1, 2)
	for _, x := range w.sites {
		x.s.Groups[group].Resources[1].Attributes["Replica"] = "db"
		x.elect()
	}
	w.sites[0].mustGoOn("the replica has a name")
	w.sites[1].mustStandBy()
	if known := w.sites[0].s.Sites.Tickets[group].Replicas; len(known) != 1 {
		t.Fatalf("UNSAFE: two entries confirm the pledges of one replica: %v", known)
	}
}

func TestListStaysWhileTheTicketIsLeased(t *testing.T) {
	w := automaticWorld(t, 1, 2)
	east := w.sites[0]
	if east.dropClusterList() == nil {
		t.Fatal("UNSAFE: the group needs no ticket, and west may take that over")
	}
	east.s.Groups[group].ClusterFailOverPolicy = nil
	east.elect()
	if w.run(long); east.dropClusterList() != nil {
		t.Fatal(east.dropClusterList())
	}
}

func TestOfflineGroupStaysOffline(t *testing.T) {
	w := automaticWorld(t, 1, 2)
	w.sites[0].operate(v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE, "")
	w.run(time.Second)
	w.sites[0].powerOff()
	w.run(3 * long)
	w.expect("a person has stopped it")
}

func TestHungNodeStopsAlone(t *testing.T) {
	w := automaticWorld(t, 1, 2)
	east := w.sites[0]
	east.guards["n1"].renewer = nil
	w.run(long)
	if east.runs["n1"] || !east.runs["n2"] {
		t.Fatalf("it runs on %v", east.runs)
	}
}

func TestMoveUnderAuto(t *testing.T) {
	w := automaticWorld(t, 1, 3)
	east, north := w.sites[0], w.sites[2]
	move := east.move(north)
	w.run(2 * time.Second)
	ended(t, move, done, "at site north")
	w.run(long)
	east.mustStandBy()
}

func TestLeasedTicketRefusesASilence(t *testing.T) {
	east := automaticWorld(t, 1, 2).sites[0]
	announce := func() *state.Refused {
		return east.apply(&statepb.Command{Change: &statepb.Command_AnnounceSilence{
			AnnounceSilence: &statepb.AnnounceSilence{
				Node: "n1", RaftId: state.MemberOf(east.s, "n1").GetRaftId(), Length: durationpb.New(time.Minute),
			},
		}})
	}
	if refused := announce(); refused == nil || !strings.Contains(refused.Message, "group freeze db") {
		t.Fatal(refused)
	}
	east.s.Groups[group].Frozen = true
	east.elect()
	east.run(2 * time.Second)
	if refused := announce(); refused != nil {
		t.Fatal(refused)
	}
	east.s.Groups[group].Frozen = false
	east.elect()
	east.run(long)
	east.sites[1].mustNotStandBy(east, "n1 has announced a silence")
}

// strikeAutomatic does one thing that faults or people do. Nobody forces anything.
func (w *world) strikeAutomatic() {
	x, other := w.sites[w.IntN(len(w.sites))], w.sites[w.IntN(len(w.sites))]
	if holds := func(x *site) bool { return state.HoldsTicket(x.s, group) }; w.IntN(2) == 0 {
		x = w.sites[max(0, slices.IndexFunc(w.sites, holds))]
	}
	node := nodes[w.IntN(len(nodes))]
	if m := w.members[w.IntN(len(w.members))]; len(m.disks) == 1 && w.IntN(3) == 0 {
		m.crash() // a bunker
	}
	switch what := w.IntN(22); {
	case what < 8:
		w.repair()
		w.stormy = w.IntN(3) == 0
		w.run(time.Duration(w.IntN(8)) * time.Second)
	case what == 8:
		w.cut[[2]string{x.name, other.name}] = true
	case what == 9:
		w.cut[[2]string{x.name, arbiterName}] = true
	case what == 10:
		w.cut[[2]string{arbiterName, x.name}] = true
	case what == 11:
		w.arbiter.restart()
	case x.off:
	case what < 14:
		x.powerOff()
		w.run(time.Duration(w.IntN(2)) * takeoverLimit * time.Duration(w.IntN(60)+60) / 100)
		if !other.off && w.IntN(2) == 0 {
			other.failBase()
		}
	case what == 14:
		x.elect()
	case what == 15:
		x.guards[node].renewer = nil
	case what == 16:
		x.move(other)
	case what == 20: // the disks may return at any moment of the lapse
		x.replica.loseDisks()
		w.run(dataPatience + time.Duration(w.IntN(100))*step)
		x.replica.start()
	case what == 21: // the data path may wake before, during or after the takeover
		x.hang()
		w.run(dataPatience + time.Duration(w.IntN(500))*step)
		x.wake()
	default:
		for _, other := range w.sites {
			w.split(x, other, true)
		}
		w.run(time.Duration(w.IntN(3)*w.IntN(20)) * step)
		x.cutFromArbiter(true)
		w.run(time.Duration(w.IntN(2)) * takeoverLimit)
	}
}

func (w *world) repair() {
	clear(w.cut)
	for _, m := range w.members {
		m.start()
	}
	for _, x := range w.sites {
		x.powerOn()
		x.clearBase()
		for _, g := range x.guards {
			if g.renewer == nil {
				g.renewer = sites.NewRenewer()
			}
		}
	}
}

// mustRecover: once all is repaired, the service runs without a person (G6).
func (w *world) mustRecover() {
	w.stormy = false
	w.run(3 * long)
	if len(w.serving()) == 0 {
		for _, x := range w.sites {
			w.t.Logf("%s: %v\n%v", x.name, x.s.GetOperations(), x.s.GetGroupStatus()[group].GetInstances())
		}
		w.expect("G6: after the repair", "some site")
	}
}

func TestAutomaticStorms(t *testing.T) {
	takeovers := uint64(0)
	for seed := range *seeds / 2 {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := automaticWorldWith(t, seed, 2+int(seed%2), seed%4 == 2)
			for range 30 {
				w.strikeAutomatic()
				w.run(time.Duration(1<<w.IntN(8)) * step)
			}
			w.repair()
			w.mustRecover()
			w.calmDown()
			w.sites[len(w.sites)-1].mustGoOn("after the storm")
			w.sites[0].mustStandBy()
			for _, x := range w.sites {
				for _, event := range x.s.GetEvents() {
					if event.GetCode() == "site.takeover" {
						takeovers++
					}
				}
			}
		})
	}
	if takeovers < *seeds/4 {
		t.Errorf("there were only %d takeovers", takeovers)
	}
}

func TestPrimaryKnowsThatASiteIsBehind(t *testing.T) {
	w := automaticWorld(t, 1, 2)
	east, west := w.sites[0], w.sites[1]
	east.replica.behind = map[string]string{"west": "it is slow"}
	w.run(long)
	for _, why := range []string{
		west.asSeenBy(east).GetUnready(), west.asSeenBy(west).GetUnready(), sites.RefuseMove(east.s, group, "west"),
	} {
		if !strings.Contains(why, "replica data: it is slow") {
			t.Errorf("west counts as ready: %q", why)
		}
	}
	east.replica.behind = nil
	if w.run(long); sites.RefuseMove(east.s, group, "west") != "" {
		t.Error("west has caught up, and is not ready")
	}
}

// After a restore of both clusters there is no ticket, and east may be a Primary that has missed a takeover.
func TestFirstTicketWaitsForTheReplica(t *testing.T) {
	for _, way := range []string{"the replicas meet", "a person takes over"} {
		w := newAutomaticWorld(t, 1, 2, false)
		east := w.sites[0]
		east.replica.unready = "it is a Primary, and can't ask site west for newer writes"
		w.run(3 * long)
		w.expect("east may have old data")
		east.online()
		w.run(long)
		w.expect("an online is no consent to a loss")
		if why := state.PermitOf(east.s, east.s.Groups[group]).Lacks; !strings.Contains(why, "site takeover") {
			t.Fatalf("no way out is named: %q", why)
		}
		if way == "the replicas meet" {
			east.replica.unready = ""
		} else {
			east.takeOver()
		}
		w.run(2 * long)
		w.expect(way, "east")
	}
}
