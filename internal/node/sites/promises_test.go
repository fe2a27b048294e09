package sites_test

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/sites"
)

const (
	holds    = v1.Assurance_ASSURANCE_HOLDS
	unproven = v1.Assurance_ASSURANCE_UNPROVEN
	broken   = v1.Assurance_ASSURANCE_BROKEN

	// dataPatience is how long the manual lets a site be without its disks.
	dataPatience = 30 * time.Second
)

func (x *site) passDrill(steps ...*v1.DrillStep) {
	begin := &v1.SiteDrill{Group: group, Node: nodes[0]}
	x.apply(changeSites(&statepb.ChangeSites{What: &statepb.ChangeSites_BeginDrill{BeginDrill: begin}}))
	end := &v1.SiteDrill{Number: uint64(len(x.s.Sites.Drills)), State: state.DrillPassed, Steps: steps}
	x.apply(changeSites(&statepb.ChangeSites{What: &statepb.ChangeSites_EndDrill{EndDrill: end}}))
}

func (x *site) setFormats(f *v1.DataFormats) {
	for _, on := range x.s.GroupStatus[group].Nodes {
		on.Resources["server"].Formats = f
	}
}

func (x *site) server() map[string]string { return x.s.Groups[group].Resources[0].Attributes }

// spoilers each change one thing that the promise rests on, or must not rest on.
var spoilers = []struct {
	name  string
	want  v1.Assurance
	spoil func(east, west *site)
}{
	{"nothing", holds, func(_, _ *site) {}},
	{"a monitor warns of a snapshot", holds, func(_, west *site) {
		disks := west.s.Groups[baseGroup].Resources[0]
		west.s.Types["Replica"] = west.s.Types[disks.Type]
		disks.Type, disks.Attributes = "Replica", map[string]string{"DiskGroup": "data"}
		west.s.GroupStatus[baseGroup].Nodes[west.base.node].Resources["disks"].Confidence = 50
	}},
	{"no device", broken, func(_, west *site) { west.replica.unattached = []string{"db"} }},
	{"no copy", broken, func(_, west *site) { west.replica.loseDisks() }},
	{"only east has a volume", broken, func(east, _ *site) { east.server()["Log"] = "/dev/holdfast/data/log" }},
	{"other programs", broken, func(east, west *site) {
		east.setFormats(&v1.DataFormats{Found: "17", Supported: []string{"17"}})
		west.setFormats(&v1.DataFormats{Supported: []string{"16"}})
		west.broken = true
	}},
	{"east mounts a disk", unproven, func(east, _ *site) { east.server()["BlockDevice"] = "/dev/sdb" }},
	{"west mounts nothing", unproven, func(_, west *site) { clear(west.server()) }},
	{"no drill", unproven, func(_, west *site) { west.s.Sites.Drills = nil }},
	{"an old drill", unproven, func(_, west *site) { west.s.ConfigRevision++ }},
	{"a partial drill", unproven, func(_, west *site) { west.passDrill(&v1.DrillStep{Name: "server", LeftOut: true}) }},
}

// An unproven promise must hold nothing up, and a broken one must keep a move from stopping the group.
func TestPromisesComeTrue(t *testing.T) {
	for _, fault := range []struct {
		name  string
		takes time.Duration
		cause func(east, west *site)
	}{
		{"move", 0, func(east, west *site) { east.move(west) }},
		{"power", 0, func(east, _ *site) { east.powerOff() }},
		{"service", long, func(east, _ *site) { east.crash() }},
		{"disks", dataPatience, func(east, _ *site) { east.replica.loseDisks() }},
		{"disks and service", dataPatience, func(east, _ *site) {
			east.replica.loseDisks()
			east.run(time.Second)
			east.crash()
		}},
	} {
		for _, c := range spoilers {
			if c.want == unproven && fault.takes > 0 {
				continue // these end in a move or a takeover too, and take long
			}
			t.Run(fault.name+"/"+c.name, func(t *testing.T) {
				w := automaticWorld(t, 1, 2)
				east, west := w.sites[0], w.sites[1]
				west.passDrill()
				c.spoil(east, west)
				w.run(long)
				p := west.asSeenBy(east).GetPromise()
				if own := west.asSeenBy(west).GetPromise(); p.GetState() != c.want || !proto.Equal(p, own) {
					t.Fatalf("it should be %v\neast says %v\nwest says %v", c.want, p, own)
				}
				fault.cause(east, west)
				w.run(fault.takes + takeoverLimit)
				switch {
				case c.want != broken:
					w.expect("nothing has spoken against it", "west")
				case fault.name == "move":
					w.expect("the move is refused", "east")
				case slices.Contains(w.serving(), "west"):
					t.Fatalf("west serves in spite of %v", p)
				}
			})
		}
	}
}

