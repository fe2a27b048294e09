package manager

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// lentAddress is the address of what iod serves to nodes of the cluster.
const lentAddress = "cluster"

// presentAtOnce volumes get their sockets and block devices: devices that are asked for together share a process, which
// mostly waits.
const presentAtOnce = 64

// present what iod serves: each volume on an NBD socket for root, those that are attached as block devices, and those
// that other machines reach on their listeners. The caller has g.change.
func (g *group) present(ctx context.Context) error {
	defer func() { g.unlocking = false }()
	state, err := g.m.iod.State(ctx)
	if err == nil {
		state, err = g.unlock(ctx, state)
	}
	if err != nil {
		return err
	}
	var faults []error
	unpresented := map[string]string{}
	fiber.Each(g.m.Scheduler, g.Config().Volumes, presentAtOnce, func(v *recordpb.Volume) {
		if state.Volume(v.Id) == nil || g.life.Err() != nil {
			return
		}
		if g.snapshots.AwaitsReplay(v) {
			return
		}
		if records.CheckUsable(g.Config(), v) != nil || records.ReplacesContent(v, state.Volume(v.Id).Table) {
			return // V15
		}
		if err := g.presentOne(ctx, v, state); err != nil {
			unpresented[string(v.Id)] = strings.ReplaceAll(err.Error(), "\n", "; ")
			faults = append(faults, fmt.Errorf("volume %s can't be presented: %v", v.Name, err))
		}
	})
	g.unpresented = unpresented
	_ = g.replicas.ProtectHere(ctx) // keepDevices repeats what fails
	return errors.Join(faults...)
}

func (g *group) presentOne(ctx context.Context, v *recordpb.Volume, state *iodpb.StateResponse) error {
	m := g.m
	has := func(address string) bool { return exportAt(state, v.Id, address) != nil }
	var faults []error
	if len(v.Users) > 0 || has(lentAddress) { // first, as they may be waiting
		faults = append(faults, g.lend(ctx, v))
	}
	if state.Volume(v.Id).Locked {
		return errors.Join(append(faults, fmt.Errorf("it is locked: %w", g.whyLocked(v)))...)
	}
	socket := m.socketOf("nbd", g.Config(), v)
	if !has(socket) {
		faults = append(faults, m.iod.exportSocket(ctx, v.Id, socket, false))
	}
	for _, e := range state.Volume(v.Id).Exports {
		if strings.HasPrefix(e.Address, m.RunDir) && e.Address != socket && e.Address != m.linkOf(g.Config(), v) {
			_ = m.iod.unexport(ctx, v.Id, e, false) // a socket by a former name stays while it has clients
		}
	}
	if link := m.linkOf(g.Config(), v); v.Attached && !has(link) {
		if g.alignedWith != m.iod.incarnation && (g.alignedWith != 0 || g.inherited) {
			g.noteOutage("the block device of volume %s/%s has ended with the data path", g.Config().Name, v.Name)
		}
		_, err := m.iod.ExportDevice(ctx, v.Id, m.deviceOf(g.Config(), v), v.ReadOnly || v.AttachedReadOnly)
		faults = append(faults, err)
	}
	for _, l := range v.Listeners {
		if !has(l.Address) {
			_, err := g.listen(ctx, v, l)
			faults = append(faults, err)
		}
	}
	return errors.Join(faults...)
}

// lacksDevice reports whether a volume's device is pending.
func (g *group) lacksDevice(state *iodpb.StateResponse) bool {
	return slices.ContainsFunc(g.Config().Volumes, func(v *recordpb.Volume) bool { return g.devicePending(v, state) })
}

// endsRestoreOfADevice reports whether a change lets an attached volume be used again. Whoever has waited for the
// restore mounts it at once.
func endsRestoreOfADevice(c *records.Draft) bool {
	return slices.ContainsFunc(c.Next.Volumes, func(v *recordpb.Volume) bool {
		return v.Attached && v.Binding != nil && !layout.Rewriting(v) && layout.Rewriting(layout.ByID(c.Old, v.Id))
	})
}

