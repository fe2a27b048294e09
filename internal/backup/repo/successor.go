package repo

import (
	"context"
	"maps"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/failure"
)

// A backup counts as good while nothing is known against it, and a verification may not have reached it yet. So before
// backups of a series expire, pruning reads what one that stays does not share with them. If any of them could be
// restored, then so can that one: K5.

// checkSuccessor of the backups that expire. The series has the oldest first.
func (p *pruner) checkSuccessor(ctx context.Context, series, expired []Backup, dryRun bool) error {
	if len(expired) == 0 {
		return nil
	}
	successor := successorOf(series, expired)
	own, err := p.unsharedPacks(ctx, successor, expired)
	if err == nil {
		err = p.checkPacks(ctx, own)
	}
	if !isDamage(err) {
		return err
	}
	if !dryRun {
		_ = p.NoteDamage(ctx, err) // else the next verification does
	}
	return failure.Conflict("nothing is deleted, because backup %s would take the place of older ones: %v",
		successor.ShortID(), err).Then("run holdfast backup verify, and take a new backup")
}

// successorOf returns the first good backup after the last that expires, or else the newest good one.
func successorOf(series, expired []Backup) Backup {
	last := slices.IndexFunc(series, func(b Backup) bool { return b.ID == expired[len(expired)-1].ID })
	if i := slices.IndexFunc(series[last+1:], Backup.IsGood); i >= 0 {
		return series[last+1+i]
	}
	newest, _ := NewestGood(series) // nothing expires without one, and it stays
	return newest
}

// unsharedPacks returns those of a backup that some of the others lack.
func (p *pruner) unsharedPacks(ctx context.Context, b Backup, others []Backup) (table, error) {
	m, err := p.Manifest(ctx, b)
	if err != nil {
		return nil, err
	}
	shared := m.packSet()
	for _, other := range others {
		theirs, err := p.Manifest(ctx, other)
		if isDamage(err) {
			continue // it can't be restored, or another pruner has deleted it
		}
		if err != nil {
			return nil, err
		}
		has := theirs.packSet()
		maps.DeleteFunc(shared, func(name packName, _ bool) bool { return !has[name] })
	}
	var own table
	for _, t := range m.tables {
		for _, pack := range t {
			if !shared[pack.packName] {
				own = append(own, pack)
				shared[pack.packName] = true // another volume's table may have it, too
			}
		}
	}
	own.sort()
	return own, nil
}

func (m *Manifest) packSet() packSet {
	all := packSet{}
	for _, t := range m.tables {
		for _, pack := range t {
			all[pack.packName] = true
		}
	}
	return all
}

func (p *pruner) checkPacks(ctx context.Context, packs table) error {
	reader := p.newPackReader(packs)
	for _, pack := range packs {
		if err := reader.checkPack(ctx, pack.id); err != nil {
			return err
		}
	}
	return nil
}
