package repo

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/holdfast-ha/holdfast/internal/backup/store"
)

// Verified is the result of a verification.
type Verified struct {
	// Packs counts those of all backups, and Read those that were read. The others only exist with the right size.
	Packs int   `json:"packs"`
	Read  int   `json:"read"`
	Bytes int64 `json:"bytes"`
	// Faults has a sentence for each object that is bad or missing.
	Faults []string `json:"faults"`
	// Damaged are the backups that need those.
	Damaged []Backup `json:"damaged"`
	// Unfinished counts the manifests without a record: their makers work or have died, or the records are lost.
	Unfinished int `json:"unfinished"`
	// Unrecorded says why the repository has not taken the result.
	Unrecorded string `json:"unrecorded,omitempty"`
}

// A turn says where the next verification goes on.
type turn struct {
	Last packName `json:"last"`
}

type verifier struct {
	*Repository
	Verified
	backups []Backup
	// packs are those of all backups.
	packs table
	// known is the damage that was recorded before.
	known []note

	mu sync.Mutex
	// bad has the cause for each pack, and badBackups for each manifest.
	bad        map[packName]error
	badBackups map[string]error
	// sound are the packs that were read, and are as they were written.
	sound packSet
}

// Verify checks that all packs exist, and reads a percentage of their bytes: next time the following ones (K6). It also
// reads those that were damaged, since somebody may have brought them back.
func (r *Repository) Verify(ctx context.Context, percent int, progress *Progress) (Verified, error) {
	if progress == nil {
		progress = &Progress{}
	}
	v := &verifier{Repository: r, bad: map[packName]error{}, badBackups: map[string]error{}, sound: packSet{}}
	if err := v.findPacks(ctx); err != nil {
		return Verified{}, err
	}
	chosen, last, err := v.choose(ctx, percent)
	if err != nil {
		return Verified{}, err
	}
	if err := v.readPacks(ctx, chosen, progress); err != nil {
		return Verified{}, err
	}
	found, err := v.blameBackups(ctx)
	if err != nil {
		return Verified{}, err
	}
	if err := v.record(ctx, found, last); err != nil {
		v.Unrecorded = err.Error()
	}
	return v.Verified, ctx.Err()
}

func (v *verifier) findPacks(ctx context.Context) (err error) {
	if v.backups, err = v.List(ctx); err != nil {
		return err
	}
	unfinished, err := v.manifestsByID(ctx)
	if err != nil {
		return err
	}
	for _, b := range v.backups {
		delete(unfinished, b.ID)
		m, err := v.Manifest(ctx, b)
		if isDamage(err) {
			v.badBackups[b.ID] = err
			continue
		}
		if err != nil {
			return err
		}
		known := v.packs
		for _, t := range m.tables {
			for _, p := range t {
				if _, has := known.index(p.id); !has {
					v.packs = append(v.packs, p)
				}
			}
		}
		v.packs.sort()
	}
	v.Packs, v.Unfinished = len(v.packs), len(unfinished)
	lacking, err := v.absent(ctx, v.packs)
	for name := range lacking {
		v.bad[name] = &DamageError{Object: name.String(), Cause: errors.New("it is missing, or has another size")}
	}
	return err
}

// turns returns the oldest first.
func (r *Repository) turns(ctx context.Context) ([]store.Object, error) {
	all, err := r.list(ctx, turnsFolder)
	slices.SortStableFunc(all, func(a, b store.Object) int { return a.Stored.Compare(b.Stored) })
	return all, err
}

// choose returns the packs to read, and the last one of this turn.
func (v *verifier) choose(ctx context.Context, percent int) (chosen packSet, last packName, _ error) {
	turns, err := v.turns(ctx)
	if err != nil {
		return nil, last, err
	}
	if v.known, err = v.readNotes(ctx, damageFolder); err != nil {
		return nil, last, err
	}
	if slices.ContainsFunc(v.known, func(n note) bool { return n.unreadable != nil }) {
		percent = 100 // nothing else can replace what that record has said
	}
	var before turn
	if len(turns) > 0 {
		if err := v.readJSON(ctx, turns[len(turns)-1], &before); err != nil && !isDamage(err) {
			return nil, last, err
		}
	}
	start, found := v.packs.index(before.Last.id)
	if found {
		start++
	}
	total := int64(0)
	for _, p := range v.packs {
		total += int64(p.size)
	}
	chosen = packSet{}
	for i, left := 0, total*int64(percent); i < len(v.packs) && left > 0; i++ {
		p := v.packs[(start+i)%len(v.packs)]
		chosen[p.packName], last = true, p.packName
		left -= 100 * int64(p.size)
	}
	for _, n := range v.known {
		for _, name := range n.Packs {
			chosen[name] = true
		}
	}
	return chosen, last, nil
}

