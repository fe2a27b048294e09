package contents

import (
	"context"
	"errors"
	"io"
	"os/exec"

	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
)

// gfs2Check is one run of fsck.gfs2.
type gfs2Check struct {
	fileSystem
	out              io.Writer
	repairs, resumes bool
}

// Exit statuses of fsck.
const fsckRepaired, fsckDamaged = 1, 4

func (k gfs2Check) check(ctx context.Context) error {
	name := k.fs.GetVolume()
	program, err := findProgram("fsck.gfs2", gfs2Package)
	if err != nil {
		return err
	}
	if err := fsconfig.RequireUnmounted(k.fs); err != nil {
		return err
	}
	err = k.useDevice(ctx, name, func(device string) error {
		fsck := func() error {
			command := exec.CommandContext(ctx, program, human.Either(k.repairs, "-y", "-n"), device)
			command.Stdout, command.Stderr = k.out, k.out
			err := command.Run()
			if exit, ok := errors.AsType[*exec.ExitError](err); ok && k.repairs && exit.ExitCode() == fsckRepaired {
				return nil
			}
			return err
		}
		if fsconfig.IsDisk(name) {
			return k.keepMountsAway(ctx, device, fsck)
		}
		return fsck() // no other node can attach the volume meanwhile
	})
	exit, failed := errors.AsType[*exec.ExitError](err)
	repair := "holdfast fs check " + name + " --repair"
	switch {
	case err == nil:
		return nil
	case !failed || ctx.Err() != nil:
		return err
	case k.repairs && !exit.Exited():
		return failure.Conflict("fsck.gfs2 was interrupted").Then("run: " + repair + " --resume")
	case k.repairs:
		return failure.Conflict("%s could not be repaired", name).Then("restore a snapshot or a backup of " + name)
	case exit.ExitCode() == fsckDamaged:
		return failure.Conflict("%s is damaged, or has a journal to replay", name).
			Then("mount and unmount it once; if that does not help, run: " + repair)
	}
	return failure.Conflict("fsck.gfs2 can't check %s", name).Then("see its messages above")
}

// keepMountsAway runs fsck on a disk, which other nodes reach without asking anybody.
func (k gfs2Check) keepMountsAway(ctx context.Context, disk string, fsck func() error) error {
	if _, err := gfs2.Head(disk); err != nil { // the superblock may be whole, and another node may mount it
		return failure.Conflict("%s can't be read: %v", disk, err).
			Then("repair this node's path to it, or use another node")
	}
	sb, err := gfs2.ReadSuperblock(disk)
	if err != nil {
		return fsck() // nobody can mount it, and fsck.gfs2 may rebuild the superblock
	}
	unused := func() error { return k.requireUnused(ctx, disk, sb.Lockspace) }
	if err := unused(); err != nil {
		return err
	}
	if sb.Repairing() && !k.resumes {
		return failure.Conflict("a node is repairing %s, or its repair was interrupted", disk).
			Then("if fsck.gfs2 runs on no node, run: holdfast fs check " + disk + " --repair --resume")
	}
	if !k.repairs {
		result := fsck()
		if err := unused(); err != nil { // a mount has spoiled the result
			return err
		}
		return result
	}
	if err := gfs2.MarkRepair(disk, true); err != nil {
		return err
	}
	// A mount reads the mark after the log has its announcement. So that is in the log now, or the mount fails.
	if err := unused(); err != nil {
		return errors.Join(err, gfs2.MarkRepair(disk, sb.Repairing()))
	}
	if err := fsck(); err != nil {
		return err
	}
	return gfs2.MarkRepair(disk, false)
}
