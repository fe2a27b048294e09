package contents

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/linux/distro"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/volumeops"
)

// useDevice calls do with the block device of a volume or a disk.
func (n Node) useDevice(ctx context.Context, name string, do func(device string) error) error {
	if !fsconfig.IsDisk(name) {
		return n.use(ctx, name, do)
	}
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return failure.Conflict("this node has no %s", name).Then("choose a disk that all nodes reach by one path")
	case err != nil:
		return err
	case info.Mode().Type() != os.ModeDevice:
		return failure.Conflict("%s is no block device", name)
	}
	return do(name)
}

// use calls do while this node alone has the volume as a block device.
func (n Node) use(ctx context.Context, name string, do func(device string) error) error {
	there, err := n.volume(name).Shared(ctx)
	switch {
	case err != nil:
		return err
	case there == nil:
		return failure.NotThere("volume", name, nil)
	case len(there.GetUsers()) > 0:
		node := there.Users[0].GetNode()
		return failure.Conflict("%s has attached %s", node, name).
			Then(fmt.Sprintf("unmount it on %s, and run there: holdfast volume detach %s --here; "+
				"if that node is lost, try again in a minute", node, name))
	}
	return n.attach(ctx, name, do)
}

// overwrite is use for a volume that an operation is making. An earlier attempt may have left it attached.
func (n Node) overwrite(ctx context.Context, name string, do func(device string) error) error {
	there, err := n.volume(name).Info(ctx)
	if err != nil {
		return err
	}
	if there.GetTags()[volumeops.FormattingTag] == "" {
		return failure.Conflict("volume %s may have data: it lacks the tag %s", name, volumeops.FormattingTag)
	}
	return n.attach(ctx, name, do)
}

func (n Node) attach(ctx context.Context, name string, do func(device string) error) error {
	q := &v1.AttachVolumeRequest{Volume: name, Here: true}
	attached, err := operation.Ask[v1.AttachVolumeResponse](ctx, n.Volumes, q)
	if err != nil {
		return err
	}
	if err := do(attached.GetDevice()); err != nil {
		_ = n.detach(context.WithoutCancel(ctx), name) // the first error says more
		return err
	}
	return n.detach(context.WithoutCancel(ctx), name)
}

// detach waits for udev, which looks at a device that was written.
func (n Node) detach(ctx context.Context, name string) error {
	for end := time.Now().Add(5 * time.Second); ; {
		err := operation.Tell(ctx, n.Volumes, &v1.DetachVolumeRequest{Volume: name, Here: true})
		if err == nil || time.Now().After(end) || retry.Sleep(ctx, 50*time.Millisecond) != nil {
			return err
		}
	}
}

// requireUnused refuses a GFS2 that any node mounts, by whichever path.
func (n Node) requireUnused(ctx context.Context, name, lockspace string) error {
	err := operation.Tell(ctx, n.Cluster, &v1.ChangeLockspaceRequest{
		Kind: v1.ChangeLockspaceRequest_KIND_REQUIRE_UNUSED, Lockspace: lockspace, Device: gfs2.DeviceOf(name),
	})
	return err
}

func xfsProgram(name string) (string, error) { return findProgram(name, "xfsprogs") }

func findProgram(name, ofPackage string) (string, error) {
	for _, path := range []string{name, "/usr/sbin/" + name, "/sbin/" + name} {
		if found, err := exec.LookPath(path); err == nil {
			return found, nil
		}
	}
	return "", failure.Conflict("this node has no %s", name).Then("install the package " + distro.Package(ofPackage))
}

const gfs2Package = "gfs2-utils"
