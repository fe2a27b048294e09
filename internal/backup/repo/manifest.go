package repo

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/backup/store"
)

// mostPacks of a volume bounds the memory that a manifest can claim.
const mostPacks = 1 << 26

// A Summary describes a backup.
type Summary struct {
	// Series is the identity of what is backed up: one service or set of volumes at one cluster.
	Series string `json:"series"`
	// Follows is the series of the same service at its other site, if it has one.
	Follows string `json:"follows,omitempty"`
	// Name is that of the series, for people.
	Name string `json:"name"`
	// Number orders a series, whatever the clocks say. Two makers may choose the same.
	Number int64 `json:"number"`
	// Taken is the moment of the data, by the maker's clock.
	Taken time.Time `json:"taken"`
	// Service is the name of the one whose definition the manifest has.
	Service string   `json:"service,omitempty"`
	Volumes []Volume `json:"volumes"`
	// Read counts the bytes from the source, and Sent those of the new packs.
	Read int64 `json:"read"`
	Sent int64 `json:"sent"`
	// LockedUntil is when the first of its packs may lose its lock.
	LockedUntil time.Time `json:"lockedUntil,omitzero"`
}

// A Volume is one of a backup.
type Volume struct {
	Name string `json:"name"`
	Size int64  `json:"size"`
	// Snapshot is the identity of the content that was read.
	Snapshot string `json:"snapshot,omitempty"`
	// Encrypted: the volume was, so a restore must not make a plain one unasked.
	Encrypted bool `json:"encrypted,omitempty"`
	// Properties are what a restore gives the new volume.
	Properties map[string]string `json:"properties,omitempty"`
	// Root and Packs are set by the repository.
	Root  string `json:"root"`
	Packs int    `json:"packs"`
}

// A Manifest has all that a restore needs beside the packs (K1).
type Manifest struct {
	Summary
	// Documents are small files, such as the service's definition.
	Documents map[string][]byte `json:"documents,omitempty"`

	// tables has one for each volume.
	tables []table
}

func (m *Manifest) volumeIndex(name string) int {
	return slices.IndexFunc(m.Volumes, func(v Volume) bool { return v.Name == name })
}

// firstOf returns one of its packs that is in the set.
func (m *Manifest) firstOf(set packSet) (_ packName, found bool) {
	for _, t := range m.tables {
		for _, p := range t {
			if set[p.packName] {
				return p.packName, true
			}
		}
	}
	return packName{}, false
}

func (m *Manifest) encode(to io.Writer) error {
	w := bufio.NewWriter(to)
	if err := json.NewEncoder(w).Encode(m); err != nil {
		return err
	}
	for _, t := range m.tables {
		for _, p := range t {
			_, _ = w.Write(p.appendTo(w.AvailableBuffer())) // Flush reports it
		}
	}
	return w.Flush()
}

func (m *Manifest) decode(from io.Reader) error {
	r := bufio.NewReader(io.LimitReader(from, 16*mostSealed))
	line, err := r.ReadBytes('\n')
	if err != nil {
		return err
	}
	if err := json.Unmarshal(line, m); err != nil {
		return err
	}
	for _, v := range m.Volumes {
		if _, err := parseRef(v.Root); err != nil {
			return err
		}
		if v.Size < 0 || v.Size > MostBytes || v.Packs < 0 || v.Packs > mostPacks {
			return fmt.Errorf("volume %q has an invalid size or number of packs", v.Name)
		}
		t, err := decodeTable(r, v.Packs)
		if err != nil {
			return err
		}
		m.tables = append(m.tables, t)
	}
	if _, err := r.ReadByte(); err != io.EOF { // pruning would overlook packs that are named there
		return errors.Join(errors.New("it goes on behind its last table"), err)
	}
	return nil
}

func decodeTable(r io.Reader, packs int) (table, error) {
	t := make(table, 0, min(packs+packs/16, 1<<21)) // with room for an increment
	entry := make([]byte, packSize)
	for i := range packs {
		if _, err := io.ReadFull(r, entry); err != nil {
			return nil, err
		}
		t = append(t, decodePack(entry))
		if i > 0 && t[i-1].compare(t[i].packName) >= 0 {
			return nil, errors.New("its packs are not in order")
		}
	}
	return t, nil
}

func (r *Repository) readManifest(ctx context.Context, o store.Object) (*Manifest, error) {
	m := &Manifest{}
	if err := r.readSealed(ctx, o, m.decode); err != nil {
		return nil, err
	}
	return m, nil
}

// Manifest reads that of a backup.
func (r *Repository) Manifest(ctx context.Context, b Backup) (*Manifest, error) {
	if b.manifest.Name == "" {
		return nil, &DamageError{Object: manifestFolder + "/" + b.ID, Cause: store.ErrNotFound}
	}
	return r.readManifest(ctx, b.manifest)
}