func (v *verifier) readPacks(ctx context.Context, chosen packSet, progress *Progress) error {
	var due table
	for _, p := range v.packs {
		if chosen[p.packName] && v.bad[p.packName] == nil {
			due = append(due, p)
			v.Read, v.Bytes = v.Read+1, v.Bytes+int64(p.size)
		}
	}
	progress.Total.Add(v.Bytes)
	var lanes []*packReader
	for range v.options.Lanes {
		lanes = append(lanes, v.newPackReader(due))
	}
	return spread(ctx, lanes, len(due), func(ctx context.Context, l *packReader, i int) error {
		err := l.checkPack(ctx, due[i].id)
		progress.Read.Add(int64(due[i].size))
		v.mu.Lock()
		defer v.mu.Unlock()
		switch {
		case isDamage(err):
			v.bad[due[i].packName] = err
		case err != nil:
			return err
		default:
			v.sound[due[i].packName] = true
		}
		return nil
	})
}

// checkPack decrypts all of it. age authenticates each byte, and the identity shows that it is this pack.
func (r *packReader) checkPack(ctx context.Context, id packID) error {
	const piece = 4 << 20
	p, err := r.openPack(ctx, id)
	if err != nil {
		return err
	}
	for at := int64(0); at == 0 || at < p.plainSize; at += piece {
		content, err := r.read(p, at, int(min(piece, p.plainSize-at)))
		if err != nil {
			return err
		}
		if at == 0 && !bytes.HasPrefix(content, id[:]) {
			return r.blame(p.name, errors.New("it has the content of another pack"))
		}
	}
	return nil
}

// blameBackups returns the damage of the backups that still exist. Pruning may have deleted others, with their packs.
func (v *verifier) blameBackups(ctx context.Context) (found note, _ error) {
	if len(v.bad)+len(v.badBackups) == 0 {
		return found, nil
	}
	now, err := v.List(ctx)
	if err != nil {
		return found, err
	}
	needed := packSet{}
	for _, b := range now {
		m, err := v.Manifest(ctx, b)
		switch cause := v.badBackups[b.ID]; {
		case cause != nil:
			found.Backups = append(found.Backups, b.ID)
			v.Faults = append(v.Faults, cause.Error())
			b.Damage = cause.Error()
		case isDamage(err):
			continue // it has gone just now, or the next verification finds it
		case err != nil:
			return found, err
		default:
			b.Damage = v.addNeeded(m, needed)
		}
		if !b.IsGood() {
			v.Damaged = append(v.Damaged, b)
		}
	}
	found.Packs = needed.sorted()
	for _, name := range found.Packs {
		v.Faults = append(v.Faults, v.bad[name].Error())
	}
	return found, nil
}

// addNeeded adds the bad packs of a manifest to a set, and describes one.
func (v *verifier) addNeeded(m *Manifest, needed packSet) (damage string) {
	for _, t := range m.tables {
		for _, p := range t {
			if cause := v.bad[p.packName]; cause != nil {
				needed[p.packName], damage = true, cause.Error()
			}
		}
	}
	return damage
}

// record the new damage, and withdraw the records that have proved wrong.
func (v *verifier) record(ctx context.Context, found note, last packName) error {
	if !v.options.AsOf.IsZero() {
		return nil
	}
	var withdrawn []string
	recorded := packSet{}
	for _, n := range v.known {
		if v.isRefuted(n) {
			withdrawn = append(withdrawn, n.object.Name)
			continue
		}
		found.Backups = slices.DeleteFunc(found.Backups, func(id string) bool { return slices.Contains(n.Backups, id) })
		for _, name := range n.Packs {
			recorded[name] = true
		}
	}
	found.Packs = slices.DeleteFunc(found.Packs, func(name packName) bool { return recorded[name] })
	if len(found.Packs)+len(found.Backups) > 0 {
		if _, err := v.putNote(ctx, damageFolder, found); err != nil {
			return err
		}
	}
	if last != (packName{}) {
		if _, err := v.putSealed(ctx, v.freshNames(turnsFolder), asJSON(turn{last})); err != nil {
			return err
		}
	}
	for _, name := range withdrawn {
		if err := v.store.Delete(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// isRefuted says whether this verification has found all sound that a record names.
func (v *verifier) isRefuted(n note) bool {
	if n.unreadable != nil {
		return len(v.sound)+len(v.bad) == len(v.packs)
	}
	isSound := func(id string) bool {
		return v.badBackups[id] == nil && slices.ContainsFunc(v.backups, func(b Backup) bool { return b.ID == id })
	}
	return !slices.ContainsFunc(n.Packs, func(name packName) bool { return !v.sound[name] }) &&
		!slices.ContainsFunc(n.Backups, func(id string) bool { return !isSound(id) })
}

// NoteDamage records what a read of an image has found, so that the next backup sends it anew (K6). It ignores other
// errors.
func (r *Repository) NoteDamage(ctx context.Context, found error) error {
	damage, is := errors.AsType[*DamageError](found)
	if !is || !r.options.AsOf.IsZero() {
		return nil
	}
	name, isPack := parsePackName(damage.Object)
	if !isPack {
		return nil
	}
	_, err := r.putNote(ctx, damageFolder, note{Packs: []packName{name}})
	return err
}
