package repo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/backup/store"
)

// A Backup is a complete one.
type Backup struct {
	ID string `json:"id"`
	Summary
	// Stored is by the store's clock.
	Stored time.Time `json:"stored"`
	// Damage says why it may not restore. Empty: nothing is known against it.
	Damage string `json:"damage,omitempty"`

	manifest store.Object
}

// A completion is the record of a backup.
type completion struct {
	Summary
	// ManifestSize lets a list find a manifest that was cut, without reading all. 0: an older release has written it.
	ManifestSize int64 `json:"manifestSize,omitempty"`
}

// IsGood says whether nothing is known against it.
func (b Backup) IsGood() bool { return b.Damage == "" }

// Holds says whether it has a service, or a volume that is named as GROUP/VOLUME: alone or among others.
func (b Backup) Holds(name string) bool {
	group, _, _ := strings.Cut(b.Name, "/")
	return b.Name == name || slices.ContainsFunc(b.Volumes, func(v Volume) bool { return group+"/"+v.Name == name })
}

// ShortID is enough for people.
func (b Backup) ShortID() string { return b.ID[:8] }

func inOrder(a, b Backup) int {
	return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Series, b.Series), cmp.Compare(a.Number, b.Number),
		a.Taken.Compare(b.Taken), strings.Compare(a.ID, b.ID))
}

// List the complete backups by name and series, the oldest of each series first.
func (r *Repository) List(ctx context.Context) ([]Backup, error) {
	records, err := r.list(ctx, completeFolder)
	if err != nil {
		return nil, err
	}
	manifests, err := r.manifestsByID(ctx)
	if err != nil {
		return nil, err
	}
	damage, err := r.readNoted(ctx, damageFolder)
	if err != nil {
		return nil, err
	}
	var all []Backup
	for _, record := range records {
		b := Backup{ID: idOf(record.Name), Stored: record.Stored, manifest: manifests[idOf(record.Name)]}
		// Pruning deletes the record first. So a manifest that was missing above is lost if the record is still there.
		switch err := r.describe(ctx, &b, record); {
		case errors.Is(err, store.ErrNotFound):
			continue
		case err != nil:
			return nil, err
		}
		if err := r.judge(ctx, &b, damage); err != nil {
			return nil, err
		}
		all = append(all, b)
	}
	slices.SortFunc(all, inOrder)
	return all, nil
}

func (r *Repository) manifestsByID(ctx context.Context) (map[string]store.Object, error) {
	all, err := r.list(ctx, manifestFolder)
	byID := map[string]store.Object{}
	for _, o := range all {
		byID[idOf(o.Name)] = o
	}
	return byID, err
}

// describe falls back on the manifest if the record is damaged: that the record exists is all that counts.
// It also reads a manifest for whose size the record does not vouch.
func (r *Repository) describe(ctx context.Context, b *Backup, record store.Object) error {
	var c completion
	err := r.readJSON(ctx, record, &c)
	b.Summary = c.Summary
	switch {
	case errors.Is(err, store.ErrNotFound), err != nil && !isDamage(err):
		return err
	case err == nil && c.ManifestSize > 0 && c.ManifestSize == b.manifest.Size:
		return nil
	}
	m, err := r.Manifest(ctx, *b)
	if isDamage(err) {
		b.Damage = err.Error()
		return nil
	}
	if err == nil {
		b.Summary = m.Summary
	}
	return err
}

// judge sets the damage that is known.
func (r *Repository) judge(ctx context.Context, b *Backup, damage noted) error {
	switch {
	case b.manifest.Name == "":
		b.Damage = "its manifest is missing"
	case damage.backups[b.ID]:
		b.Damage = "its manifest is not what was written"
	case damage.unreadable != nil:
		b.Damage = fmt.Sprintf("it needs a verification, since %v", damage.unreadable)
	case len(damage.packs) > 0:
		m, err := r.Manifest(ctx, *b)
		if isDamage(err) {
			b.Damage = err.Error()
			return nil
		}
		if err != nil {
			return err
		}
		if name, found := m.firstOf(damage.packs); found {
			b.Damage = name.String() + " is bad or missing"
		}
	}
	return nil
}

// OfSeries returns the backups of one, the oldest first.
func OfSeries(all []Backup, series string) []Backup {
	own := slices.DeleteFunc(slices.Clone(all), func(b Backup) bool { return b.Series != series })
	slices.SortFunc(own, func(a, b Backup) int {
		a.Name = b.Name // a series may have been renamed
		return inOrder(a, b)
	})
	return own
}

// NewestGood of the backups of one series.
func NewestGood(series []Backup) (_ Backup, found bool) {
	for _, b := range slices.Backward(series) {
		if b.IsGood() {
			return b, true
		}
	}
	return Backup{}, false
}
