package pool

import (
	"context"
	"errors"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/disks"
)

// Activate shows the kernel all slices, and brings a list of shared paths up to date: a boot may have renamed disks.
// keep stores the new list. An error about one member does not hold up the others.
func (p Pool) Activate(ctx context.Context, shared []string, keep func([]string) error) error {
	if members, err := p.members(); len(members) == 0 {
		return err
	}
	return p.locked(ctx, func(members []member) (problems error) {
		var old, present []string
		for i, m := range members {
			s, err := m.open(ctx)
			if err == nil {
				err = s.tidy(ctx)
			}
			if err != nil {
				problems = errors.Join(problems, err)
				continue
			}
			for number := 1; number <= tableLength && s.path() != m.Path; number++ {
				old = append(old, partitionPath(m.Path, number))
			}
			present = append(present, prepared(ctx, s)...)
			members[i].Path = s.path()
		}
		next := slices.DeleteFunc(slices.Clone(shared), func(path string) bool { return slices.Contains(old, path) })
		next = append(next, present...)
		slices.Sort(next)
		if err := keep(slices.Compact(next)); err != nil { // first, while the old names are known
			return err
		}
		return errors.Join(problems, p.keep(members))
	})
}

// prepared are the slices that have the header of a disk.
func prepared(ctx context.Context, s store) (paths []string) {
	for _, slice := range s.slices() {
		if found, _, err := disks.Inspect(ctx, slice.Path); err == nil && found.Err == nil {
			paths = append(paths, slice.Path)
		}
	}
	return paths
}
