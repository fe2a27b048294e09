package manager

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A copy takes hours. Only what a person changes meanwhile makes it outdated.
func TestModelOfACopyIgnoresTheStateOfMirrors(t *testing.T) {
	v := &recordpb.Volume{Name: "v", Rules: &recordpb.Rules{Layout: layout.Mirror, Mirrors: 2},
		Plexes: []*recordpb.Plex{{State: records.PlexActive}, {State: records.PlexActive}}}
	g := &recordpb.Group{Volumes: []*recordpb.Volume{v}}
	model := modelOf(g, v)

	v.Plexes[1].State = records.PlexStale
	if modelOf(g, v) != model {
		t.Error("a mirror that fell behind has made the copy outdated")
	}

	v.Plexes[1].State = records.PlexActive
	v.Plexes = append(v.Plexes, &recordpb.Plex{State: records.PlexTemp})
	v.Rules.Mirrors++
	if modelOf(g, v) == model {
		t.Error("the copy would take back a mirror that is being filled")
	}
}
