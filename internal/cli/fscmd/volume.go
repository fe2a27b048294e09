package fscmd

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/xfs"
	"github.com/holdfast-ha/holdfast/internal/linux/disksig"
	"github.com/holdfast-ha/holdfast/internal/linux/distro"
)

// volume is a file system's, as this node's vold reaches it.
type volume struct {
	*kit.VolumeClient
	app  *kit.App
	name string
}

func (r run) openVolume(name string) (volume, error) {
	v, err := r.DialVolumes()
	return volume{v, r.App, name}, err
}

// sharedGroup returns the volume's disk group as the cluster knows it.
func (v volume) sharedGroup(ctx context.Context) (*v1.SharedGroup, error) {
	group, _, _ := strings.Cut(v.name, "/")
	cluster, err := kit.Call(ctx, v.Client, v.Groups.ShowCluster, &v1.ShowVolumeClusterRequest{})
	if err != nil {
		return nil, err
	}
	g := kit.ByName(cluster.GetGroups(), group)
	if g == nil {
		return nil, kit.NotThere("shared disk group", group, kit.NamesOf(cluster.GetGroups())).
			Then("holdfast dg create --shared makes one")
	}
	return g, nil
}

// shared returns the volume as the cluster knows it; nil: its disk group has none of that name.
func (v volume) shared(ctx context.Context) (*v1.SharedVolume, error) {
	group, name, _ := strings.Cut(v.name, "/")
	g, err := v.sharedGroup(ctx)
	if err != nil {
		return nil, err
	}
	if g.GetMaster() == "" {
		if _, err := kit.Call(ctx, v.Client, v.Groups.Import, &v1.ImportDiskGroupRequest{Group: group}); err != nil {
			return nil, err
		}
	}
	return kit.ByName(g.GetVolumes(), name), nil
}

// make the volume with an empty XFS. It leaves nothing if it fails.
func (v volume) make(ctx context.Context, size int64, mirrors uint32) error {
	mkfs, err := xfsProgram("mkfs.xfs")
	if err != nil {
		return err
	}
	return v.makeWith(ctx, size, mirrors, func(device string) error {
		return runMkfs(ctx, mkfs, "-q", "-K", "-l", xfs.LogOptions, device)
	})
}

func runMkfs(ctx context.Context, program string, args ...string) error {
	out, err := exec.CommandContext(ctx, program, args...).CombinedOutput()
	if err != nil {
		cause, _, _ := strings.Cut(string(out), "Usage:")
		return fmt.Errorf("%s has failed: %s", filepath.Base(program), cmp.Or(strings.TrimSpace(cause), err.Error()))
	}
	return nil
}

// makeWith makes the volume, and calls format with its device. It leaves nothing if it fails.
func (v volume) makeWith(ctx context.Context, size int64, mirrors uint32, format func(device string) error) error {
	if there, err := v.shared(ctx); err != nil {
		return err
	} else if there != nil {
		return conflict("volume %s exists", v.name).Then("--adopt takes its file system with all files")
	}
	group, name, _ := strings.Cut(v.name, "/")
	stop := v.app.WhileZeroing(ctx, v.VolumeClient, v.name)
	_, err := kit.CallUnlimited(ctx, v.Client, v.Volumes.Create, &v1.CreateVolumeRequest{
		Group: group, Name: name, Size: size, Rules: &v1.VolumeRules{Mirrors: mirrors},
	})
	stop()
	if err != nil {
		return err
	}
	if err := v.use(ctx, format); err != nil {
		return errors.Join(err, v.delete(context.WithoutCancel(ctx)))
	}
	return nil
}

// requireNoSnapshots refuses what would keep the volume from being deleted.
func (v volume) requireNoSnapshots(ctx context.Context) error {
	if there, err := v.shared(ctx); err != nil || there == nil {
		return err
	}
	group, name, _ := strings.Cut(v.name, "/")
	all, err := kit.Call(ctx, v.Client, v.Snapshots.List, &v1.ListSnapshotsRequest{Group: group})
	for _, s := range all.GetSnapshots() {
		if s.GetSource() == name && s.GetKind() == "space-optimised" && s.GetState() != "deleted" {
			return conflict("snapshot %s/%s needs %s", group, s.GetName(), v.name).
				Then(fmt.Sprintf("delete it first: holdfast snapshot delete %s/%s", group, s.GetName()))
		}
	}
	return err
}

func (v volume) delete(ctx context.Context) error {
	if there, err := v.shared(ctx); err != nil || there == nil {
		return err
	}
	_, err := kit.Call(ctx, v.Client, v.Volumes.Delete, &v1.DeleteVolumeRequest{Volume: v.name})
	return err
}

// use calls do while this node alone has the volume as a block device.
func (v volume) use(ctx context.Context, do func(device string) error) error {
	there, err := v.shared(ctx)
	switch {
	case err != nil:
		return err
	case there == nil:
		return kit.NotThere("volume", v.name, nil)
	case len(there.GetUsers()) > 0:
		node := there.Users[0].GetNode()
		return conflict("%s has attached %s", node, v.name).
			Then(fmt.Sprintf("unmount it on %s, and run there: holdfast volume detach %s --here; "+
				"if that node is lost, try again in a minute", node, v.name))
	}
	attached, err := kit.Call(ctx, v.Client, v.Volumes.Attach, &v1.AttachVolumeRequest{Volume: v.name, Here: true})
	if err != nil {
		return err
	}
	if err := do(attached.GetDevice()); err != nil {
		_ = v.detach(context.WithoutCancel(ctx)) // the first error says more
		return err
	}
	return v.detach(context.WithoutCancel(ctx))
}

// detach waits for udev, which looks at a device that was written.
func (v volume) detach(ctx context.Context) error {
	for end := time.Now().Add(5 * time.Second); ; {
		_, err := kit.Call(ctx, v.Client, v.Volumes.Detach, &v1.DetachVolumeRequest{Volume: v.name, Here: true})
		if err == nil || time.Now().After(end) || retry.Sleep(ctx, 50*time.Millisecond) != nil {
			return err
		}
	}
}

func xfsProgram(name string) (string, error) { return findProgram(name, "xfsprogs") }

func findProgram(name, ofPackage string) (string, error) {
	for _, path := range []string{name, "/usr/sbin/" + name, "/sbin/" + name} {
		if found, err := exec.LookPath(path); err == nil {
			return found, nil
		}
	}
	return "", conflict("this node has no %s", name).Then("install the package " + distro.Package(ofPackage))
}

func requireXFS(device string) error {
	f, err := os.Open(device)
	if err != nil {
		return err
	}
	defer f.Close()
	head, err := io.ReadAll(io.LimitReader(f, disksig.HeadBytes))
	switch {
	case err != nil:
		return err
	case bytes.HasPrefix(head, []byte("XFSB")):
		return nil
	case disksig.Find(head) == "":
		return conflict("the volume holds no XFS")
	}
	return conflict("the volume holds %s, not XFS", disksig.Find(head))
}

// makePlain removes what only a server needs.
func makePlain(device string) error {
	disk, err := xfs.Mount(device)
	if err != nil {
		return err
	}
	defer disk.Close()
	return disk.RemoveHidden()
}
