package manager

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// deviceWork is what the manager keeps for the block devices of this machine. Losing it loses nothing: V3.
type deviceWork struct {
	// preferring is held while the links to originals are made.
	preferring fiber.Lock
	// preferred describes, by group, the snapshots for which these links were last made.
	preferred map[string]string
}

// keepDevices of a group in step with its replicas and snapshots.
func (g *group) keepDevices() {
	news := func() [3]uint64 { return [3]uint64{g.replicas.WakeCount(), g.Config().Generation, g.alignedWith} }
	calls.Keep(g.life, g.m.Scheduler, calls.LookEvery, news, func() error {
		err := errors.Join(g.replicas.ProtectAll(g.life), g.m.preferOriginals(g.life, g.Config()))
		if g.life.Err() != nil {
			return nil
		}
		return g.m.warnOnce(err, "work on block devices waits", "group", g.Config().Name)
	})
}

// hasDevice says whether a volume is a block device of this machine.
func (m *Manager) hasDevice(state *iodpb.StateResponse, c *recordpb.Group, v *recordpb.Volume) bool {
	link := m.linkOf(c, v)
	return v.Attached && exportAt(state, v.Id, link) != nil ||
		len(v.Users) > 0 && exportAt(state, proxyID(v.Id), link) != nil
}

// preferOriginals has a file system's UUID lead to its volume while a snapshot has a device on this machine, too. It
// reads the volumes, so the caller must not have their group's change.
func (m *Manager) preferOriginals(ctx context.Context, c *recordpb.Group) error {
	if m.FileSystems == nil {
		return nil
	}
	work, snapshots := &m.devices, layout.Snapshots(c)
	attached := func(v *recordpb.Volume) bool { return v.Attached || len(v.Users) > 0 }
	if work.preferred[c.Name] == "" && !slices.ContainsFunc(snapshots, attached) {
		return nil
	}
	defer m.Lock(&work.preferring)()
	state, err := m.iod.State(ctx)
	if err != nil {
		return err
	}
	var originals []string
	situation := ""
	for _, s := range snapshots {
		original := s
		for original.Snapshot != nil && layout.SourceOf(c, original) != nil {
			original = layout.SourceOf(c, original)
		}
		if original != s && m.hasDevice(state, c, s) && m.hasDevice(state, c, original) {
			originals = append(originals, m.linkOf(c, original))
			situation += fmt.Sprintln(original.Name, s.Snapshot.Moment)
		}
	}
	if situation == work.preferred[c.Name] {
		return nil
	}
	work.preferred[c.Name] = situation // also if it fails: each try would leave a process that waits for the volume
	ctx, cancel := m.WithTimeout(ctx, calls.DefaultTimeout)
	defer cancel()
	slices.Sort(originals)
	return m.FileSystems.Prefer(ctx, filepath.Join(m.DeviceDir, c.Name), slices.Compact(originals))
}
