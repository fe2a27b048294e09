package repo

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/backup/store"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
)

// DefaultMinAge is that of pruning, unless somebody knows better.
const DefaultMinAge = day

// A Pruning says what may go.
type Pruning struct {
	// Keep is zero if all backups stay.
	Keep Keep
	// Series are those to which Keep applies, beside those that they have replaced. Nil: all.
	Series []string
	// MinAge keeps all that is younger by the store's clock. So junk pushes nothing out (K7), and a backup that is
	// under way can end. Safety does not rest on it.
	MinAge time.Duration
	DryRun bool
}

// Pruned says what has gone.
type Pruned struct {
	Backups []Backup `json:"backups"`
	Kept    int      `json:"kept"`
	Packs   int      `json:"packs"`
	Bytes   int64    `json:"bytes"`
	// Locked counts the objects that must stay for now.
	Locked int `json:"locked"`
}

type pruner struct {
	*Repository
	Pruned
	// cutoff is the newest time at which something that goes may have been stored.
	cutoff time.Time
	// going has the backups that go, and unfinished those of them that are not complete.
	going      map[string]bool
	unfinished []string
	// unused are the sizes of the packs that no manifest names.
	unused map[packName]uint32
}

// Prune deletes the backups that have expired, and the packs that no manifest names.
func (r *Repository) Prune(ctx context.Context, q Pruning) (Pruned, error) {
	if err := r.writable(); err != nil {
		return Pruned{}, err
	}
	now, err := r.store.Now(ctx)
	if err != nil {
		return Pruned{}, err
	}
	p := &pruner{Repository: r, cutoff: now.Add(-max(q.MinAge, r.lock())), going: map[string]bool{}}
	if q.MinAge == 0 && r.lock() == 0 {
		p.cutoff = now.Add(time.Second) // a bucket tells its time in whole seconds
	}
	if err := p.plan(ctx, q); err != nil {
		return Pruned{}, err
	}
	if q.DryRun {
		for _, size := range p.unused {
			p.Packs, p.Bytes = p.Packs+1, p.Bytes+int64(size)
		}
		return p.Pruned, nil
	}
	steps := []func(context.Context) error{p.deleteBackups, p.deletePacks, p.deleteNotes, p.deleteLeftovers}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return p.Pruned, err
		}
	}
	return p.Pruned, nil
}

// plan deletes nothing. It fails unless it can read every manifest.
func (p *pruner) plan(ctx context.Context, q Pruning) error {
	all, err := p.List(ctx)
	if err != nil {
		return err
	}
	bySeries := map[string][]Backup{}
	for _, b := range all {
		if b.manifest.Name == "" {
			return cannotPrune(b.ID, errors.New("the manifest of a backup is missing"))
		}
		if bySeries[b.Series] == nil {
			bySeries[b.Series] = OfSeries(all, b.Series)
		}
	}
	for _, series := range slices.Sorted(maps.Keys(bySeries)) {
		heirs := heirsOf(bySeries[series], all)
		isNamed := func(b Backup) bool { return slices.Contains(q.Series, b.Series) }
		if q.Series != nil && !slices.Contains(q.Series, series) && !slices.ContainsFunc(heirs, isNamed) {
			continue
		}
		expired := q.Keep.expiredBefore(bySeries[series], heirs, p.cutoff)
		if err := p.checkSuccessor(ctx, bySeries[series], expired, q.DryRun); err != nil {
			return err
		}
		p.Backups = append(p.Backups, expired...)
	}
	for _, b := range p.Backups {
		p.going[b.ID] = true
	}
	p.Kept = len(all) - len(p.Backups)
	if err := p.findOldPacks(ctx); err != nil {
		return err
	}
	return p.eachManifest(ctx, func(o store.Object, m *Manifest) {
		id, series := idOf(o.Name), bySeries[m.Series]
		isComplete := slices.ContainsFunc(series, func(b Backup) bool { return b.ID == id })
		// Its maker may still complete it. So it goes only if it would not be the newest.
		if newest, found := NewestGood(series); found && !isComplete && newest.Number > m.Number && p.isOld(o) {
			p.going[id] = true
			p.unfinished = append(p.unfinished, id)
		}
		if !p.going[id] {
			p.spare(m)
		}
	})
}

func (p *pruner) isOld(o store.Object) bool { return !o.Stored.After(p.cutoff) }

// findOldPacks leaves out all packs of a run that has sent one lately.
func (p *pruner) findOldPacks(ctx context.Context) error {
	p.unused = map[packName]uint32{}
	active := map[[idSize]byte]bool{}
	err := p.listPacks(ctx, func(name packName, o store.Object) {
		p.unused[name] = uint32(o.Size)
		if !p.isOld(o) {
			active[name.run()] = true
		}
	})
	maps.DeleteFunc(p.unused, func(name packName, _ uint32) bool { return active[name.run()] })
	return err
}

// spare the packs of a manifest.
func (p *pruner) spare(m *Manifest) {
	for _, t := range m.tables {
		for _, pack := range t {
			delete(p.unused, pack.packName)
		}
	}
}

// eachManifest includes those of unfinished backups.
func (p *pruner) eachManifest(ctx context.Context, each func(store.Object, *Manifest)) error {
	all, err := p.list(ctx, manifestFolder)
	if err != nil {
		return err
	}
	for _, o := range all {
		switch m, err := p.readManifest(ctx, o); {
		case errors.Is(err, store.ErrNotFound): // another pruner has deleted it
		case isDamage(err):
			return cannotPrune(idOf(o.Name), err)
		case err != nil:
			return err
		default:
			each(o, m)
		}
	}
	return nil
}

