package repo

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/backup/store"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// A world has two owners of one volume, two pruners and a verifier. They run the production code, one at a time.
// Before each call of the store, one may pause for a week or die. A write or a deletion may fail, and take effect at
// once or much later. Lists come in pages. In some worlds, packs rot.
type world struct {
	t     *testing.T
	seed  uint64
	rand  *rand.Rand
	store *memory
	// judge looks at the store without any fault.
	judge *Repository
	step  int
	// faultless: no request fails, and the test says who runs.
	faultless bool
	// late are the failed requests that will still take effect.
	late []func()
	// rots: packs may go bad. rotten has those that have.
	rots   bool
	rotten map[string]bool

	volume    *disk
	snapshots map[string]*disk
	// needs has the objects that each listed backup has read for its restore.
	needs map[string]map[string]bool
	// newest is the highest number of a backup that was reported as complete.
	newest  int64
	numbers map[string]int64
	// seen counts the writes of each name, and what has happened.
	seen map[string]int
}

func (w *world) unsafe(format string, args ...any) {
	w.t.Fatalf("UNSAFE: seed %d, step %d: %s", w.seed, w.step, fmt.Sprintf(format, args...))
}

func (w *world) chance(percent int) bool { return !w.faultless && w.rand.IntN(100) < percent }

// An actor is a process, and its way to the store.
type actor struct {
	*memory
	world *world
	yield func(struct{}) bool
	next  func() (struct{}, bool)
	stop  func()
	// wakes is the step from which it may go on.
	wakes int
}

var errDead = errors.New("the process has died")

// before lets others run. The calls on which the protocol rests get most of the trouble.
func (a *actor) before(delicate bool) error {
	w := a.world
	if delicate && w.chance(25) || w.chance(1) {
		a.wakes = w.step + w.rand.IntN(1<<w.rand.IntN(10))
		w.store.now = w.store.now.Add(time.Duration(w.rand.IntN(7*24)) * time.Hour)
	}
	if !a.yield(struct{}{}) {
		return errDead
	}
	return nil
}

func (a *actor) change(name string, apply func()) error {
	w := a.world
	if err := a.before(true); err != nil {
		return err
	}
	checked := func() {
		apply()
		w.check(name)
	}
	fault := w.rand.IntN(40)
	if w.faultless {
		fault = -1
	}
	switch fault {
	case 0:
		w.late = append(w.late, checked)
	case 1, 2:
		checked()
	case 3:
	default:
		checked()
		return nil
	}
	return store.ErrTemporary
}

func (a *actor) Put(ctx context.Context, name string, data []byte, until time.Time) error {
	data = bytes.Clone(data)
	if a.world.seen[name]++; a.world.seen[name] > 1 && !strings.HasPrefix(name, completeFolder) {
		a.world.unsafe("%s is written twice", name)
	}
	return a.change(name, func() { _ = a.memory.Put(ctx, name, data, until) })
}

func (a *actor) Delete(ctx context.Context, name string) error {
	return a.change(name, func() { _ = a.memory.Delete(ctx, name) })
}

func (a *actor) Read(ctx context.Context, name string, offset int64, into []byte) (int, error) {
	if err := a.before(false); err != nil {
		return 0, err
	}
	return a.memory.Read(ctx, name, offset, into)
}

func (a *actor) List(ctx context.Context, folder string, each func(store.Object)) error {
	for after, first := "", true; ; first = false {
		if err := a.before(first); err != nil {
			return err
		}
		var page []store.Object
		_ = a.memory.List(ctx, folder, func(o store.Object) {
			if o.Name > after && len(page) < 12 {
				page = append(page, o)
			}
		})
		for _, o := range page {
			each(o)
			after = o.Name
		}
		if len(page) < 12 {
			return nil
		}
	}
}

func (w *world) start(work func(*Repository)) *actor {
	a := &actor{memory: w.store, world: w}
	var seed [32]byte
	binary.LittleEndian.PutUint64(seed[:], w.rand.Uint64())
	r := &Repository{store: a, key: testKey(), config: w.judge.config, options: Options{
		Lanes: 1, PackSize: 8 << 10, Random: rand.NewChaCha8(seed),
		Sleep: func(context.Context, time.Duration) error { return a.before(true) },
	}}
	a.next, a.stop = iter.Pull(func(yield func(struct{}) bool) {
		a.yield = yield
		work(r)
	})
	return a
}