// devicePending reports whether iod serves a volume that should have a block device, and has none.
func (g *group) devicePending(v *recordpb.Volume, state *iodpb.StateResponse) bool {
	return v.Attached && state.Volume(v.Id) != nil && records.CheckUsable(g.Config(), v) == nil &&
		exportAt(state, v.Id, g.m.linkOf(g.Config(), v)) == nil
}

// socketOf a volume: by its names, or where these are too long for a socket's path by its identity.
func (m *Manager) socketOf(kind string, g *recordpb.Group, x *recordpb.Volume) string {
	const longest = 107 // sun_path
	path := filepath.Join(m.RunDir, kind, g.Name, x.Name)
	if len(path) > longest {
		path = filepath.Join(m.RunDir, kind, hex.EncodeToString(x.Id))
	}
	return path
}

func (m *Manager) linkOf(g *recordpb.Group, x *recordpb.Volume) string {
	return filepath.Join(m.DeviceDir, g.Name, x.Name)
}

func (m *Manager) deviceOf(g *recordpb.Group, x *recordpb.Volume) *iodpb.BlockDevice {
	return &iodpb.BlockDevice{Link: m.linkOf(g, x), Snapshot: x.Snapshot != nil}
}

// lend the volume to its users.
func (g *group) lend(ctx context.Context, v *recordpb.Volume) error {
	l := &iodpb.Lending{Epoch: g.Config().Epoch}
	for _, u := range v.Users {
		if u.ReadOnly {
			l.Readers = append(l.Readers, u.Node)
		} else {
			l.Writers = append(l.Writers, u.Node)
		}
	}
	return calls.Tell(ctx, g.m.iod, &iodpb.ExportRequest{Volume: v.Id, How: &iodpb.ExportRequest_Lending{Lending: l}})
}

func (g *group) listen(ctx context.Context, v *recordpb.Volume, l *recordpb.Listener) (*iodpb.ExportState, error) {
	how := &iodpb.ExportRequest_NbdListener{NbdListener: &iodpb.NBDListener{
		Address: l.Address, Certificate: l.Certificate, Key: l.Key, ClientCa: l.ClientCa,
	}}
	return g.m.iod.export(ctx, &iodpb.ExportRequest{Volume: v.Id, ReadOnly: v.ReadOnly || l.ReadOnly, How: how})
}

// Withdraw a way to a volume, if there is one at the address.
func (g *group) Withdraw(ctx context.Context, v *recordpb.Volume, address string, force bool) error {
	state, err := g.m.iod.State(ctx)
	if err != nil {
		return err
	}
	return g.m.iod.unexport(ctx, v.Id, exportAt(state, v.Id, address), force)
}

// OpenUses describes who has some volumes open.
func (g *group) OpenUses(ctx context.Context, volumes []*recordpb.Volume) (list []string) {
	if len(volumes) == 0 {
		return nil
	}
	state := observe(ctx, g.m, g).state
	var infos []*v1.VolumeInfo
	for _, v := range volumes {
		infos = append(infos, describe(g.Config(), v, state.Volume(v.Id)))
	}
	g.m.Machine.CountUsers(infos)
	for _, v := range infos {
		for _, u := range v.Users {
			list = append(list, fmt.Sprintf("%s is in use on node %s", v.Name, u.Node))
		}
		for _, e := range v.Exports {
			if e.Clients > 0 && e.Address != lentAddress {
				list = append(list, fmt.Sprintf("%s is in use at %s", v.Name, e.Address))
			}
		}
	}
	return list
}

// Evict ends all ways to a volume, and with them what the kernel has cached of it: V15. The caller has g.change.
func (g *group) Evict(ctx context.Context, id []byte, force bool) error {
	state, err := g.m.iod.State(ctx)
	if err != nil {
		return err
	}
	if records.ContainsID(state.Left, id) && state.Volume(id) == nil {
		if !force {
			return refused("a block device of the volume waits for its disks: --force ends it")
		}
		return g.m.iod.remove(ctx, [][]byte{id}, true)
	}
	for _, e := range state.Volume(id).GetExports() {
		if err := g.m.iod.unexport(ctx, id, e, force || e.Address == lentAddress); err != nil {
			return err
		}
	}
	return nil
}
