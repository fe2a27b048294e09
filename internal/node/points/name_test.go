//go:build linux

package points

import (
	"errors"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/witness"
	"github.com/holdfast-ha/holdfast/internal/cluster/witness/witnesspb"
)

// An arbiter starts at second 0. Another machine looks every ten seconds until it dies, and n2 watches from its boot.
func TestNameWatchAtAnArbiter(t *testing.T) {
	const never = 200
	for _, c := range []struct {
		what               string
		other              string
		id                 uint64
		dies, boot, freeAt int
		named              bool
	}{
		{"a slow reboot", "n2", 2, 30, 60, 60, false},
		{"a quick reboot", "n2", 2, 30, 31, 38, false},
		{"another node", "n1", 1, never, 60, 60, false},
		{"an arbiter that has just started", "n1", 1, never, 1, 13, false},
		{"the original runs", "n2", 2, never, 1, never, true},
		{"the original has joined anew", "n2", 9, never, 60, never, true},
		{"a copy boots too", "n2", witness.FirstBootID + 5, never, 60, never, true},
		{"the copy is switched off", "n2", 2, 100, 60, 108, true},
	} {
		point := witness.NewPoint(0)
		look := func(second int, node string, id uint64) *witnesspb.Looked {
			_, reply := point.Do(time.Duration(second)*time.Second, nil, &witnesspb.Request{
				Register: 3, Node: node, RaftId: id, Body: &witnesspb.Request_Look{Look: &witnesspb.Look{}},
			})
			return reply.GetLooked()
		}
		w := NameWatch{Identity: &identity.Identity{Node: "n2"}, Boot: 7}
		now, named := 0, false
		for ; now < never; now++ {
			if now%10 == 5 && now < c.dies {
				look(now, c.other, c.id)
			}
			if now < c.boot {
				continue
			}
			err := w.judge(look(now, "n2", w.bootID()), time.Duration(now-c.boot)*time.Second)
			named = named || errors.Is(err, ErrNameInUse)
			if err == nil {
				break
			}
		}
		if now != c.freeAt || named != c.named {
			t.Errorf("%s: the name is free at second %d, and a copy was named: %v", c.what, now, named)
		}
	}
}