func cannotPrune(id string, cause error) error {
	return failure.Conflict("no pack is deleted, because nobody knows what backup %s needs: %v", id, cause).
		Then("bring its manifest back from a copy, or give it up with holdfast backup delete")
}

// delete reports false if the object is locked.
func (p *pruner) delete(ctx context.Context, name string) (deleted bool, _ error) {
	err := p.store.Delete(ctx, name)
	if errors.Is(err, store.ErrLocked) {
		p.Locked++
		return false, nil
	}
	return err == nil, err
}

func (p *pruner) deleteBackups(ctx context.Context) error {
	expired := p.Backups
	p.Backups = nil
	for _, b := range expired {
		switch err := p.deleteBackup(ctx, b.ID); {
		case errors.Is(err, store.ErrLocked):
			p.Locked, p.Kept = p.Locked+1, p.Kept+1
		case err != nil:
			return err
		default:
			p.Backups = append(p.Backups, b)
		}
	}
	for _, id := range p.unfinished {
		if err := p.deleteBackup(ctx, id); err != nil && !errors.Is(err, store.ErrLocked) {
			return err
		}
	}
	return nil
}

// deleteBackup removes the record first, so that no list shows a backup without its manifest.
func (r *Repository) deleteBackup(ctx context.Context, id string) error {
	if err := r.store.Delete(ctx, completeFolder+"/"+id); err != nil {
		return err
	}
	return r.store.Delete(ctx, manifestFolder+"/"+id)
}

// deletePacks marks them, reads all manifests again, and only then deletes. That order is K5.
func (p *pruner) deletePacks(ctx context.Context) error {
	if len(p.unused) == 0 {
		return nil
	}
	marked := slices.SortedFunc(maps.Keys(p.unused), packName.compare)
	mark, err := p.putNote(ctx, marksFolder, note{Packs: marked})
	if err != nil {
		return fmt.Errorf("no pack is deleted without a mark: %w", err)
	}
	if err := p.eachManifest(ctx, func(_ store.Object, m *Manifest) { p.spare(m) }); err != nil {
		return err
	}
	for _, name := range marked {
		size, isUnused := p.unused[name]
		if !isUnused {
			continue
		}
		deleted, err := p.delete(ctx, name.String())
		if err != nil {
			return err // the mark stays, since the request may still take effect
		}
		if deleted {
			p.Packs, p.Bytes = p.Packs+1, p.Bytes+int64(size)
		}
	}
	_, err = p.delete(ctx, mark)
	return err
}

// deleteNotes removes the marks of other pruners and the records of damage, once all that they name is gone.
func (p *pruner) deleteNotes(ctx context.Context) error {
	marks, err := p.readNotes(ctx, marksFolder)
	if err != nil {
		return err
	}
	damage, err := p.readNotes(ctx, damageFolder)
	notes := slices.Concat(marks, damage)
	if err != nil || len(notes) == 0 {
		return err
	}
	gone := packSet{}
	for _, n := range notes {
		for _, name := range n.Packs {
			gone[name] = true
		}
	}
	if err := p.listPacks(ctx, func(name packName, _ store.Object) { delete(gone, name) }); err != nil {
		return err
	}
	backups := map[string]bool{}
	err = p.eachManifest(ctx, func(o store.Object, m *Manifest) {
		backups[idOf(o.Name)] = true
		for name, found := m.firstOf(gone); found; name, found = m.firstOf(gone) {
			delete(gone, name)
		}
	})
	remains := func(name packName) bool { return !gone[name] }
	for _, n := range notes {
		matters := n.unreadable != nil || slices.ContainsFunc(n.Packs, remains) ||
			slices.ContainsFunc(n.Backups, func(id string) bool { return backups[id] })
		if err == nil && !matters {
			_, err = p.delete(ctx, n.object.Name)
		}
	}
	return err
}

// deleteLeftovers removes the files of writers that have died, and all turns of verification but the last.
func (p *pruner) deleteLeftovers(ctx context.Context) error {
	turns, err := p.turns(ctx)
	if err != nil {
		return err
	}
	old := turns[:max(0, len(turns)-1)]
	err = p.store.List(ctx, store.Unfinished, func(o store.Object) {
		if store.IsUnfinished(o.Name) { // the directory may have had a folder of that name before
			old = append(old, o)
		}
	})
	for _, o := range old {
		if err == nil && p.isOld(o) {
			_, err = p.delete(ctx, o.Name)
		}
	}
	return err
}

// Delete one backup by its whole identity, even the last one, or one that is unfinished. Pruning frees its packs.
func (r *Repository) Delete(ctx context.Context, id string) error {
	if err := r.writable(); err != nil {
		return err
	}
	manifests, err := r.manifestsByID(ctx)
	if err != nil {
		return err
	}
	records, err := r.list(ctx, completeFolder)
	if err != nil {
		return err
	}
	hasRecord := slices.ContainsFunc(records, func(o store.Object) bool { return idOf(o.Name) == id })
	if manifests[id].Name == "" && !hasRecord {
		return failure.NotThere("backup", id, nil)
	}
	if err := r.deleteBackup(ctx, id); err != nil {
		return fmt.Errorf("backup %s can't be deleted: %w", id, err)
	}
	return nil
}
