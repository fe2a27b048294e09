package sitedrill_test

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
	"github.com/holdfast-ha/holdfast/internal/node/sitedrill"
)

// standby has the group db, whose ticket is at another site.
func standby(t *testing.T, more ...*v1.Resource) *statepb.State {
	resources := []*v1.Resource{
		{Name: "role", Type: "ReplicaPrimary", Attributes: map[string]string{"DiskGroup": "data"}},
		{Name: "files", Type: "Mount", Requires: []string{"role"}, Attributes: map[string]string{
			"MountPoint": "/srv/db", "BlockDevice": "/dev/holdfast/data/db", "FSType": "xfs",
		}},
		{Name: "address", Type: "IP", Attributes: map[string]string{"Address": "192.0.2.9/24"}},
	}
	s, err := state.Initial(&v1.Configuration{
		Cluster: &v1.Cluster{Name: "north"}, Nodes: []*v1.Node{{Name: "n1"}}, Types: catalog.Types(),
		Groups: []*v1.Group{{
			Name: "db", SystemList: []string{"n1"}, SiteDrillAt: new("23:30"), Resources: append(resources, more...),
		}},
	})
	if err != nil {
		t.Fatal(err)
	}
	apifake.Global(s, "db", "south")
	return s
}

func TestEachListedTypeExists(t *testing.T) {
	types := standby(t).GetTypes()
	for _, name := range sitedrill.ListedTypes {
		if types[name] == nil {
			t.Errorf("there is no type %s", name)
		}
	}
}

func TestPlan(t *testing.T) {
	s := standby(t, &v1.Resource{Name: "name", Type: "DNS"})
	p, err := sitedrill.NewPlan(s, "db", "n1")
	cfg := &v1.Configuration{}
	if err != nil || proto.Unmarshal(p.Config, cfg) != nil {
		t.Fatal(err)
	}
	for _, r := range cfg.Groups[0].Resources {
		if (r.Type == "FileOnOff") == (r.Name == "files") {
			t.Errorf("%s is a %s", r.Name, r.Type)
		}
	}
	if files := cfg.Groups[0].Resources[1]; files.Attributes["MountOpt"] != "nouuid" || len(files.Requires) != 1 {
		t.Errorf("the mount is %v", files)
	}
	if len(p.Addresses) != 1 || p.Addresses[0].String() != "192.0.2.9" {
		t.Errorf("the addresses are %v", p.Addresses)
	}
	if s.Groups["db"].Resources[1].Attributes["MountOpt"] != "" {
		t.Error("UNSAFE: the real group has changed")
	}
}

// D3.
func TestPlanRefuses(t *testing.T) {
	checks, run, stub := []*v1.Check{{Tcp: "192.0.2.9:80"}}, new("run"), new("stub")
	script := &v1.ResourceType_Script{Script: &v1.ScriptAgent{Directory: "/opt/agent"}}
	for _, c := range []struct {
		r      *v1.Resource
		wayOut string
	}{
		{&v1.Resource{Type: "SystemdUnit"}, "inSiteDrill: run"},
		{&v1.Resource{Type: "Libvirt", InSiteDrill: run}, "inSiteDrill: stub"},
		{&v1.Resource{Type: "Led", InSiteDrill: run}, "inSiteDrill: stub"},
		{&v1.Resource{Type: "Apache"}, "inSiteDrill: run"},
		{&v1.Resource{Type: "DNS", Checks: checks}, "checks: move them"},
		{&v1.Resource{Type: "Process", InSiteDrill: stub, Checks: checks}, "checks: move them"},
		{&v1.Resource{Type: "Process", Attributes: map[string]string{"Inside": "box"}}, "stub too"},
	} {
		s := standby(t, &v1.Resource{Name: "box", Type: "Container", InSiteDrill: stub})
		s.Types["Apache"] = &v1.ResourceType{Name: "Apache", Agent: script}
		s.Types["Led"] = &v1.ResourceType{Name: "Led", Agent: script, Promotable: true}
		c.r.Name = "it"
		s.Groups["db"].Resources = append(s.Groups["db"].Resources, c.r)
		if _, err := sitedrill.NewPlan(s, "db", "n1"); err == nil || !strings.Contains(err.Error(), c.wayOut) {
			t.Errorf("UNSAFE: %v is not refused with %q: %v", c.r, c.wayOut, err)
		}
	}
}

func TestPlanRefusesAVolumeOutsideOfTheReplica(t *testing.T) {
	s := standby(t)
	s.Sites.Tickets["db"].Replicas = map[string]*statepb.TicketReplica{"data": {Identity: "01"}}
	if _, err := sitedrill.NewPlan(s, "db", "n1"); err == nil || !strings.Contains(err.Error(), "is in no replica") {
		t.Error(err)
	}
}

// A year of nights in a zone with summer time has one drill each, and the state keeps a month of them.
func TestSchedule(t *testing.T) {
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	for _, at := range []string{"23:30", "02:30"} {
		s := standby(t)
		s.Groups["db"].SiteDrillAt = &at
		apply := func(c *statepb.Command, now time.Time) {
			if c.TimeMs = now.UnixMilli(); state.Apply(s, c).Refused != nil {
				t.Fatalf("%v is refused", c)
			}
		}
		first := time.Date(2027, 1, 1, 12, 0, 0, 0, zone)
		for now := first; now.Before(first.AddDate(1, 0, 0)); now = now.Add(20 * time.Minute) {
			if due := sitedrill.Due(s, now); due != nil {
				apply(sitedrill.Begin(due), now)
				number := sitedrill.Newest(s, "db").GetNumber()
				apply(sitedrill.End(&v1.SiteDrill{Number: number, State: state.DrillPassed}), now)
			}
		}
		if kept := s.GetSites().GetDrills(); len(kept) != 31 || sitedrill.Newest(s, "db").GetNumber() != 365 {
			t.Errorf("at %s: it keeps %d drills, and the last is %v", at, len(kept), sitedrill.Newest(s, "db"))
		}
	}
}

func TestHolderDoesNotDrill(t *testing.T) {
	s := standby(t)
	apifake.Global(s, "db", "north")
	due := sitedrill.Due(s, time.Date(2027, 1, 1, 23, 31, 0, 0, time.UTC))
	if due != nil || state.MayDrill(s, "db", "n1") == nil {
		t.Error("the site that serves drills")
	}
}

func TestScheduledDrillWaitsForItsSite(t *testing.T) {
	s := standby(t)
	s.Groups["db"].SiteDrillAt = new("02:00")
	for _, on := range s.GroupStatus["db"].Nodes {
		on.Probed = false // the nodes have only just started
	}
	due := time.Date(2027, 1, 1, 2, 0, 0, 0, time.UTC)
	if sitedrill.Due(s, due.Add(time.Hour)) != nil {
		t.Error("it begins before the site is up")
	}
	if sitedrill.Due(s, due.Add(2*time.Hour)) == nil {
		t.Error("a site that stays down gets no report")
	}
}
