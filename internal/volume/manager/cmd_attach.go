package manager

import (
	"context"
	"path/filepath"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

func (s volumeService) Attach(ctx context.Context, q *v1.AttachVolumeRequest) (*v1.AttachVolumeResponse, error) {
	if q.Here {
		return s.attachHere(ctx, q)
	}
	g, found, err := s.find(q.Volume)
	if err == nil {
		err = s.needKey(g.Config(), found)
	}
	if err != nil {
		return nil, err
	}
	var e *iodpb.ExportState
	_, err = s.change(ctx, q.Volume, "attach", false,
		func(_ *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error) {
			if len(v.Users) > 0 {
				return nil, refused("node %s has volume %s as a block device of its own: with --here this node can, "+
					"too, if they agree", v.Users[0].Node, q.Volume)
			}
			if v.Stopped || !records.Startable(v) {
				return nil, refused("volume %s is not served: holdfast volume start %s", q.Volume, q.Volume)
			}
			if err := records.CheckUsable(g.Config(), v); err != nil {
				return nil, err
			}
			readOnly := q.ReadOnly || v.ReadOnly
			state, _ := s.iod.State(ctx) // the export says why iod does not answer
			if has := exportAt(state, v.Id, s.linkOf(g.Config(), v)); has != nil && has.ReadOnly != readOnly {
				if !v.ReadOnly {
					return nil, refused("volume %s is attached already, with another choice of --read-only: run "+
						"holdfast volume detach %[1]s first", q.Volume)
				}
				readOnly = has.ReadOnly // the volume refuses writes either way
			}
			var err error
			e, err = s.iod.ExportDevice(ctx, v.Id, s.deviceOf(g.Config(), v), readOnly)
			if KindOf(err) == NotFound {
				err = calls.Transient(refused("volume %s is not served yet: holdfast volume show %[1]s says why",
					q.Volume))
			}
			if err != nil {
				return nil, err
			}
			v.Attached = true
			v.AttachedReadOnly = q.ReadOnly
			return v, nil
		})
	s.afterAttach(ctx, g.Config())
	return &v1.AttachVolumeResponse{Device: e.GetAddress(), Kind: e.GetKind()}, err
}

func (s volumeService) Detach(ctx context.Context, q *v1.DetachVolumeRequest) (*v1.DetachVolumeResponse, error) {
	if q.Here {
		return &v1.DetachVolumeResponse{}, s.detachHere(ctx, q)
	}
	g, _, err := s.find(q.Volume)
	if err != nil {
		return nil, err
	}
	_ = g.replicas.ProtectHere(ctx) // a Secondary refuses the flush of a device that the kernel takes for writable
	_, err = s.change(ctx, q.Volume, "detach", false,
		func(_ *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error) {
			v.Attached = false
			v.AttachedReadOnly = false
			return v, g.Withdraw(ctx, v, s.linkOf(g.Config(), v), q.Force)
		})
	s.afterAttach(ctx, g.Config())
	return &v1.DetachVolumeResponse{}, err
}

// afterAttach or a detach, a mount by UUID finds the right device at once.
func (s volumeService) afterAttach(ctx context.Context, c *recordpb.Group) {
	_ = s.warnOnce(s.preferOriginals(ctx, c), "a mount by UUID may find a snapshot", "group", c.Name)
}

func (s volumeService) Export(ctx context.Context, q *v1.ExportVolumeRequest) (*v1.ExportVolumeResponse, error) {
	g, v, err := s.find(q.Volume)
	if err != nil {
		return nil, err
	}
	if err := records.CheckUsable(g.Config(), v); err != nil {
		return nil, err
	}
	l := &recordpb.Listener{
		Address: q.Address, Certificate: q.Certificate, Key: q.Key, ClientCa: q.ClientCa, ReadOnly: q.ReadOnly,
	}
	for _, path := range []string{l.Certificate, l.Key, l.ClientCa} {
		if !filepath.IsAbs(path) {
			return nil, invalid("a certificate, its key and the certificate authority of the clients are needed, as "+
				"paths that begin with /: %q", path)
		}
	}
	e, err := g.listen(ctx, v, l)
	if err != nil {
		return nil, err
	}
	_, err = s.change(ctx, q.Volume, "export", false,
		func(_ *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error) {
			v.Listeners = append(slices.DeleteFunc(v.Listeners, func(x *recordpb.Listener) bool {
				return x.Address == l.Address
			}), l)
			return v, nil
		})
	return &v1.ExportVolumeResponse{Export: &v1.ExportInfo{Kind: e.Kind, Address: e.Address, ReadOnly: e.ReadOnly}}, err
}

func (s volumeService) Unexport(ctx context.Context, q *v1.UnexportVolumeRequest) (*v1.UnexportVolumeResponse, error) {
	g, v, err := s.find(q.Volume)
	if err != nil {
		return nil, err
	}
	if !slices.ContainsFunc(v.Listeners, func(l *recordpb.Listener) bool { return l.Address == q.Address }) {
		return nil, notFound("volume %s is not exported at %s; holdfast volume show %s has its addresses",
			q.Volume, q.Address, q.Volume)
	}
	_, err = s.change(ctx, q.Volume, "unexport", false,
		func(_ *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error) {
			v.Listeners = slices.DeleteFunc(v.Listeners, func(l *recordpb.Listener) bool {
				return l.Address == q.Address
			})
			return v, g.Withdraw(ctx, v, q.Address, q.Force)
		})
	return &v1.UnexportVolumeResponse{}, err
}
