package manager

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// longTimeout is how long another node may take for work that depends on the amount of data.
const longTimeout = 24 * time.Hour

type fileSystemService struct{ *Manager }

// Resize grows the volume first, and shrinks it last. So a crash leaves at worst unused space, and the same command
// finishes the work.
func (s fileSystemService) Resize(
	ctx context.Context, q *v1.ResizeFileSystemRequest,
) (*v1.ResizeFileSystemResponse, error) {
	g, v, err := s.find(q.Volume)
	if err != nil {
		return nil, err
	}
	name := g.Config().Name + "/" + v.Name
	id := string(v.Id)
	if slices.Contains(g.resizing, id) {
		return nil, refused("volume %s is being resized: repeat the command when that has ended", name)
	}
	if !rehearsal.Active(ctx) {
		g.resizing = append(g.resizing, id)
		defer func() { g.resizing = slices.DeleteFunc(g.resizing, func(x string) bool { return x == id }) }()
	}
	planned, err := layout.Resize(g.Allocatable(layout.AfterGivingWay(g.Config(), v), v), v.Name, q.Size)
	if err != nil {
		return nil, err
	}
	size := planned.Length
	shrinks := planned.Length < v.Length
	fit, err := s.fitter(ctx, g, v, size)
	if err != nil {
		return nil, err
	}
	resize := &v1.ResizeVolumeRequest{Volume: name, Size: size, Force: shrinks, NoZero: q.NoZero}
	fs, err := fit(true)
	if errors.Is(err, rehearsal.ErrEnded) {
		_, err = volumeService(s).Resize(ctx, resize)
		return nil, cmp.Or(err, rehearsal.ErrEnded)
	}
	if err == nil && shrinks {
		if fs, err = fit(false); err == nil && fs.Size > size {
			err = refused("its file system still covers %s, and would be cut off", layout.Bytes(fs.Size))
		}
	}
	if err != nil {
		return nil, refused("volume %s keeps its size: %v", name, err)
	}
	if _, now, err := s.find(name); err != nil || string(now.Id) != id {
		return nil, stale("volume %s was renamed, deleted or moved meanwhile: repeat the command", name)
	}
	resized, err := volumeService(s).Resize(ctx, resize)
	if err != nil {
		return nil, err
	}
	if !shrinks {
		if fs, err = fit(false); err != nil { // it may have grown in part, so the volume must not go back
			return nil, refused("volume %s has %s now, but its file system has not followed: %v; then finish with "+
				"holdfast volume resize %[1]s +0 --fs", name, layout.Bytes(size), err)
		}
	}
	return &v1.ResizeFileSystemResponse{Volume: resized.Volume, FileSystem: fs}, nil
}

// fitter returns a function that fits the volume's file system, on the node that has its block device.
func (s fileSystemService) fitter(
	ctx context.Context, g *group, v *recordpb.Volume, size int64,
) (func(check bool) (*v1.FileSystemInfo, error), error) {
	name := g.Config().Name + "/" + v.Name
	switch {
	case v.Stopped || !records.Startable(v):
		return nil, refused("volume %s is not served: holdfast volume start %[1]s", name)
	case len(v.Users) > 1:
		return nil, refused("nodes %s and %s both use volume %s: detach it on all nodes but one, or leave --fs out",
			v.Users[0].Node, v.Users[1].Node, name)
	case len(v.Users) == 0 && !v.Attached:
		return nil, refused("volume %s has no block device: holdfast volume attach %[1]s", name)
	case v.ReadOnly || v.AttachedReadOnly || len(v.Users) == 1 && v.Users[0].ReadOnly:
		return nil, refused("volume %s is read-only: attach it for writing first", name)
	}
	return func(check bool) (*v1.FileSystemInfo, error) {
		q := &v1.FitFileSystemRequest{Volume: name, Size: size, Check: check}
		if v.Attached || v.Users[0].Node == s.cluster.Node() {
			return s.fitHere(ctx, s.linkOf(g.Config(), v), q)
		}
		node := core.MemberOf(s.cluster.view, v.Users[0].Node)
		if node == nil {
			return nil, refused("node %s has left the cluster: attach the volume on another one", v.Users[0].Node)
		}
		answer, err := s.cluster.relay(ctx, node, q, longTimeout)
		if errors.Is(err, rehearsal.ErrEnded) {
			return nil, err
		}
		if err != nil {
			return nil, refused("on node %s: %v", node.Node, err)
		}
		return answer.(*v1.FitFileSystemResponse).FileSystem, nil
	}, nil
}

func (s fileSystemService) Fit(ctx context.Context, q *v1.FitFileSystemRequest) (*v1.FitFileSystemResponse, error) {
	if !calls.RequestOf(ctx).Peer || q.Size <= 0 {
		return nil, invalid("only a disk group's master asks for this step: use holdfast volume resize --fs")
	}
	g, v, err := s.cluster.findShared(ctx, q.Volume)
	if err != nil {
		return nil, err
	}
	if u := records.UserOf(v, s.cluster.Node()); u == nil || u.ReadOnly {
		return nil, refused("volume %s is not attached here for writing", q.Volume)
	}
	fs, err := s.fitHere(ctx, s.linkOf(g.Config, v), q)
	return &v1.FitFileSystemResponse{FileSystem: fs}, err
}

// fitHere waits for the block device to follow the volume's record.
func (s fileSystemService) fitHere(
	ctx context.Context, device string, q *v1.FitFileSystemRequest,
) (*v1.FileSystemInfo, error) {
	if r := rehearsal.Of(ctx); r != nil {
		fs, err := s.FileSystems.RehearseFit(device, q.Size)
		if err != nil {
			return nil, err
		}
		r.Say("The %s of %s would get the size of its volume. It has %s now.", fs.Type, q.Volume, layout.Bytes(fs.Size))
		return nil, rehearsal.ErrEnded
	}
	end := s.Now() + calls.IodTimeout
	pauses := backoff.Doubling(calls.RetryFirst, calls.RetryMost)
	for {
		fs, err := s.FileSystems.Fit(device, q.Size, q.Check)
		if err == nil {
			fs.Node = s.cluster.Node()
		}
		if KindOf(err) != Stale || s.Now() > end || !s.Sleep(ctx, pauses.Next()) {
			return fs, err
		}
	}
}
