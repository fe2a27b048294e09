package fsops

import (
	"context"
	"path"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/volumeops"
)

type creation struct {
	run
	*v1.CreateFSRequest
}

func planCreation(ctx context.Context, e *operation.Env, q *v1.CreateFSRequest) (*operation.Plan, error) {
	k := &creation{run{Env: e}, proto.CloneOf(q)}
	p := &operation.Plan{Title: "create the file system " + q.Volume}
	return p, k.plan(ctx, p)
}

// plan checks all that it can before anything is made. Its preview is the groups.
func (k *creation) plan(ctx context.Context, p *operation.Plan) error {
	if err := k.checkFlags(); err != nil {
		return err
	}
	p.Lock = "fs/" + k.Volume
	if !k.Begun("configure") || k.find(ctx, k.Volume) != nil {
		change, err := k.change(ctx)
		if err != nil {
			return err
		}
		if err := k.checkMountPoint(ctx); err != nil {
			return err
		}
		if err := k.planContent(ctx, p); err != nil {
			return err
		}
		p.Preview = change.Documents
		p.Step("configure", "add its group", k.configure)
	}
	p.Step("mount", "mount it", func(ctx context.Context) error { return k.mount(ctx, k.Volume, nil) })
	return nil
}

// planContent adds the steps that make the file system, or check the one to adopt.
func (k *creation) planContent(ctx context.Context, p *operation.Plan) error {
	if k.Adopt {
		p.Step("examine", "examine the file system", func(ctx context.Context) error {
			return operation.Tell(ctx, k.Cluster, &v1.ExamineFSRequest{Volume: k.Volume, Type: k.Type})
		})
		return nil
	}
	format := func(ctx context.Context, dry bool) error {
		q := &v1.FormatFSRequest{Volume: k.Volume, Type: k.Type, Journals: k.Journals, DryRun: dry}
		return operation.Tell(ctx, k.Cluster, q)
	}
	if err := format(ctx, true); err != nil {
		return err
	}
	if fsconfig.IsDisk(k.Volume) {
		p.Step("format", "make the file system", func(ctx context.Context) error { return format(ctx, false) })
		return nil
	}
	v := volumeops.NewFresh(k.Env, k.Volume)
	v.Unlock = k.Unlock
	group, err := v.Group(ctx)
	if err != nil {
		return err
	}
	if !k.Begun("format") && named.Find(group.GetVolumes(), path.Base(k.Volume)) != nil {
		there, _ := k.volume(k.Volume).Info(ctx) // it is refused either way
		if err := volumeops.RefuseUnfinished(there); err != nil {
			return err
		}
		return failure.Conflict("volume %s exists", k.Volume).Then("--adopt takes its file system with all files")
	}
	p.Forecast = func(ctx context.Context) error { return k.forecast(ctx, p) }
	p.Step("format", "make the volume and the file system", func(ctx context.Context) error {
		return v.Make(ctx, k.Size, k.Mirrors, func() error { return format(ctx, false) })
	})
	p.Step("finish", "mark the volume as complete", v.Finish)
	return nil
}

// forecast has the volume manager judge the volume.
func (k *creation) forecast(ctx context.Context, p *operation.Plan) error {
	group, name, _ := strings.Cut(k.Volume, "/")
	m, err := operation.Ask[v1.CreateVolumeResponse](ctx, k.Volumes, &v1.CreateVolumeRequest{
		Group: group, Name: name, Size: k.Size, Rules: &v1.VolumeRules{Mirrors: k.Mirrors}, DryRun: true,
		Encryption: volumeops.EncryptedBy(k.Unlock),
	})
	p.Note("%s would be a %s volume of %s with %s, mounted at %s on %s", k.Volume, m.GetVolume().GetLayout(),
		human.Size(m.GetVolume().GetSize()), human.Either(k.Type == gfs2.Type, "GFS2", "XFS"), k.MountPoint,
		strings.Join(k.Nodes, ", "))
	return err
}

// configure reads the configuration anew, since a large volume may have taken hours.
func (k *creation) configure(ctx context.Context) error {
	change, err := k.change(ctx)
	if err == nil {
		err = operation.Tell(ctx, k.Cluster, change)
	}
	if err != nil && !k.Adopt {
		return failure.Of(err).Then("the file system is made; finish with --adopt, without --size and --mirrors")
	}
	if err == nil && fsconfig.IsDisk(k.Volume) {
		k.Say("When a node is lost, the others wait until it is fenced: see holdfast fence list.")
	}
	return err
}
