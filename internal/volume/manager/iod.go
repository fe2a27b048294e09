package manager

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

const (
	// iodTimeout is how long one call of iod may take; a disk that hangs is iod's to give up.
	iodTimeout = 15 * time.Second
	// iodStartTimeout is how long a call waits for an iod that is just starting.
	iodStartTimeout = 3 * time.Second
	// holdLimit is how long I/O waits for a change to be decided, before it goes on as it was.
	holdLimit = 5 * time.Second
	// flushCheckEvery is how often the manager looks whether the flush of a device that goes waits for it.
	flushCheckEvery = 250 * time.Millisecond
	// atOnce volumes are started, or get copies back, so that hundreds keep within that.
	atOnce = 32
)

// dataPath is iod as the manager knows it.
type dataPath struct {
	m *Manager
	// up is true while iod answers.
	up bool
	// incarnation counts how often iod has begun to answer. Each time it may have forgotten everything.
	incarnation uint64
}

var errNoIod error = iodError{Unavailable.Errorf("it does not run")}

// IodUp reports that iod answers anew, and that its events will be reported from now on.
func (m *Manager) IodUp() { m.iod.up, m.iod.incarnation = true, m.iod.incarnation+1 }

// IodDown reports that iod has gone.
func (m *Manager) IodDown() { m.iod.up = false }

// IodEvent reports an event of iod.
func (m *Manager) IodEvent(e *iodpb.Event) {
	for _, g := range m.groups {
		if v := volumeByID(g.Config(), e.Volume); v != nil {
			g.handleEvent(g.Config().Name+"/"+v.Name, e)
		}
	}
}

// call iod within its time limit. An iod that is restarting is waited for.
func call[R any](ctx context.Context, d *dataPath, f func(context.Context) (R, error)) (none R, _ error) {
	if !d.m.Within(ctx, iodStartTimeout, func() bool { return d.up }) {
		return none, errNoIod
	}
	ctx, cancel := d.m.WithTimeout(ctx, iodTimeout)
	defer cancel()
	r, err := f(ctx)
	if err != nil {
		return none, iodError{err}
	}
	return r, nil
}

// Call implements [Service].
func (d *dataPath) Call(ctx context.Context, q proto.Message) (proto.Message, error) {
	return call(ctx, d, func(ctx context.Context) (proto.Message, error) { return d.m.Iod.Call(ctx, q) })
}

func (d *dataPath) waiting(ctx context.Context) ([]*iodpb.Event, error) {
	return call(ctx, d, d.m.Iod.Waiting)
}

func (d *dataPath) state(ctx context.Context) (*iodpb.StateResponse, error) {
	return ask[*iodpb.StateResponse](ctx, d, &iodpb.StateRequest{})
}

// open a disk, or the way to a volume.
func (d *dataPath) open(ctx context.Context, disk *iodpb.Disk) error {
	disk = d.m.withPaths(disk)
	r, err := ask[*iodpb.OpenDisksResponse](ctx, d, &iodpb.OpenDisksRequest{Disks: []*iodpb.Disk{disk}})
	if err == nil && r.Disks[0].Error != "" {
		return errors.New(r.Disks[0].Error)
	}
	return err
}

// prepare tables. decided has the records in force, or is nil for tables that are not a group's volumes.
func (d *dataPath) prepare(
	ctx context.Context, decided *recordpb.Group, tables []*tablepb.Table, moments ...uint64,
) error {
	if len(tables) == 0 {
		return nil
	}
	return tell(ctx, d, &iodpb.PrepareRequest{
		Tables: tables, HoldLimit: uint32(holdLimit / time.Millisecond), Moments: moments,
		MappedMirrors: mappedMirrors(decided, tables),
	})
}

func (d *dataPath) resume(ctx context.Context, tables []*tablepb.Table, abort bool) error {
	if len(tables) == 0 {
		return nil
	}
	// Volumes that are held must not wait for a caller that has gone.
	return tell(context.WithoutCancel(ctx), d, &iodpb.ResumeRequest{Volumes: volumesOf(tables), Abort: abort})
}

// load tables that need no decision.
func (d *dataPath) load(ctx context.Context, decided *recordpb.Group, tables ...*tablepb.Table) error {
	if err := d.prepare(ctx, decided, tables); err != nil {
		return err
	}
	return d.resume(ctx, tables, false)
}

func (d *dataPath) remove(ctx context.Context, volumes [][]byte, force bool) error {
	if len(volumes) == 0 {
		return nil
	}
	return d.takeAway(ctx, &iodpb.RemoveRequest{Volumes: volumes, Force: force}, force, volumes...)
}