// This is no spoiler of the table, since it ends when the group stops: each start then uses the new volume.
func TestPromiseGoesByTheVolumeInUse(t *testing.T) {
	w := automaticWorld(t, 1, 2)
	east, west := w.sites[0], w.sites[1]
	west.passDrill()
	on := east.s.GroupStatus[group].Nodes[state.OrderedOn(east.s, group)]
	on.Resources["server"].Attributes = map[string]string{"BlockDevice": "/dev/holdfast/data/old"}
	w.run(long)
	if p := west.asSeenBy(west).GetPromise(); p.GetState() != broken {
		t.Errorf("west says %v", p)
	}
	east.powerOff()
	w.run(takeoverLimit)
	w.expect("west lacks the data")
}

func TestOlderSiteProvesNothing(t *testing.T) {
	w := automaticWorld(t, 1, 2)
	east, west := w.sites[0], w.sites[1]
	west.passDrill()
	west.old = true
	w.run(long)
	if at := west.asSeenBy(east); at.GetPromise().GetState() != unproven || at.GetUnready() != "" {
		t.Fatal(at)
	}
	west.replica.unready = "it is slow"
	if w.run(long); sites.RefuseMove(east.s, group, "west") == "" {
		t.Fatal("its reason does not count")
	}
}

func TestTicketDoesNotLapseInVain(t *testing.T) {
	for what, cause := range map[string]func(east, west *site){
		"only vold is silent": func(east, _ *site) { east.replica.unmanaged = true },
		"the disks return": func(east, _ *site) {
			east.replica.loseDisks()
			east.run(dataPatience - time.Second)
			east.replica.start()
		},
		"west lacks flushes": func(east, west *site) {
			east.split(east, west, true)
			east.run(long)
			east.replica.loseDisks()
			east.split(east, west, false)
		},
		"a node is older": func(east, _ *site) {
			east.s.Protocol = state.SitesProtocol
			east.replica.loseDisks()
		},
	} {
		w := automaticWorld(t, 1, 2)
		cause(w.sites[0], w.sites[1])
		w.run(dataPatience + takeoverLimit)
		w.expect(what, "east")
	}
}

// The group has no fault of its own then, and nobody says that the replica has failed.
func TestDiskGroupIsLostOnAllNodes(t *testing.T) {
	w := automaticWorld(t, 1, 2)
	east := w.sites[0]
	east.replica.crash()
	east.loseBase()
	w.run(dataPatience + 2*takeoverLimit)
	w.expect("G7", "west")
}

func TestTargetOfAMoveReturns(t *testing.T) {
	for _, withdrawn := range []bool{false, true} {
		w := automaticWorld(t, 1, 2)
		east, west := w.sites[0], w.sites[1]
		move := east.move(west)
		west.powerOff()
		w.run(long)
		ended(t, move, v1.OperationState_OPERATION_STATE_FAILED, "no longer answers")
		serving := []string{"west"}
		if withdrawn {
			east.operate(v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE, "")
			serving = nil
			w.run(time.Second) // a heartbeat with the offer is under way
		}
		west.powerOn()
		w.run(long)
		w.expect("west is back", serving...)
	}
}
