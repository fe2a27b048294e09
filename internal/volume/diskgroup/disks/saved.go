package disks

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// keepSaved is how many configurations of a group this host keeps in files.
const keepSaved = 20

// Save implements [session.Devices].
func (s *Devices) Save(c *recordpb.Group) (err error) {
	s.loop.Outside(func() { err = s.saveConfig(c) })
	return err
}

func (s *Devices) saveConfig(c *recordpb.Group) error {
	dir := filepath.Join(s.saved(), ondisk.IDOf(c.GetId()).String())
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	raw, err := protojson.MarshalOptions{Multiline: true}.Marshal(c)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, fmt.Sprintf("%010d-%010d.json", c.GetEpoch(), c.GetGeneration()))
	if err := atomicfile.Write(path, raw, 0o600); err != nil {
		return err
	}
	list, err := filepath.Glob(filepath.Join(dir, "*.json"))
	if err != nil {
		return err
	}
	slices.Sort(list)
	for _, old := range list[:max(0, len(list)-keepSaved)] {
		_ = os.Remove(old)
	}
	return nil
}

// Saved lists the files with configurations of a group that this host has kept, oldest first.
func (s *Devices) Saved(group ondisk.ID) []string {
	list, _ := filepath.Glob(filepath.Join(s.saved(), group.String(), "*.json")) // the pattern is a good one
	slices.Sort(list)
	return list
}

// Load a saved configuration.
func Load(path string) (*recordpb.Group, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	g := &recordpb.Group{}
	if err := protojson.Unmarshal(raw, g); err != nil {
		return nil, fmt.Errorf("%s is not a saved configuration: %w", path, err)
	}
	return g, nil
}
