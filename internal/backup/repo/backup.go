package repo

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/holdfast-ha/holdfast/internal/backup/store"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// holesFrom is the number of changed bytes from which it pays to ask for the holes of a whole volume.
const holesFrom = 1 << 30

// A Source is a volume that does not change while it is read.
type Source struct {
	Volume
	// Data is read by several goroutines.
	Data io.ReaderAt
	// Holes may be nil, or leave some out.
	Holes func() (block.Spans, error)
	// Since returns what has changed since exactly that snapshot, or nil if it is in any doubt (K2). It may be nil.
	Since func(snapshot string) Diff
}

// A Request asks for a backup.
type Request struct {
	// Summary needs Series, Name and Taken, and may have Service and Follows.
	Summary
	Sources   []Source
	Documents map[string][]byte
	// Confirm is called after the last read. It fails if a source may have changed meanwhile. It may be nil.
	Confirm func() error
	// Progress may be nil.
	Progress *Progress
}

// Progress counts bytes. Another goroutine may read it.
type Progress struct {
	// Total is how much will be read, as far as that is known yet.
	Total, Read, Sent atomic.Int64
}

// A run is one attempt at a backup.
type run struct {
	repo *Repository
	id   [idSize]byte
	// packs counts those that it has begun.
	packs    atomic.Uint32
	progress *Progress
	// lockEnd is that of its new packs.
	lockEnd time.Time
	// parent is the backup whose packs it reuses; nil: it has none. unfit are the packs that it must not reuse.
	parent *Manifest
	unfit  packSet
}

// Backup makes one, and returns when it is complete.
func (r *Repository) Backup(ctx context.Context, q Request) (Backup, error) {
	if err := errors.Join(r.writable(), q.check()); err != nil {
		return Backup{}, err
	}
	u := &run{repo: r, id: r.randomID(), progress: q.Progress}
	if u.progress == nil {
		u.progress = &Progress{}
	}
	all, err := r.List(ctx)
	if err != nil {
		return Backup{}, err
	}
	series := OfSeries(all, q.Series)
	if err := u.chooseParent(ctx, series); err != nil {
		return Backup{}, err
	}
	if u.lockEnd, err = r.lockEnd(ctx, r.packLock()); err != nil {
		return Backup{}, err
	}
	m := &Manifest{Summary: q.Summary, Documents: q.Documents}
	m.Number = 1
	if len(series) > 0 {
		m.Number += series[len(series)-1].Number
	}
	for i := range q.Sources {
		if err := u.addVolume(ctx, m, &q.Sources[i]); err != nil {
			return Backup{}, err
		}
	}
	if q.Confirm != nil {
		if err := q.Confirm(); err != nil {
			return Backup{}, err
		}
	}
	m.Read, m.Sent = u.progress.Read.Load(), u.progress.Sent.Load()
	if err := u.extendLocks(ctx, m); err != nil {
		return Backup{}, err
	}
	return u.finish(ctx, m)
}

func (q Request) check() error {
	for i, s := range q.Sources {
		if s.Size > MostBytes {
			return failure.Usage("%s is larger than 1 PiB, the most that a backup holds", s.Name)
		}
		if slices.ContainsFunc(q.Sources[:i], func(other Source) bool { return other.Name == s.Name }) {
			return failure.Usage("%s is named twice", s.Name)
		}
	}
	return nil
}

