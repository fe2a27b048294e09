package repo

import (
	"maps"
	"math"
	"math/rand/v2"
	"testing"
)

// advance an actor by so many calls of the store, and report whether it has more.
func (a *actor) advance(calls int) bool {
	for range calls {
		if _, runs := a.next(); !runs {
			return false
		}
	}
	return true
}

// An order says after how many calls a backup, a pruner and again the backup pause. Then both run to their ends.
type order struct {
	backup, pruner, backupAgain int
	// second: another pruner, which deletes no pack, runs while the first one pauses.
	second bool
}

// follow reports who had calls left at each pause.
func (o order) follow(t *testing.T, empty *Repository, d *disk) (backup, pruner, backupAgain bool) {
	w := &world{
		t: t, rand: rand.New(rand.NewPCG(1, 1)), store: newMemory(), faultless: true,
		snapshots: map[string]*disk{"": d},
		needs:     map[string]map[string]bool{},
		numbers:   map[string]int64{}, seen: map[string]int{},
	}
	w.store.objects = maps.Clone(empty.store.(*memory).objects)
	w.judge = &Repository{store: w.store, key: empty.key, options: empty.options, config: empty.config}
	b := w.start(func(r *Repository) { _, _ = r.Backup(t.Context(), Request{Sources: []Source{d.source("data")}}) })
	p := w.start(func(r *Repository) { must(r.Prune(t.Context(), Pruning{})) })
	backup = b.advance(o.backup)
	pruner = p.advance(o.pruner)
	if o.second {
		must(w.judge.Prune(t.Context(), Pruning{MinAge: DefaultMinAge}))
	}
	backupAgain = b.advance(o.backupAgain)
	p.advance(math.MaxInt)
	b.advance(math.MaxInt)
	return backup, pruner, backupAgain
}

// TestSimulationOfEachOrder tries the narrow races of K5, which random pauses seldom hit.
func TestSimulationOfEachOrder(t *testing.T) {
	const beforeTheLastPack = 7
	empty, d := newRepository(t, newMemory(), 0, Options{Lanes: 1, PackSize: 8 << 10}), newDisk(pageSize)
	d.fill(1, 0, pageSize)
	count := 0
	for o, backup := (order{backup: beforeTheLastPack}), true; backup; count++ {
		var pruner, backupAgain bool
		switch backup, pruner, backupAgain = o.follow(t, empty, d); {
		case !o.second:
			o.second = true
		case backupAgain:
			o = order{o.backup, o.pruner, o.backupAgain + 1, false}
		case pruner:
			o = order{backup: o.backup, pruner: o.pruner + 1}
		default:
			o = order{backup: o.backup + 1}
		}
	}
	t.Logf("%d orders", count)
}
