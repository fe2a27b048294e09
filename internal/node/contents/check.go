package contents

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/xfs"
)

// CheckFS is no operation, since nobody but a person may decide to repeat an interrupted repair.
func (n Node) CheckFS(ctx context.Context, q *v1.CheckFSRequest, out io.Writer) error {
	r, err := n.find(ctx, q.GetFs())
	flags := []string{"-n"}
	switch {
	case err != nil:
		return err
	case q.Resume && !q.Repair:
		return failure.Usage("--resume needs --repair")
	case fsconfig.IsGFS2(r.fs) && q.DiscardLog:
		return failure.Usage("--discard-log is only for XFS: leave it out")
	case fsconfig.IsGFS2(r.fs):
		return gfs2Check{fileSystem: r, out: out, repairs: q.Repair, resumes: q.Resume}.check(ctx)
	case q.DiscardLog && !q.Repair:
		return failure.Usage("--discard-log needs --repair")
	case q.DiscardLog:
		flags = []string{"-L"}
	case q.Repair:
		flags = nil
	}
	return r.check(ctx, flags, q.Repair, out)
}

func (r fileSystem) check(ctx context.Context, flags []string, repairs bool, out io.Writer) error {
	const dirtyLog = 2 // xfs_repair's exit status
	name := r.fs.GetVolume()
	program, err := xfsProgram("xfs_repair")
	if err != nil {
		return err
	}
	if err := fsconfig.RequireUnmounted(r.fs); err != nil {
		return err
	}
	err = r.use(ctx, name, func(device string) error {
		_ = xfs.ReplayLog(device) // xfs_repair says what is wrong
		command := exec.CommandContext(ctx, program, append(flags, device)...)
		command.Stdout, command.Stderr = out, out
		return command.Run()
	})
	exit, failed := errors.AsType[*exec.ExitError](err)
	switch {
	case err == nil:
		return nil
	case !failed || ctx.Err() != nil:
		return err
	case !repairs:
		return failure.Conflict("%s is damaged", name).
			Then("take a snapshot, and run: holdfast fs check " + name + " --repair")
	case exit.ExitCode() == dirtyLog:
		return failure.Conflict("the log of %s can't be replayed", name).
			Then("restore a snapshot, or give up the last changes with --repair --discard-log")
	}
	return failure.Conflict("%s could not be repaired", name).
		Then(fmt.Sprintf("restore a snapshot or a backup of %s", name))
}