// write changes the volume at a few of its places, which lie in the same and in different nodes.
func (w *world) write() {
	places := []int64{0, 4 << 10, 16 << 10, 32 << 10, 48 << 10, 1 << 20, 64 << 20, 5 << 30, 300 << 30}
	if w.chance(5) {
		w.volume.size += pageSize * (1 + w.rand.Int64N(5))
	}
	for range w.rand.IntN(4) {
		at := append(places, w.volume.size-pageSize)[w.rand.IntN(len(places)+1)]
		page := make([]byte, pageSize)
		for i := 0; i < pageSize; i += 8 {
			binary.LittleEndian.PutUint64(page[i:], w.rand.Uint64())
		}
		if w.volume.pages[at] = page; w.chance(15) {
			delete(w.volume.pages, at)
		}
	}
}

func (w *world) backUp(r *Repository) {
	w.write()
	name, snapshot := fmt.Sprint("s", len(w.snapshots)), w.volume.clone()
	w.snapshots[name] = snapshot
	source := snapshot.source("data")
	source.Snapshot = name
	source.Since = func(before string) Diff {
		diff, calls := snapshot.since(w.snapshots[before], 2), w.rand.IntN(20)
		if w.chance(15) {
			return nil
		}
		return func(offset int64) (block.Spans, int64, error) {
			if calls--; calls < 0 {
				return nil, 0, errors.New("the snapshot has broken")
			}
			return diff(offset)
		}
	}
	taken := w.store.now
	if w.chance(10) { // a wrong clock
		taken = taken.AddDate(w.rand.IntN(21)-10, 0, 0)
	}
	b, err := r.Backup(w.t.Context(),
		Request{Summary: Summary{Series: "shop", Taken: taken}, Sources: []Source{source}})
	if err == nil {
		w.seen["a backup"]++
		w.newest = max(w.newest, b.Number)
		w.check("")
	} else if !errors.Is(err, errDead) {
		w.seen["an overtaken backup"]++
	}
}

func (w *world) prune(r *Repository) {
	q := Pruning{Keep: must(ParseKeep([]string{"1", "1", "2", "2d"}[w.rand.IntN(4)]))}
	if w.chance(30) {
		q.MinAge = DefaultMinAge
	}
	pruned, _ := r.Prune(w.t.Context(), q) // the checks judge what it has done
	w.seen["a deleted pack"] += pruned.Packs
}

func (w *world) verify(r *Repository) {
	if packs := w.store.names(packsFolder); w.rots && len(packs) > 0 && w.chance(30) {
		name := packs[w.rand.IntN(len(packs))]
		data := w.store.objects[name].data
		data[len(data)-1-w.rand.IntN(30)]++
		w.rotten[name] = true
	}
	found, err := r.Verify(w.t.Context(), 1+w.rand.IntN(100), nil)
	if err == nil && len(found.Faults) > 0 {
		w.seen["damage"]++
		// The record of a backup that pruning has given up may come later.
		if !w.rots && !strings.Contains(found.Faults[0], manifestFolder) {
			w.unsafe("a verification finds that %s", found.Faults[0])
		}
	}
}

// check that each listed backup restores, after a change of an object.
func (w *world) check(changed string) {
	for _, record := range w.store.names(completeFolder) {
		id := idOf(record)
		if _, listed := w.store.objects[manifestFolder+"/"+id]; !listed {
			continue
		}
		if w.needs[id] == nil || w.needs[id][changed] {
			w.restore(id)
		}
	}
	if !w.rots && w.newest > 0 && !slices.ContainsFunc(slices.Collect(maps.Keys(w.needs)), w.isNewest) {
		w.unsafe("the newest backup, number %d, is gone", w.newest)
	}
}

func (w *world) restore(id string) {
	ctx := w.t.Context()
	b := Backup{ID: id, manifest: must(w.judge.manifestsByID(ctx))[id]}
	m := must(w.judge.Manifest(ctx, b))
	w.store.read = map[string]bool{}
	err := restoresAs(ctx, w.judge, b, "data", w.snapshots[m.Volumes[0].Snapshot])
	w.needs[id], w.store.read = w.store.read, map[string]bool{}
	w.numbers[id] = m.Number
	if damage, is := errors.AsType[*DamageError](err); err != nil && !(is && w.rotten[damage.Object]) {
		w.unsafe("backup %d does not restore: %v", m.Number, err)
	}
}

