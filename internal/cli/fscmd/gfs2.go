package fscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/linux/disksig"
)

// What the commands do in another way for GFS2.

const (
	servedType  = "served"
	gfs2Package = "gfs2-utils"
	// mostJournals is the most nodes of a cluster.
	mostJournals = 64
)

func isGFS2(fs *v1.ClusterFS) bool { return fs.GetType() == gfs2.Type }

// isDisk says whether a file system is named by the path of a disk, and not as GROUP/VOLUME.
func isDisk(name string) bool { return filepath.IsAbs(name) }

// checkType checks the flags that depend on the type.
func (k *creation) checkType() error {
	k.fsType = cmp.Or(k.fsType, servedType)
	k.volume = strings.TrimPrefix(k.volume, clusterfs.DeviceDir)
	switch {
	case k.fsType != servedType && k.fsType != gfs2.Type:
		return kit.Usage("--type is %s or %s, not %q", servedType, gfs2.Type, k.fsType)
	case k.journals != 0 && (k.fsType != gfs2.Type || k.adopt):
		return kit.Usage("--journals is only for a new GFS2: leave it out")
	case k.journals > mostJournals:
		return kit.Usage("--journals must be at most %d, the most nodes of a cluster", mostJournals)
	case !isDisk(k.volume):
		return nil
	case k.fsType != gfs2.Type:
		return kit.Usage("only --type gfs2 can use a disk: add that, or name a volume as GROUP/VOLUME")
	case !strings.HasPrefix(k.volume, "/dev/") || filepath.Clean(k.volume) != k.volume:
		return kit.Usage("%q is no plain path of a disk: write one such as /dev/disk/by-id/NAME", k.volume)
	case k.size != 0 || k.mirrors != 0:
		return kit.Usage("GFS2 takes the whole disk: leave --size and --mirrors out")
	}
	return nil
}

var notInNames = regexp.MustCompile(`[^A-Za-z0-9_-]+`)

// shortName returns at most so many bytes of the end of a path, as a name. Disks differ in the ends of their names.
func shortName(path string, most int) string {
	name := notInNames.ReplaceAllString(filepath.Base(path), "-")
	return name[max(0, len(name)-most):]
}

// countJournals gives each node of the cluster a journal: one that is added later takes minutes.
func (k *creation) countJournals(config *v1.Configuration) error {
	k.journals = cmp.Or(k.journals, uint32(len(config.GetNodes())))
	if int(k.journals) < len(k.nodes) {
		return kit.Usage("each of the %d nodes needs a journal: raise --journals, or choose --nodes", len(k.nodes))
	}
	return nil
}

// prepareGFS2 makes the file system, or checks the one to adopt.
func (k *creation) prepareGFS2(ctx context.Context) error {
	if k.adopt {
		return k.useDevice(ctx, k.volume, func(device string) error {
			lockspace, err := gfs2.Lockspace(device)
			if err != nil {
				return conflict("%v", err)
			}
			return k.requireUnused(ctx, k.volume, lockspace)
		})
	}
	mkfs, err := findProgram("mkfs.gfs2", gfs2Package)
	if err != nil {
		return err
	}
	const longestLabel = 30
	table := gfs2.Cluster + ":" + shortName(k.volume, longestLabel)
	format := func(device string) error {
		journals := fmt.Sprint(k.journals)
		return runMkfs(ctx, mkfs, "-q", "-O", "-K", "-p", gfs2.Protocol, "-t", table, "-j", journals, device)
	}
	if isDisk(k.volume) {
		return k.useDevice(ctx, k.volume, func(device string) error {
			if err := requireEmpty(device); err != nil {
				return err
			}
			return format(device)
		})
	}
	v, err := k.openVolume(k.volume)
	if err != nil {
		return err
	}
	return v.makeWith(ctx, int64(k.size), k.mirrors, format)
}

// useDevice calls do with the block device of a volume or a disk.
func (r run) useDevice(ctx context.Context, name string, do func(device string) error) error {
	if !isDisk(name) {
		v, err := r.openVolume(name)
		if err != nil {
			return err
		}
		return v.use(ctx, do)
	}
	if _, err := r.Beside(""); err != nil {
		return conflict("only root on a node can use the disk %s", name).Then("run this command on a node")
	}
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, os.ErrNotExist):
		return conflict("this node has no %s", name).Then("choose a disk that all nodes reach by one path")
	case err != nil:
		return err
	case info.Mode().Type() != os.ModeDevice:
		return conflict("%s is no block device", name)
	}
	return do(name)
}

// requireUnused refuses a GFS2 that any node mounts, by whichever path.
func (r run) requireUnused(ctx context.Context, name, lockspace string) error {
	_, err := kit.Call(ctx, r.cluster, r.cluster.Lockspaces.Change, &v1.ChangeLockspaceRequest{
		Kind: v1.ChangeLockspaceRequest_KIND_REQUIRE_UNUSED, Lockspace: lockspace, Device: gfs2.DeviceOf(name),
	})
	return err
}

func requireEmpty(device string) error {
	head, err := gfs2.Head(device)
	if err != nil {
		return err
	}
	if content := disksig.Find(head); content != "" {
		next := kit.Either(strings.Contains(content, "GFS2"), "--adopt takes it with its files", "choose an empty disk")
		return conflict("%s holds %s", device, content).Then(next)
	}
	return nil
}

// refuseForGFS2 refuses a command that only the served form has.
func (r run) refuseForGFS2(what, instead string) error {
	if isGFS2(r.fs) {
		return conflict("%s is a GFS2, and Holdfast does not %s", r.fs.GetVolume(), what).Then(instead)
	}
	return nil
}
