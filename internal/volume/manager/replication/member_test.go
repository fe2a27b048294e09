package replication

import (
	"slices"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// fixedRecords can only be read.
type fixedRecords struct {
	core.Records
	config *recordpb.Group
}

func (f fixedRecords) Config() *recordpb.Group { return f.config }

// memberAt one of the sites east and west. Its log has no copy, and its clock stands still.
func memberAt(site string) Replica {
	config := &replicapb.Config{Name: "db", Members: []*replicapb.Member{{Name: "east"}, {Name: "west"}}}
	log := &recordpb.Volume{Id: []byte("log"), Plexes: []*recordpb.Plex{{}}, Replica: &recordpb.Replica{Config: config}}
	c := &recordpb.Group{Site: &recordpb.Site{Name: site}, Volumes: []*recordpb.Volume{log}}
	env := &session.Env{Scheduler: &fiber.Scheduler{Now: func() time.Duration { return time.Second }}}
	m := &Node{Node: &core.Node{Env: env}}
	return m.NewGroup(&core.Group{Records: fixedRecords{config: c}}, nil).replicaOf(log)
}

// replicating is the state of a sound member whose Primary is east.
func replicating(role replicapb.Role, other string, otherRole replicapb.Role) *replicapb.State {
	return &replicapb.State{
		Role: role, Primary: "east", Usable: true, Fitness: &replicapb.Fitness{Verdict: verdictFit},
		Links: []*replicapb.LinkState{{Member: other, Role: otherRole, Connected: true, Phase: phaseReplicating}},
	}
}

// A log that opens again only to fail at its first write must not put its replacement off for ever.
func TestReopeningDoesNotPutOffTheReplacementOfALog(t *testing.T) {
	r := memberAt("east")
	r.Config().Members[0].Settings = &replicapb.Settings{ReplaceLog: true}
	state := &iodpb.StateResponse{Volumes: []*iodpb.VolumeState{{
		Table: &tablepb.Table{Volume: r.id}, Replica: &replicapb.State{Role: rolePrimary, Starting: true},
	}}}
	r.work().replaceLogAt = time.Hour
	if err := r.replaceFailedLog(t.Context(), state); !calls.IsTransient(err) || r.work().replaceLogAt != time.Hour {
		t.Errorf("it is replaced at %v: %v", r.work().replaceLogAt, err)
	}
}

func TestCopyThatIsFarBehindIsNotReady(t *testing.T) {
	const mib = 1 << 20
	east, west := memberAt("east"), memberAt("west")
	atEast := replicating(rolePrimary, "west", roleSecondary)
	atWest := replicating(roleSecondary, "east", rolePrimary)
	for _, c := range []struct {
		lag, rate            int64
		synchronous, isReady bool
	}{
		{lag: 12 * mib, rate: mib}, {lag: 2 * mib}, {lag: 9 * mib, rate: mib, isReady: true},
		{lag: mib, isReady: true}, {lag: 12 * mib, synchronous: true, isReady: true},
	} {
		for _, l := range slices.Concat(atEast.Links, atWest.Links) {
			l.LagBytes, l.Rate, l.Listed = c.lag, c.rate, c.synchronous
		}
		if why := west.whyUnreadyForMove(atWest); (why == "") != c.isReady {
			t.Errorf("%+v: west says %q", c, why)
		}
		if why := east.sitesBehind(atEast)["west"]; (why == "") != c.isReady {
			t.Errorf("%+v: east says %q", c, why)
		}
	}
}