// takeAway devices of volumes. Unless forced, a device is flushed first. If a copy fails then, the flush waits for a
// decision, and that for the lock which the caller has. So the call is given up, as after its time limit, and repeated.
func (d *dataPath) takeAway(ctx context.Context, q proto.Message, force bool, volumes ...[]byte) error {
	if force {
		return tell(ctx, d, q)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	holdsWrites := func(e *iodpb.Event) bool {
		return (e.GetPlexFailed() != nil || e.GetMapFailed() != nil) &&
			slices.ContainsFunc(volumes, func(id []byte) bool { return bytes.Equal(id, e.Volume) })
	}
	d.m.Go(func() {
		for d.m.Sleep(ctx, flushCheckEvery) {
			if events, _ := d.waiting(ctx); slices.ContainsFunc(events, holdsWrites) {
				cancel()
			}
		}
	})
	return tell(ctx, d, q)
}

// closeDisks that are given back.
func (d *dataPath) closeDisks(ctx context.Context, disks [][]byte) error {
	if len(disks) == 0 {
		return nil
	}
	return tell(ctx, d, &iodpb.CloseDisksRequest{Ids: disks})
}

// revoke disks that another host has taken, or may take.
func (d *dataPath) revoke(ctx context.Context, disks [][]byte) error {
	if len(disks) == 0 {
		return nil
	}
	return tell(ctx, d, &iodpb.RevokeRequest{Disks: disks})
}

func (d *dataPath) export(ctx context.Context, q *iodpb.ExportRequest) (*iodpb.ExportState, error) {
	r, err := ask[*iodpb.ExportResponse](ctx, d, q)
	return r.GetExport(), err
}

func (d *dataPath) exportSocket(ctx context.Context, volume []byte, path string, readOnly bool) error {
	how := &iodpb.ExportRequest_NbdSocket{NbdSocket: &iodpb.NBDSocket{Path: path}}
	return tell(ctx, d, &iodpb.ExportRequest{Volume: volume, ReadOnly: readOnly, How: how})
}

func (d *dataPath) exportDevice(
	ctx context.Context, volume []byte, device *iodpb.BlockDevice, ro bool,
) (*iodpb.ExportState, error) {
	how := &iodpb.ExportRequest_BlockDevice{BlockDevice: device}
	return d.export(ctx, &iodpb.ExportRequest{Volume: volume, ReadOnly: ro, How: how})
}

// unexport ends an export that exportAt has found. It does nothing if e is nil.
func (d *dataPath) unexport(ctx context.Context, volume []byte, e *iodpb.ExportState, force bool) error {
	if e == nil {
		return nil
	}
	return d.takeAway(ctx, &iodpb.UnexportRequest{Volume: volume, Name: e.Name, Force: force}, force, volume)
}

func volumeState(s *iodpb.StateResponse, id []byte) *iodpb.VolumeState {
	i := slices.IndexFunc(s.GetVolumes(), func(v *iodpb.VolumeState) bool {
		return bytes.Equal(v.GetTable().GetVolume(), id)
	})
	if i < 0 {
		return nil
	}
	return s.Volumes[i]
}

// exportAt returns the export of a volume at an address, or nil.
func exportAt(s *iodpb.StateResponse, volume []byte, address string) *iodpb.ExportState {
	for _, e := range volumeState(s, volume).GetExports() {
		if e.Address == address {
			return e
		}
	}
	return nil
}

func mirrorState(v *iodpb.VolumeState, id []byte) *iodpb.MirrorState {
	i := slices.IndexFunc(v.GetMirrors(), func(m *iodpb.MirrorState) bool { return bytes.Equal(m.Id, id) })
	if i < 0 {
		return nil
	}
	return v.Mirrors[i]
}

// lostBlocks counts those of a volume that no plex has right.
func lostBlocks(v *recordpb.Volume, state *iodpb.StateResponse) (n int64) {
	for _, part := range layout.Parts(v) {
		n += mirrorState(volumeState(state, v.Id), part.Id).GetLost()
	}
	return n
}

// Roles of a site in a replica, as iod reports them.
const (
	rolePrimary   = replicapb.Role_ROLE_PRIMARY
	roleSecondary = replicapb.Role_ROLE_SECONDARY
)

// roleAt is this site's role in the replica of a volume; 0: it is not known.
func (g *group) roleAt(v *recordpb.Volume, state *iodpb.StateResponse) replicapb.Role {
	return volumeState(state, v.Binding.GetLog()).GetReplica().GetRole()
}
