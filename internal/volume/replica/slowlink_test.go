package replica

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

func TestSecondaryKnowsThatABatchIsOnItsWay(t *testing.T) {
	for _, protection := range []replicapb.Protection{protectionOff, protectionOverride} {
		w, a, b := synchronised(t, options{settings: &replicapb.Settings{Synchronous: protection}})
		w.wire(a, b).perKiB = 80 * ms
		a.puts(3)
		w.runFor(10 * ms)
		for b.core().Durable() < a.core().Head().Offset {
			if b.linkTo(a).LagBytes == 0 {
				t.Fatalf("%v: b calls itself up to date, and lacks %d bytes", protection, a.linkTo(b).LagBytes)
			}
			w.step()
		}
		if lag := b.linkTo(a).LagBytes; lag != 0 {
			t.Errorf("%v: b has all, and says that it lacks %d bytes", protection, lag)
		}
	}
}

// migrateWhileSlow asks for the role as the agent does. It returns the number of refusals, and the one that ends it.
func (s *site) migrateWhileSlow(to *site) (refusals int, err error) {
	for ; refusals < 100; refusals++ {
		began := s.w.loop.Now()
		_, err = s.order(migrateTo(to))
		if !errtag.Of(err).Has(errtag.SlowLink) {
			break
		}
		if s.w.loop.Now()-began < handOver {
			s.w.t.Fatalf("a caller would repeat this without a pause: %v", err)
		}
	}
	return refusals, err
}

func TestMigrationOverASlowLinkSucceedsInTheEnd(t *testing.T) {
	for name, prepare := range map[string]func(a *site){
		"backlog":  func(a *site) { a.puts(5) },
		"overflow": func(a *site) { a.puts(30) },
		"settings": func(a *site) {
			a.puts(1)
			a.edit(func(c *replicapb.Config) { c.Members[1].Settings.Connections = 2 })
		},
		"growth": func(a *site) {
			a.puts(1)
			a.edit(func(c *replicapb.Config) { c.Volumes[0].Length += 16 << 10 })
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, a, b := synchronised(t, options{log: 128 << 10})
			w.wire(a, b).perKiB = 400 * ms
			prepare(a)
			if refusals, err := a.migrateWhileSlow(b); err != nil || refusals == 0 {
				t.Fatalf("after %d refusals: %v", refusals, err)
			}
		})
	}
}

func TestRefusalsThatNeedAPersonAreNoSlowLink(t *testing.T) {
	for name, spoil := range map[string]func(w *world, a, b *site){
		"cut": func(w *world, a, b *site) { w.disconnect(a, b) },
		"cut at the start": func(w *world, a, b *site) {
			w.disconnect(a, b)
			a.crash(false)
			a.start()
			a.reigns()
		},
		"paused": func(w *world, a, b *site) {
			a.edit(func(c *replicapb.Config) { c.Members[1].Activity = paused })
			w.runFor(100 * ms)
		},
	} {
		t.Run(name, func(t *testing.T) {
			w, a, b := halfRepaired(t, 2)
			spoil(w, a, b)
			if refusals, err := a.migrateWhileSlow(b); err == nil || refusals > 0 {
				t.Fatalf("after %d refusals: %v", refusals, err)
			}
		})
	}
}
