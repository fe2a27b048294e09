package manager

import (
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// TestAbsences: what answers with errors is relieved at once, what is missing after a while, and what was back in
// between from the beginning.
func TestAbsences(t *testing.T) {
	p := &recordpb.Plex{Number: 1, State: recordpb.PlexState_PLEX_STATE_STALE}
	v := &recordpb.Volume{Id: []byte{1}, Plexes: []*recordpb.Plex{{State: recordpb.PlexState_PLEX_STATE_ACTIVE}, p}}
	g := &recordpb.Group{Volumes: []*recordpb.Volume{v}}
	a := absences{}
	at := func(now time.Duration, state recordpb.PlexState, want bool) {
		t.Helper()
		p.State = state
		if due := a.look(now, g); due(v, p) != want || due(v, v.Plexes[0]) {
			t.Errorf("after %v: %v", now, due(v, p))
		}
	}
	const stale, failed, active = plexStale, plexIOFail, plexActive
	at(time.Second, stale, false)
	at(spareAfter, stale, false)
	at(spareAfter+time.Second, stale, true)
	at(time.Minute, active, false)
	at(time.Minute+time.Second, stale, false)
	at(time.Minute+2*time.Second, failed, true)
}
