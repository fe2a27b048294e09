package contents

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

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/xfs"
	"github.com/holdfast-ha/holdfast/internal/linux/disksig"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/volumeops"
)

func (n Node) FormatFS(ctx context.Context, q *v1.FormatFSRequest) error {
	mkfs, flags, err := mkfsOf(q)
	if err != nil || q.GetDryRun() {
		return err
	}
	format := func(device string) error { return runMkfs(ctx, mkfs, append(flags, device)...) }
	if !fsconfig.IsDisk(q.GetVolume()) {
		return n.overwrite(ctx, q.GetVolume(), format)
	}
	return n.useDevice(ctx, q.GetVolume(), func(device string) error {
		if err := requireEmpty(device); err != nil {
			return err
		}
		return format(device)
	})
}

func mkfsOf(q *v1.FormatFSRequest) (program string, flags []string, err error) {
	switch kind := cmp.Or(q.GetType(), fsconfig.Served); {
	case kind == gfs2.Type:
		const longestLabel = 30
		table := gfs2.Cluster + ":" + fsconfig.ShortName(q.GetVolume(), longestLabel)
		flags = []string{"-q", "-O", "-K", "-p", gfs2.Protocol, "-t", table, "-j", fmt.Sprint(q.GetJournals())}
		program, err = findProgram("mkfs.gfs2", gfs2Package)
	case kind == fsconfig.Served && !fsconfig.IsDisk(q.GetVolume()):
		flags = []string{"-q", "-f", "-K", "-l", xfs.LogOptions}
		program, err = xfsProgram("mkfs.xfs")
	default:
		err = failure.Usage("%s can't have a file system of the type %q", q.GetVolume(), kind)
	}
	return program, flags, err
}

func (n Node) ExamineFS(ctx context.Context, q *v1.ExamineFSRequest) error {
	if q.GetType() != gfs2.Type {
		there, _ := n.volume(q.GetVolume()).Info(ctx) // use reports the error
		if err := volumeops.RefuseUnfinished(there); err != nil {
			return err
		}
		return n.use(ctx, q.GetVolume(), requireXFS)
	}
	return n.useDevice(ctx, q.GetVolume(), func(device string) error {
		lockspace, err := gfs2.Lockspace(device)
		if err != nil {
			return failure.Conflict("%v", err)
		}
		return n.requireUnused(ctx, q.GetVolume(), lockspace)
	})
}

func (n Node) MakePlain(ctx context.Context, q *v1.MakePlainFSRequest) error {
	if _, err := n.find(ctx, q.GetVolume()); !operation.HasCode(err, errcode.NotFound) {
		return cmp.Or[error](err, failure.Conflict("%s is still a cluster file system", q.GetVolume()))
	}
	return n.use(ctx, q.GetVolume(), makePlain)
}

// ReplayLog is for a checkpoint whose log vold has not replayed, since that took too long.
func (n Node) ReplayLog(ctx context.Context, q *v1.ReplayFSLogRequest) error {
	name, unreplayed := q.GetVolume(), false
	_ = n.use(ctx, name, func(device string) error { // the mount reports all other trouble
		disk, err := xfs.Mount(device)
		if unreplayed = errors.Is(err, xfs.ErrUnreplayed); err == nil {
			disk.Close()
		}
		return err
	})
	if !unreplayed {
		return nil
	}
	protect := func(ctx context.Context, readOnly bool) error {
		return operation.Tell(ctx, n.Volumes, &v1.SetVolumeRequest{Volume: name, ReadOnly: &readOnly})
	}
	if err := protect(ctx, false); err != nil {
		return err
	}
	return errors.Join(n.use(ctx, name, xfs.ReplayLog), protect(context.WithoutCancel(ctx), true))
}

func runMkfs(ctx context.Context, program string, args ...string) error {
	out, err := exec.CommandContext(ctx, program, args...).CombinedOutput()
	if err != nil {
		cause, _, _ := strings.Cut(string(out), "Usage:")
		return fmt.Errorf("%s has failed: %s", filepath.Base(program), cmp.Or(strings.TrimSpace(cause), err.Error()))
	}
	return nil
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
		return failure.Conflict("the volume holds no XFS")
	}
	return failure.Conflict("the volume holds %s, not XFS", disksig.Find(head))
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

func requireEmpty(device string) error {
	head, err := gfs2.Head(device)
	if err != nil {
		return err
	}
	if content := disksig.Find(head); content != "" {
		next := human.Either(strings.Contains(content, "GFS2"), "--adopt takes it with its files",
			"choose an empty disk")
		return failure.Conflict("%s holds %s", device, content).Then(next)
	}
	return nil
}
