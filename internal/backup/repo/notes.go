package repo

import (
	"context"
	"errors"

	"github.com/holdfast-ha/holdfast/internal/backup/store"
)

// A note is a mark of pruning, or a record of damage. No new backup may rely on what it names.
type note struct {
	Packs []packName `json:"packs,omitempty"`
	// Backups are those whose manifest is damaged.
	Backups []string `json:"backups,omitempty"`

	object store.Object
	// unreadable is why nobody knows what it names.
	unreadable error
}

func (r *Repository) putNote(ctx context.Context, folder string, n note) (string, error) {
	written, err := r.putSealed(ctx, r.freshNames(folder), asJSON(n))
	return written.Name, err
}

// readNotes leaves out those that have gone meanwhile.
func (r *Repository) readNotes(ctx context.Context, folder string) (all []note, _ error) {
	objects, err := r.list(ctx, folder)
	if err != nil {
		return nil, err
	}
	for _, o := range objects {
		n := note{object: o}
		switch err := r.readJSON(ctx, o, &n); {
		case errors.Is(err, store.ErrNotFound):
			continue
		case isDamage(err):
			n.unreadable = err
		case err != nil:
			return nil, err
		}
		all = append(all, n)
	}
	return all, nil
}

// noted has what the notes of a folder name.
type noted struct {
	packs   packSet
	backups map[string]bool
	// unreadable is the error of a note that is damaged itself.
	unreadable error
}

func (r *Repository) readNoted(ctx context.Context, folder string) (noted, error) {
	all := noted{packs: packSet{}, backups: map[string]bool{}}
	notes, err := r.readNotes(ctx, folder)
	for _, n := range notes {
		for _, name := range n.Packs {
			all.packs[name] = true
		}
		for _, id := range n.Backups {
			all.backups[id] = true
		}
		if n.unreadable != nil {
			all.unreadable = n.unreadable
		}
	}
	return all, err
}
