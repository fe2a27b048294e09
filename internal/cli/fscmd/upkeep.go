package fscmd

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/xfs"
)

func grow(a *kit.App) *cobra.Command {
	c := &cobra.Command{
		Use: "grow FS SIZE", Short: "Grow a file system and its volume while they are in use", Args: kit.Args(2, 2),
		Long:    `Grow a file system and its volume while they are in use. "+10G" adds to the size. XFS never shrinks.`,
		Example: "  holdfast fs grow data/home +10G",
	}
	a.WithRehearsal(c)
	return withFS(a, c, func(ctx context.Context, r run, args []string) error {
		text, adds := strings.CutPrefix(args[0], "+")
		size, err := kit.ParseSize(text)
		if err != nil {
			return err
		}
		return r.grow(ctx, size, adds)
	})
}

func (r run) grow(ctx context.Context, size int64, adds bool) error {
	name := r.fs.GetVolume()
	err := r.refuseForGFS2("grow it", "grow its device, wait until all nodes show the new size, and run gfs2_grow")
	if err != nil {
		return err
	}
	if _, err := r.ask(ctx, &fspb.Request{Op: &fspb.Request_Space{Space: &fspb.Empty{}}}); err != nil {
		return err
	}
	v, err := r.openVolume(name)
	if err != nil {
		return err
	}
	before, err := v.shared(ctx)
	if err != nil {
		return err
	}
	if adds {
		size += before.GetSize()
	}
	if size < before.GetSize() {
		return kit.Usage("%s has %s, and XFS never shrinks", name, kit.Size(before.GetSize()))
	}
	q := &v1.ResizeVolumeRequest{Volume: name, Size: size}
	if r.Rehearses {
		return r.Rehearse(ctx, v.VolumeClient, q, "The file system would fill its volume, and stay mounted meanwhile.")
	}
	if size > before.GetSize() {
		stop := r.WhileZeroing(ctx, v.VolumeClient, name)
		_, err = kit.CallUnlimited(ctx, v.Client, v.Volumes.Resize, q)
		if stop(); err != nil {
			return err
		}
	}
	// The server's block device follows the volume in a moment.
	end := time.Now().Add(kit.CallLimit)
	err = r.Wait(ctx, func(*kit.Progress) (bool, error) {
		reply, err := r.ask(ctx, &fspb.Request{Op: &fspb.Request_Grow{Grow: &fspb.Empty{}}})
		if err == nil && int64(reply.GetCount()) < size && time.Now().After(end) {
			err = errors.New("the server's block device has not followed")
		}
		return int64(reply.GetCount()) >= size, err
	})
	if err != nil {
		return conflict("the volume has grown, but the file system has not: %v", err).
			Then("finish with holdfast fs grow " + name + " +0")
	}
	return r.show(ctx)
}

func check(a *kit.App) *cobra.Command {
	var repair, discardLog, resume bool
	c := &cobra.Command{
		Use: "check FS", Short: "Check an unmounted file system, or repair it", Args: kit.Args(1, 1),
		Long: `Check an unmounted file system with xfs_repair or fsck.gfs2. The check only replays XFS's log.
A repair may move damaged files to lost+found, or delete them. Take a snapshot before it.`,
	}
	c.Flags().BoolVar(&repair, "repair", false, "repair what is damaged")
	c.Flags().BoolVar(&discardLog, "discard-log", false,
		"with --repair: go on although the log can't be replayed; the last changes are lost")
	c.Flags().BoolVar(&resume, "resume", false, "with --repair: go on after an interrupted repair of a GFS2")
	return withFS(a, c, func(ctx context.Context, r run, _ []string) error {
		flags := []string{"-n"}
		switch {
		case resume && !repair:
			return kit.Usage("--resume needs --repair")
		case isGFS2(r.fs) && discardLog:
			return kit.Usage("--discard-log is only for XFS: leave it out")
		case isGFS2(r.fs):
			return gfs2Check{run: r, repairs: repair, resumes: resume}.check(ctx)
		case discardLog && !repair:
			return kit.Usage("--discard-log needs --repair")
		case discardLog:
			flags = []string{"-L"}
		case repair:
			flags = nil
		}
		return r.check(ctx, flags, repair)
	})
}

func (r run) check(ctx context.Context, flags []string, repairs bool) error {
	const dirtyLog = 2 // xfs_repair's exit status
	name := r.fs.GetVolume()
	program, err := xfsProgram("xfs_repair")
	if err != nil {
		return err
	}
	if err := r.requireUnmounted(); err != nil {
		return err
	}
	v, err := r.openVolume(name)
	if err != nil {
		return err
	}
	err = v.use(ctx, func(device string) error {
		_ = xfs.ReplayLog(device) // xfs_repair says what is wrong
		command := exec.CommandContext(ctx, program, append(flags, device)...)
		command.Stdout, command.Stderr = r.Err, r.Err
		return command.Run()
	})
	exit, failed := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil:
		return r.Did(name, name+kit.Either(repairs, " is repaired", " has no damage"))
	case !failed || ctx.Err() != nil:
		return err
	case !repairs:
		return conflict("%s is damaged", name).Then("take a snapshot, and run: holdfast fs check " + name + " --repair")
	case exit.ExitCode() == dirtyLog:
		return conflict("the log of %s can't be replayed", name).
			Then("restore a snapshot, or give up the last changes with --repair --discard-log")
	}
	return conflict("%s could not be repaired", name).Then(fmt.Sprintf("restore a snapshot or a backup of %s", name))
}
