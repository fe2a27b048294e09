package manager

import (
	"bytes"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

const (
	// iodStartTimeout is how long a call waits for an iod that is just starting.
	iodStartTimeout = 3 * time.Second
	// flushCheckEvery is how often the manager looks whether the flush of a device that goes waits for it.
	flushCheckEvery = 250 * time.Millisecond
)

// dataPath is iod as the manager knows it.
type dataPath struct {
	m *Manager
	// up is true while iod answers.
	up bool
	// incarnation counts how often iod has begun to answer. Each time it may have forgotten everything.
	incarnation uint64
	// knowsHoleMaps is the last incarnation that has said so.
	knowsHoleMaps uint64
	// knowsEncryption is the same for that.
	knowsEncryption uint64
}

var errNoIod error = calls.IodError{Err: Unavailable.Errorf("it does not run")}

// IodUp reports that iod answers anew, and that its events will be reported from now on.
func (m *Manager) IodUp() { m.iod.up, m.iod.incarnation = true, m.iod.incarnation+1 }

// IodDown reports that iod has gone.
func (m *Manager) IodDown() { m.iod.up = false }

// IodEvent reports an event of iod.
func (m *Manager) IodEvent(e *iodpb.Event) {
	for _, g := range m.groups {
		if v := layout.ByID(g.Config(), e.Volume); v != nil {
			g.handleEvent(g.Config().Name+"/"+v.Name, e)
		}
	}
}

// call iod within its time limit. An iod that is restarting is waited for.
func call[R any](ctx context.Context, d *dataPath, f func(context.Context) (R, error)) (none R, _ error) {
	if !d.m.Within(ctx, iodStartTimeout, func() bool { return d.up }) {
		return none, errNoIod
	}
	ctx, cancel := d.m.WithTimeout(ctx, calls.IodTimeout)
	defer cancel()
	r, err := f(ctx)
	if err != nil {
		return none, calls.IodError{Err: err}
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

func (d *dataPath) State(ctx context.Context) (*iodpb.StateResponse, error) {
	return calls.Ask[*iodpb.StateResponse](ctx, d, &iodpb.StateRequest{})
}

// open a disk, or the way to a volume.
func (d *dataPath) open(ctx context.Context, disk *iodpb.Disk) error {
	disk = d.m.withPaths(disk)
	r, err := calls.Ask[*iodpb.OpenDisksResponse](ctx, d, &iodpb.OpenDisksRequest{Disks: []*iodpb.Disk{disk}})
	if err == nil && r.Disks[0].Error != "" {
		return errtag.In(r.Disks[0])
	}
	return err
}

// prepare tables. decided has the records in force.
func (d *dataPath) prepare(
	ctx context.Context, decided *recordpb.Group, tables []*tablepb.Table, moments ...uint64,
) error {
	if len(tables) == 0 {
		return nil
	}
	if slices.ContainsFunc(tables, func(t *tablepb.Table) bool { return len(t.HoleMaps) > 0 }) {
		if err := d.needHoleMaps(ctx); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(tables, func(t *tablepb.Table) bool { return len(t.KeyCheck) > 0 }) {
		if err := d.needEncryption(ctx); err != nil {
			return err
		}
	}
	return calls.Tell(ctx, d, &iodpb.PrepareRequest{
		Tables: tables, HoldLimit: uint32(calls.HoldLimit / time.Millisecond), Moments: moments,
		MappedMirrors: mappedMirrors(decided, tables), Group: decided.GetId(),
	})
}

// needHoleMaps refuses an iod of an older release. That would serve disks as if they had no hole maps.
func (d *dataPath) needHoleMaps(ctx context.Context) error {
	life := d.incarnation
	if d.up && d.knowsHoleMaps == life {
		return nil
	}
	state, err := d.State(ctx)
	if err != nil {
		return err
	}
	if !state.KnowsHoleMaps {
		return refused("iod is of an older release, which does not know level %d: run holdfast upgrade",
			layout.HoleMapLevel)
	}
	d.knowsHoleMaps = life
	return nil
}

// needEncryption refuses an iod of an older release. That would present ciphertext, and store plaintext.
func (d *dataPath) needEncryption(ctx context.Context) error {
	life := d.incarnation
	if d.up && d.knowsEncryption == life {
		return nil
	}
	state, err := d.State(ctx)
	if err != nil {
		return err
	}
	if !state.KnowsEncryption {
		return refused("iod is of an older release, which does not know encryption: run holdfast upgrade")
	}
	d.knowsEncryption = life
	return nil
}

func (d *dataPath) resume(ctx context.Context, tables []*tablepb.Table, abort bool) error {
	if len(tables) == 0 {
		return nil
	}
	// Volumes that are held must not wait for a caller that has gone.
	return calls.Tell(context.WithoutCancel(ctx), d, &iodpb.ResumeRequest{Volumes: volumesOf(tables), Abort: abort})
}

// load tables that need no decision.
func (d *dataPath) load(ctx context.Context, decided *recordpb.Group, tables ...*tablepb.Table) error {
	if err := d.prepare(ctx, decided, tables); err != nil {
		return err
	}
	return d.resume(ctx, tables, false)
}

// loadAside a table that belongs to a group, and is none of its volumes.
func (d *dataPath) loadAside(ctx context.Context, group *recordpb.Group, table *tablepb.Table) error {
	return d.load(ctx, &recordpb.Group{Id: group.Id}, table)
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
		return calls.Tell(ctx, d, q)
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
	return calls.Tell(ctx, d, q)
}

// closeDisks that are given back.
func (d *dataPath) closeDisks(ctx context.Context, disks [][]byte) error {
	if len(disks) == 0 {
		return nil
	}
	return calls.Tell(ctx, d, &iodpb.CloseDisksRequest{Ids: disks})
}

// revoke disks that another host has taken, or may take.
func (d *dataPath) revoke(ctx context.Context, disks [][]byte) error {
	if len(disks) == 0 {
		return nil
	}
	return calls.Tell(ctx, d, &iodpb.RevokeRequest{Disks: disks})
}

func (d *dataPath) export(ctx context.Context, q *iodpb.ExportRequest) (*iodpb.ExportState, error) {
	r, err := calls.Ask[*iodpb.ExportResponse](ctx, d, q)
	return r.GetExport(), err
}

func (d *dataPath) exportSocket(ctx context.Context, volume []byte, path string, readOnly bool) error {
	how := &iodpb.ExportRequest_NbdSocket{NbdSocket: &iodpb.NBDSocket{Path: path}}
	return calls.Tell(ctx, d, &iodpb.ExportRequest{Volume: volume, ReadOnly: readOnly, How: how})
}

func (d *dataPath) ExportDevice(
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

// exportAt returns the export of a volume at an address, or nil.
func exportAt(s *iodpb.StateResponse, volume []byte, address string) *iodpb.ExportState {
	for _, e := range s.Volume(volume).GetExports() {
		if e.Address == address {
			return e
		}
	}
	return nil
}
