package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
)

// leastDigits of an identity name a backup.
const leastDigits = 6

// Chosen is a backup that is about to be read.
type Chosen struct {
	repo.Backup
	Manifest   *repo.Manifest
	repository *repo.Repository
	// Plain: somebody accepts that the copies of encrypted volumes are not encrypted.
	Plain bool
	// Unlock has the ways to unlock those copies. Empty: those of the originals.
	Unlock []string
}

// Choose takes a backup's identity, or the name of a series for its newest good one. Empty: the only name.
func Choose(ctx context.Context, a admin.Session, r *repo.Repository, which string) (Chosen, error) {
	all, err := r.List(ctx)
	if err != nil {
		return Chosen{}, err
	}
	b, err := pick(all, which)
	if err != nil {
		return Chosen{}, err
	}
	if !b.IsGood() {
		fmt.Fprintf(a.Err, "warning: backup %s is damaged: %s\n", b.ShortID(), b.Damage)
	}
	for _, newer := range repo.OfSeries(all, b.Series) {
		if !newer.IsGood() && newer.Number > b.Number {
			fmt.Fprintf(a.Err, "warning: the newer backup %s is damaged: %s\n", newer.ShortID(), newer.Damage)
		}
	}
	m, err := r.Manifest(ctx, b)
	return Chosen{Backup: b, Manifest: m, repository: r}, err
}

func namesOf(all []repo.Backup) (names []string) {
	for _, b := range all {
		names = append(names, b.Name)
	}
	return slices.Compact(names)
}

// ByID returns the backup whose identity begins so.
func ByID(all []repo.Backup, digits string) (repo.Backup, error) {
	found := slices.DeleteFunc(slices.Clone(all), func(b repo.Backup) bool {
		return len(digits) < leastDigits || !strings.HasPrefix(b.ID, strings.ToLower(digits))
	})
	switch len(found) {
	case 0:
		return repo.Backup{}, failure.NotThere("backup", digits, nil).Then("holdfast backup list shows all")
	case 1:
		return found[0], nil
	}
	return repo.Backup{}, failure.Usage("several backups begin with %s", digits).
		Then("holdfast backup list -o json shows all digits")
}

func pick(all []repo.Backup, which string) (repo.Backup, error) {
	names := namesOf(all)
	switch {
	case len(all) == 0:
		return repo.Backup{}, &failure.Error{Code: errcode.NotFound, Message: "the repository has no complete backup"}
	case which == "" && len(names) > 1:
		return repo.Backup{}, failure.Usage("the repository has backups of %s: name one", human.ShortList(names, 8))
	case which == "":
		which = names[0]
	case !slices.ContainsFunc(all, func(b repo.Backup) bool { return b.Holds(which) }):
		return ByID(all, which)
	}
	var newest repo.Backup
	holding := slices.DeleteFunc(slices.Clone(all), func(b repo.Backup) bool { return !b.Holds(which) })
	isSameSeries := func(a, b repo.Backup) bool { return a.Series == b.Series }
	// A restored copy, a second site and each set of volumes have their own series.
	for _, one := range slices.CompactFunc(slices.Clone(holding), isSameSeries) {
		if b, found := repo.NewestGood(repo.OfSeries(holding, one.Series)); found && !b.Taken.Before(newest.Taken) {
			newest = b
		}
	}
	if newest.ID == "" {
		return newest, failure.Conflict("all backups of %s are damaged", which).
			Then("name one by its identity; holdfast backup mount shows what is left of it")
	}
	return newest, nil
}

// SeriesNamed returns the identities of those with a name.
func SeriesNamed(all []repo.Backup, name string) (series []string) {
	for _, b := range all {
		if b.Name == name && !slices.Contains(series, b.Series) {
			series = append(series, b.Series)
		}
	}
	return series
}

// Image takes an empty name if the backup has only one volume.
func (c Chosen) Image(volume string) (*repo.Image, error) {
	var names []string
	for _, v := range c.Manifest.Volumes {
		names = append(names, v.Name)
	}
	switch {
	case len(names) == 0:
		return nil, failure.Usage("backup %s has only a configuration", c.ShortID()).
			Then("restore it with --configuration")
	case volume == "" && len(names) > 1:
		return nil, failure.Usage("backup %s has the volumes %s: name one with --volume", c.ShortID(),
			human.List(names))
	case volume == "":
		volume = names[0]
	}
	return c.repository.Image(c.Manifest, volume[strings.LastIndex(volume, "/")+1:])
}
