package volumes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// iodSocket is how vold reaches the data path of its machine. It implements [manager.Iod].
type iodSocket struct{ *vold }

// asker is vold's process, for its data path.
const asker = 1

// askIod for something; the end of its process answers, too.
func askIod[T any](ctx context.Context, v *vold, do func(d *iod, answer func(T, error))) (T, error) {
	return await(ctx, v, func(answer func(T, error)) {
		var none T
		d, fail := v.iod, func() { answer(none, errNoAnswer) }
		if d == nil {
			fail()
			return
		}
		d.calls = append(d.calls, &fail)
		d.in(func() {
			do(d, func(r T, err error) {
				d.calls = slices.DeleteFunc(d.calls, func(f *func()) bool { return f == &fail })
				answer(r, overSocket(err))
			})
		})
	})
}

var kinds = map[datapath.Kind]manager.Kind{
	datapath.Invalid: manager.Invalid, datapath.Missing: manager.NotFound, datapath.Impossible: manager.Refused,
	datapath.Busy: manager.Unavailable, datapath.Lost: manager.Lost,
}

// overSocket is an error of the data path as it arrives at the manager.
func overSocket(err error) error {
	if err == nil {
		return nil
	}
	e := &manager.Error{Kind: manager.Refused, Message: err.Error(), Tags: errtag.Of(err), Plex: datapath.Spoiler(err)}
	if r, ok := errors.AsType[*datapath.Refusal](err); ok {
		e.Kind = kinds[r.Kind]
	}
	return e
}

func (s iodSocket) Waiting(ctx context.Context) ([]*iodpb.Event, error) {
	return askIod(ctx, s.vold, func(d *iod, answer func([]*iodpb.Event, error)) { answer(d.path.Waiting(), nil) })
}

// Zero implements [manager.Iod]. Only relayouts ask for it here, for space that nobody reads.
func (iodSocket) Zero(context.Context, string) error { return nil }

func (s iodSocket) Call(ctx context.Context, q proto.Message) (proto.Message, error) {
	return askIod(ctx, s.vold, func(d *iod, answer func(proto.Message, error)) {
		if err := d.handle(q, answer); err != nil {
			answer(nil, err)
		}
	})
}

// handle a request. It fails at once, or answers.
func (d *iod) handle(q proto.Message, answer func(proto.Message, error)) error {
	done := func(err error) { answer(nil, err) }
	switch q := q.(type) {
	case *iodpb.StateRequest:
		answer(d.path.State(func(v *datapath.Volume) []*iodpb.ExportState { return slices.Clone(d.exports[v]) }), nil)
	case *iodpb.OpenDisksRequest:
		for _, disk := range q.Disks {
			d.placeDisk(disk, false)
		}
		d.path.OpenAll(q.Disks, func(all []*iodpb.DiskState) { answer(&iodpb.OpenDisksResponse{Disks: all}, nil) })
	case *iodpb.CloseDisksRequest:
		if q.Unshare {
			d.path.Unshare(q.Ids)
		}
		d.path.Close(q.Ids, done)
	case *iodpb.ShareRequest:
		d.nodes = q.Nodes
		for _, disk := range q.Disks {
			d.placeDisk(disk, true)
		}
		d.path.Share(q.Disks, done)
	case *iodpb.RevokeRequest:
		var ids []target.ID
		for _, id := range q.Disks {
			ids = append(ids, target.ID(id))
		}
		d.path.Revoke(ids, d.withdraw, func() { done(nil) })
	case *iodpb.AbandonRequest:
		if a, ok := d.path.Disks[target.ID(q.Disks[0])].(*away); ok {
			a.fail(fmt.Errorf("%w: %s", block.ErrGone, q.Why))
		}
		done(nil)
	case *iodpb.PrepareRequest:
		d.w.countShifts(q)
		d.placeVolumes(q)
		return d.path.Prepare(q, asker, done)
	case *iodpb.ResumeRequest:
		_, err := d.path.Resume(q)
		done(err)
	case *iodpb.RemoveRequest:
		return d.path.Remove(q.Volumes, func(*datapath.Volume) error { return nil }, d.withdraw, done)
	case *iodpb.ExportRequest:
		answer(&iodpb.ExportResponse{}, d.export(q))
	case *iodpb.UnexportRequest:
		v, err := d.path.Find(q.Volume)
		if err == nil {
			d.unexport(v, q.Name)
		}
		done(err)
	case *iodpb.HeatRequest:
		d.path.Heat(q, func(m *iodpb.HeatResponse, err error) { answer(m, err) })
	case *iodpb.HolesRequest:
		d.path.Holes(q, func(m *iodpb.HolesResponse, err error) { answer(m, err) })
	case *iodpb.ChangesRequest:
		d.path.Changes(q, func(m *iodpb.ChangesResponse, err error) { answer(m, err) })
	case *iodpb.MeasureRequest:
		d.path.Measure(q, func(m *iodpb.MeasureResponse, err error) { answer(m, err) })
	case *iodpb.TrackRequest:
		d.path.Track(q, func(m *iodpb.TrackResponse, err error) { answer(m, err) })
	case *iodpb.ScrubRequest:
		v, err := d.path.Find(q.Volume)
		if err == nil {
			v.PaceScrub(q.Rate)
			err = v.Scrub(q.Stop, q.From)
		}
		done(err)
	default:
		panic(fmt.Sprintf("iod is asked for %T", q))
	}
	return nil
}

// Addresses of exports that do something here.
const (
	lent   = "cluster"
	device = "/dev/holdfast/" + volumeName
)

// export a volume. A block device gets its users at once.
func (d *iod) export(q *iodpb.ExportRequest) error {
	v, err := d.path.Find(q.Volume)
	if err == nil {
		err = v.Served()
	}
	if err != nil {
		return err
	}
	address := cmp.Or(q.GetNbdSocket().GetPath(), q.GetBlockDevice().GetLink(), lent)
	if !slices.ContainsFunc(d.exports[v], func(e *iodpb.ExportState) bool { return e.Address == address }) {
		d.exports[v] = append(d.exports[v], &iodpb.ExportState{Name: address, Address: address})
	}
	switch {
	case address == lent:
		d.w.serves(q.GetLending().Epoch, d.host)
		return d.path.Lend(v, &serving{v.Volume, d}, q.GetLending(), func() bool { return d.w.m.Lease(d.i) })
	case address == device && d.follow == nil:
		d.follow = &follow{Device: v, d: d}
		d.follow.begin()
	}
	return nil
}

func (d *iod) unexport(v *datapath.Volume, name string) {
	d.exports[v] = slices.DeleteFunc(d.exports[v], func(e *iodpb.ExportState) bool { return e.Name == name })
	switch name {
	case lent:
		v.Recall()
	case device:
		d.follow.dead()
		d.follow = nil
	}
}

// withdraw implements [datapath.Withdraw].
func (d *iod) withdraw(v *datapath.Volume, done func(error)) {
	for len(d.exports[v]) > 0 {
		d.unexport(v, d.exports[v][0].Name)
	}
	done(nil)
}

// Discard implements [manager.Iod]. Simulated disks are not thin, and ignore it.
func (iodSocket) Discard(context.Context, string) error { return nil }