// isNewest says whether a backup is listed, and as new as any that was reported.
func (w *world) isNewest(id string) bool {
	_, hasRecord := w.store.objects[completeFolder+"/"+id]
	_, hasManifest := w.store.objects[manifestFolder+"/"+id]
	return hasRecord && hasManifest && w.numbers[id] >= w.newest
}

func (w *world) storm(steps int) {
	roles := []func(*Repository){w.backUp, w.backUp, w.prune, w.prune, w.verify}
	actors := make([]*actor, len(roles))
	for ; w.step < steps; w.step++ {
		if len(w.late) > 0 && w.chance(1) {
			apply := w.late[0]
			w.late = w.late[1:]
			apply()
		}
		i := w.rand.IntN(len(roles))
		if actors[i] == nil {
			actors[i] = w.start(roles[i])
		}
		for a := actors[i]; a.wakes <= w.step && w.chance(90); {
			if _, runs := a.next(); !runs || w.rand.IntN(300) == 0 {
				a.stop()
				actors[i] = nil
				break
			}
		}
	}
	for _, a := range actors {
		if a != nil {
			a.stop()
		}
	}
	for _, apply := range w.late {
		apply()
	}
}

// calm shows that the repository recovers: after one verification, backup and pruning, it holds exactly one backup.
func (w *world) calm() {
	ctx, r := w.t.Context(), w.judge
	for _, b := range must(r.List(ctx)) {
		if b.manifest.Name == "" {
			_ = r.Delete(ctx, b.ID)
		}
	}
	must(r.Verify(ctx, 100, nil))
	for _, b := range must(r.List(ctx)) {
		if err := restoresAs(ctx, r, b, "data", w.snapshots[b.Volumes[0].Snapshot]); b.IsGood() && err != nil {
			w.unsafe("a verification has passed backup %d, but %v", b.Number, err)
		}
	}
	var last Backup
	for range 2 { // the second one is newer than all that are unfinished
		var err error
		last, err = r.Backup(ctx, Request{Summary: Summary{Series: "shop"}, Sources: []Source{w.volume.source("data")}})
		if err != nil {
			w.unsafe("no backup succeeds in a calm world: %v", err)
		}
	}
	must(r.Prune(ctx, Pruning{Keep: must(ParseKeep("1"))}))
	if err := restoresAs(ctx, r, last, "data", w.volume); err != nil {
		w.unsafe("the backup after a verification does not restore: %v", err)
	}
	if packs := w.store.names(packsFolder); len(packs) != last.Volumes[0].Packs {
		w.unsafe("pruning has left %d packs instead of %d", len(packs), last.Volumes[0].Packs)
	}
	if left := slices.Concat(w.store.names(marksFolder), w.store.names(damageFolder)); len(left) > 0 {
		w.unsafe("pruning has left %v", left)
	}
}

// TestSimulation shows K1 to K3, K5 and K6.
func TestSimulation(t *testing.T) {
	seen := map[string]int{"a backup": 0, "an overtaken backup": 0, "a deleted pack": 0, "damage": 0}
	for seed := range testkit.Seeds(1, 8) {
		w := &world{
			t: t, seed: seed, rand: rand.New(rand.NewPCG(seed, 0)), store: newMemory(), rots: seed%4 == 0,
			rotten: map[string]bool{}, volume: newDisk(1 << 40), snapshots: map[string]*disk{},
			needs: map[string]map[string]bool{}, numbers: map[string]int64{}, seen: map[string]int{},
		}
		w.judge = newRepository(t, w.store, 0,
			Options{Lanes: 1, PackSize: 8 << 10, Random: rand.NewChaCha8([32]byte{})})
		w.storm(6000)
		w.calm()
		for what := range seen {
			seen[what] += w.seen[what]
		}
	}
	t.Log(seen)
	for what, count := range seen {
		if count == 0 && testkit.SeedCount(8) >= 8 {
			t.Errorf("no world has had %s", what)
		}
	}
}
