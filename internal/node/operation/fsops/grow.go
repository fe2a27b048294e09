package fsops

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/volumeops"
)

func planGrowth(ctx context.Context, e *operation.Env, q *v1.GrowFSRequest) (*operation.Plan, error) {
	r, err := open(ctx, e, q.GetFs())
	if err != nil {
		return nil, err
	}
	v := r.volume(r.fs.GetVolume())
	before, err := r.sizeToGrow(ctx, v)
	if err != nil {
		return nil, err
	}
	size := q.GetSize()
	if q.GetRelative() {
		size += before
	}
	if size < before && !e.Begun("resize") { // a layout may round the size up
		return nil, failure.Usage("%s has %s, and XFS never shrinks", v.Name, human.Size(before))
	}
	if size, err = strconv.ParseInt(e.Remember("size", fmt.Sprint(size)), 10, 64); err != nil {
		return nil, err
	}
	resize := &v1.ResizeVolumeRequest{Volume: v.Name, Size: size}
	p := &operation.Plan{Title: "grow the file system " + v.Name, Lock: "fs/" + v.Name}
	p.ByHand = fmt.Sprintf("run holdfast fs grow %s %d", v.Name, size) // a relative size would count twice
	p.Forecast = func(ctx context.Context) error { return r.forecastGrowth(ctx, p, resize) }
	if size > before {
		p.Step("resize", "grow the volume to "+human.Size(size), func(ctx context.Context) error {
			e.ShowBy(v.Zeroing)
			return operation.Tell(ctx, e.Volumes, resize)
		})
	}
	p.Step("fill", "grow the file system", func(ctx context.Context) error { return r.fill(ctx, size) })
	return p, nil
}

// sizeToGrow returns that of the volume, if its file system could follow it.
func (r run) sizeToGrow(ctx context.Context, v volumeops.Volume) (int64, error) {
	const instead = "grow its device, wait until all nodes show the new size, and run gfs2_grow"
	if err := fsconfig.RefuseForGFS2(r.fs, "grow it", instead); err != nil {
		return 0, err
	}
	if err := operation.Tell(ctx, r.Cluster, &v1.FillVolumeRequest{Fs: v.Name, DryRun: true}); err != nil {
		return 0, err
	}
	there, err := v.Info(ctx)
	return there.GetSize(), err
}

func (r run) forecastGrowth(ctx context.Context, p *operation.Plan, resize *v1.ResizeVolumeRequest) error {
	command, err := anypb.New(resize)
	if err != nil {
		return err
	}
	m, err := operation.Ask[v1.RehearseCommandResponse](ctx, r.Volumes, &v1.RehearseCommandRequest{Command: command})
	for _, change := range m.GetChanges() {
		p.Note("%s", change)
	}
	p.Note("The file system would fill its volume, and stay mounted meanwhile.")
	return err
}

// fill waits for the server's block device, which follows the volume in a moment.
func (r run) fill(ctx context.Context, size int64) error {
	name, end := r.fs.GetVolume(), r.Now().Add(patience)
	err := r.Until(ctx, func() (bool, error) {
		m, err := operation.Ask[v1.ContentResponse](ctx, r.Cluster, &v1.FillVolumeRequest{Fs: name})
		if err == nil && m.GetSize() < size && r.Now().After(end) {
			err = errors.New("the server's block device has not followed")
		}
		return m.GetSize() >= size, err
	})
	if volumeops.IsFinal(ctx, err) {
		return failure.Conflict("the volume has grown, but the file system has not: %v", err).
			Then("finish with holdfast fs grow " + name + " +0")
	}
	r.Conclude(nil, "%s has grown to %s", name, human.Size(size))
	return err
}
