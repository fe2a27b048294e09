package target

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/base/invariant"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

func TestMain(m *testing.M) {
	flag.Parse()
	invariant.Thorough = flag.Lookup("test.bench").Value.String() == ""
	m.Run()
}

// TestChecksFind spoils a mirror in one way for each rule.
func TestChecksFind(t *testing.T) {
	for rule, spoil := range map[string]func(*mirror){
		"V2": func(m *mirror) {
			m.suspended = true
			(&write{m: m}).send()
		},
		"M1": func(m *mirror) {
			m.unwritten, m.recovery = bitmap{1}, bitmap{0}
			m.checkThoroughly()
		},
		"M2": func(m *mirror) {
			second := &write{m: m, to: page, inZone: true}
			m.lock.acquire(0, page, &write{}, false)
			m.lock.acquire(0, page, second, false)
			second.send()
		},
		"M3": func(m *mirror) {
			m.dirty.slotOf, m.dirty.slots = []int32{1}, []slot{{logged: false}}
			(&write{m: m}).send()
		},
		"M4": func(m *mirror) {
			m.plexes[0].failed = block.ErrIO
			m.finish(&block.Request{Op: block.Flush}, nil)
		},
		"M6": func(m *mirror) { m.fail(m.plexes[0], block.ErrIO) },
	} {
		t.Run(rule, func(t *testing.T) {
			if !invariant.Thorough {
				t.Skip("benchmarks run without the thorough checks")
			}
			defer func() {
				if got := fmt.Sprint(recover()); !strings.HasPrefix(got, "broken invariant: "+rule) {
					t.Errorf("the mirror ends with %s", got)
				}
			}()
			m := &mirror{inFlight: 1}
			m.plexes = []*plex{{mirror: m, state: tablepb.PlexState_PLEX_STATE_ACTIVE}}
			spoil(m)
		})
	}
}
