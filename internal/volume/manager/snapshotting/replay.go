package snapshotting

import (
	"context"
	"encoding/hex"
	"errors"
	"path/filepath"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A frozen XFS leaves its log to be replayed, and the kernel refuses to mount that from a read-only device. So a
// read-only snapshot of it begins writable, and becomes read-only when the kernel has replayed the log.

// deferReadOnly makes the new snapshots of some sources writable, and notes them for replayLogs.
func (g *Group) deferReadOnly(next *recordpb.Group, sources []string) {
	if len(sources) == 0 {
		return
	}
	moments := layout.NewMoments(g.Config(), next)
	for _, s := range layout.Snapshots(next) {
		source := layout.SourceOf(next, s).GetName()
		if s.ReadOnly && slices.Contains(moments, s.Snapshot.Moment) && slices.Contains(sources, source) {
			s.ReadOnly = false
			g.replaying = append(g.replaying, s.Id)
		}
	}
}

// replayLogs of the snapshots that wait for it and can be used, and make them read-only. The caller has
// g.busy.
func (g *Group) replayLogs(ctx context.Context, why records.Cause) error {
	m, c := g.m, g.Config()
	deleted := func(id []byte) bool { return layout.ByID(c, id) == nil }
	g.replaying = slices.DeleteFunc(g.replaying, deleted)
	var due []*recordpb.Volume
	for _, v := range c.Volumes {
		if records.ContainsID(g.replaying, v.Id) && records.CheckUsable(c, v) == nil {
			due = append(due, v)
		}
	}
	if len(due) == 0 {
		return nil
	}
	ctx = context.WithoutCancel(ctx)
	fiber.Each(m.Scheduler, due, calls.AtOnce, func(v *recordpb.Volume) {
		if err := g.replayLog(ctx, v); err != nil {
			m.Announce("snapshot.unfrozen", "snapshot %s/%s mounts only with -o norecovery: %v", c.Name, v.Name, err)
		}
	})
	defer func() {
		g.replaying = slices.DeleteFunc(g.replaying, func(id []byte) bool {
			return slices.ContainsFunc(due, func(v *recordpb.Volume) bool { return string(v.Id) == string(id) })
		})
	}()
	readOnly := records.EditEach(due, func(_ *recordpb.Group, v *recordpb.Volume) error {
		v.ReadOnly = true
		return g.Users.Evict(ctx, v.Id, true) // users who have come meanwhile were told that they may write
	})
	own := calls.WithRequest(ctx, calls.Request{Until: m.Now() + calls.IodTimeout})
	err := calls.RetryTransient(own, m.Scheduler, func() error {
		return g.Edit(ctx, records.By(why.Actor, records.Progress), false, readOnly)
	})
	if err != nil {
		return refused("snapshots %s are taken, but still writable: %v", records.ShortList(records.VolumeNames(due)),
			calls.ForCaller(err))
	}
	return nil
}

// replayLog on a device that nobody else knows. If vold dies meanwhile, the next one removes it.
func (g *Group) replayLog(ctx context.Context, v *recordpb.Volume) error {
	m := g.m
	device := &iodpb.BlockDevice{Link: filepath.Join(m.RunDir, "replay", hex.EncodeToString(v.Id)), Snapshot: true}
	if _, err := m.Iod.ExportDevice(ctx, v.Id, device, false); err != nil {
		return err
	}
	limited, cancel := m.WithTimeout(ctx, calls.IodTimeout)
	defer cancel()
	err := m.FileSystems.Replay(limited, device.Link)
	return errors.Join(err, g.Users.Withdraw(ctx, v, device.Link, err != nil))
}