// chooseParent takes the newest backup, if its manifest can be trusted. Of a damaged one, the sound packs are reused.
func (u *run) chooseParent(ctx context.Context, series []Backup) error {
	r := u.repo
	damage, err := r.readNoted(ctx, damageFolder)
	if err != nil {
		return err
	}
	marks, err := r.readNoted(ctx, marksFolder)
	if err != nil {
		return err
	}
	if marks.unreadable != nil {
		return unreadableMark(marks.unreadable)
	}
	if len(series) == 0 || damage.unreadable != nil || damage.backups[series[len(series)-1].ID] {
		return nil
	}
	parent, err := r.Manifest(ctx, series[len(series)-1])
	if isDamage(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if u.unfit, err = r.absent(ctx, parent.tables...); err != nil {
		return err
	}
	maps.Copy(u.unfit, damage.packs)
	maps.Copy(u.unfit, marks.packs)
	u.parent = parent
	return nil
}

func unreadableMark(err error) error {
	return failure.WithNext(err, "make sure that nobody prunes the repository now, and remove that object")
}

// addVolume tries the cheapest way first: by the changes, by comparing all, and at last without the backup before.
func (u *run) addVolume(ctx context.Context, m *Manifest, s *Source) error {
	var before Volume
	var old table
	if u.parent != nil {
		if i := u.parent.volumeIndex(s.Name); i >= 0 && u.parent.Volumes[i].Size <= s.Size {
			before, old = u.parent.Volumes[i], u.parent.tables[i]
		}
	}
	var diff Diff
	if s.Since != nil && before.Snapshot != "" {
		diff = s.Since(before.Snapshot)
	}
	oldRoot, _ := parseRef(before.Root) // without a volume before, it is a hole
	root, packs, err := u.buildVolume(ctx, s, oldRoot, old, diff)
	if errors.Is(err, errDiff) {
		root, packs, err = u.buildVolume(ctx, s, oldRoot, old, nil)
	}
	if isDamage(err) {
		root, packs, err = u.buildVolume(ctx, s, ref{}, nil, nil)
	}
	if err != nil {
		return err
	}
	v := s.Volume
	v.Root, v.Packs = root.text(), len(packs)
	m.Volumes = append(m.Volumes, v)
	m.tables = append(m.tables, packs)
	return nil
}

func (u *run) buildVolume(
	ctx context.Context, s *Source, oldRoot ref, old table, diff Diff,
) (_ ref, _ table, err error) {
	b := &builder{run: u, source: s, old: old, changes: everything(s.Size)}
	changed := s.Size
	if diff != nil {
		b.changes = &changes{diff: diff}
		if changed, err = diff.total(); err != nil {
			return ref{}, nil, err
		}
	}
	if s.Holes != nil && (diff == nil || changed >= holesFrom) {
		if b.holes, err = s.Holes(); err != nil {
			return ref{}, nil, fmt.Errorf("%s does not tell its holes: %w", s.Name, err)
		}
	}
	changed = min(changed, s.Size-b.holes.Bytes())
	u.progress.Total.Store(u.progress.Read.Load() + changed)
	b.chooseLeaving(u.unfit, changed)
	return b.build(ctx, oldRoot)
}

// packLock is longer than the repository's lock, so that not each backup must extend it for all packs.
func (r *Repository) packLock() time.Duration { return r.lock() + r.lock()/2 }

// extendLocks makes all that the backup needs last as long as its manifest (K7).
func (u *run) extendLocks(ctx context.Context, m *Manifest) error {
	r := u.repo
	needed, err := r.lockEnd(ctx, r.lock())
	if err != nil || needed.IsZero() {
		return err
	}
	m.LockedUntil = u.lockEnd
	if u.parent != nil && u.parent.LockedUntil.Before(m.LockedUntil) {
		m.LockedUntil = u.parent.LockedUntil
	}
	if u.parent != nil && m.LockedUntil.After(needed) {
		return nil
	}
	newPacksLast := u.lockEnd.After(needed)
	if m.LockedUntil = u.lockEnd; !newPacksLast {
		m.LockedUntil = needed.Add(r.packLock() - r.lock())
	}
	lanes := make([]struct{}, r.options.Lanes)
	for _, t := range m.tables {
		err := spread(ctx, lanes, len(t), func(ctx context.Context, _ struct{}, i int) error {
			if newPacksLast && t[i].run() == u.id {
				return nil
			}
			return r.store.Lock(ctx, t[i].String(), m.LockedUntil)
		})
		if err != nil {
			return err
		}
	}
	return r.store.Lock(ctx, configName, m.LockedUntil)
}

// finish writes the manifest, and then checks what pruning has done meanwhile. The order of its steps is K5.
func (u *run) finish(ctx context.Context, m *Manifest) (Backup, error) {
	r := u.repo
	written, err := r.putSealed(ctx, r.freshNames(manifestFolder), m.encode)
	if err != nil {
		return Backup{}, err
	}
	if err := r.requireUnmarked(ctx, m); err != nil {
		return Backup{}, err
	}
	if err := r.requirePresent(ctx, m); err != nil {
		return Backup{}, err
	}
	id := idOf(written.Name)
	record := completeFolder + "/" + id
	content := asJSON(completion{m.Summary, written.Size})
	if _, err := r.putSealed(ctx, func() string { return record }, content); err != nil {
		return Backup{}, err
	}
	manifests, err := r.manifestsByID(ctx)
	if err != nil {
		return Backup{}, err
	}
	b := Backup{ID: id, Summary: m.Summary, manifest: manifests[id]}
	if b.manifest == (store.Object{}) {
		_ = r.store.Delete(ctx, record) // else lists call the backup damaged
		return Backup{}, overtaken("pruning has given the backup up, since a newer one is complete")
	}
	b.Stored = b.manifest.Stored
	return b, nil
}

func (r *Repository) requireUnmarked(ctx context.Context, m *Manifest) error {
	marks, err := r.readNoted(ctx, marksFolder)
	if err != nil {
		return err
	}
	if marks.unreadable != nil {
		return unreadableMark(marks.unreadable)
	}
	if name, found := m.firstOf(marks.packs); found {
		return overtaken("pruning has marked %s meanwhile", name)
	}
	return nil
}

func (r *Repository) requirePresent(ctx context.Context, m *Manifest) error {
	lacking, err := r.absent(ctx, m.tables...)
	if err != nil {
		return err
	}
	damage, err := r.readNoted(ctx, damageFolder)
	if err != nil {
		return err
	}
	maps.Copy(lacking, damage.packs)
	if name, found := m.firstOf(lacking); found {
		return overtaken("%s has been deleted or damaged meanwhile", name)
	}
	return nil
}

func overtaken(format string, args ...any) error {
	return failure.Conflict("the backup is not complete: "+format, args...).
		Then("repeat it; the earlier backups are not affected")
}
