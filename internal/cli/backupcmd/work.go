package backupcmd

// The process that works for clusterd; see internal/node/backupwork.

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/admin/backup"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/servicecmd"
)

// A worker has nobody who reads its messages or answers its questions.
type worker struct {
	quiet   *kit.App
	node    backup.Node
	cluster *kit.Client
}

func workCommand(a *kit.App) *cobra.Command {
	quiet := func() *kit.App {
		own := *a
		own.Out, own.Err = io.Discard, io.Discard
		own.Output = "json" // then a refusal lists the checks that have failed
		return &own
	}
	return &cobra.Command{
		Use: backup.WorkCommand, Short: "Work on backups for clusterd", Hidden: true, Args: kit.Args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			return backup.Serve(a.In, a.Out, func(q *v1.BackupWorkRequest, p admin.Progress) (
				_ *v1.BackupWorkResponse, err error,
			) {
				w := worker{quiet: quiet()}
				if w.node, w.cluster, err = onNode(w.quiet); err != nil {
					return nil, err
				}
				w.node.Progress = p
				return w.do(c.Context(), q)
			})
		},
	}
}

func (w worker) do(ctx context.Context, q *v1.BackupWorkRequest) (*v1.BackupWorkResponse, error) {
	switch {
	case q.GetShow() != nil:
		progress, err := w.node.ProgressOf(ctx, q.GetShow().GetGroup())
		return &v1.BackupWorkResponse{Progress: progress}, err
	case q.GetList() != nil:
		_, all, err := w.node.BackupsOf(ctx, q.GetList().GetGroup())
		return &v1.BackupWorkResponse{Backups: describeAll(all)}, err
	case q.GetRestore() != nil:
		return w.restore(ctx, q)
	case q.GetRun().GetDrill():
		verdict, err := w.node.Drill(ctx, q.GetRun().GetName())
		return &v1.BackupWorkResponse{Message: verdict}, err
	}
	made, err := w.node.RunSchedule(ctx, q.GetRun().GetName())
	if made.ID == "" {
		return nil, err
	}
	done := fmt.Sprintf("backup %s of %s is complete", made.ShortID(), made.Name)
	if err != nil {
		return nil, &kit.Failure{Code: errcode.Failed, Message: done + ", but: " + err.Error()}
	}
	return &v1.BackupWorkResponse{Message: done}, nil
}

func (w worker) restore(ctx context.Context, q *v1.BackupWorkRequest) (*v1.BackupWorkResponse, error) {
	procedure, err := w.node.RestoreBeside(ctx, q.GetRestore())
	if err != nil {
		return nil, err
	}
	if q.GetDryRun() {
		notes, err := procedure.Check(ctx)
		return &v1.BackupWorkResponse{Notes: notes}, err
	}
	procedure.Create, procedure.Resumed = w.create, q.GetResumed()
	change, err := procedure.Run(ctx)
	if err != nil {
		return nil, unfinished(err, q.GetRestore().GetNewName())
	}
	name, c := procedure.Request.Name, procedure.Chosen
	done := &v1.BackupWorkResponse{Notes: procedure.Remarks(),
		Message: fmt.Sprintf("%s runs with the data of backup %s of %s", name, c.ShortID(), c.Name)}
	if change != nil { // it can't be made now, since the restore has the service's lock
		done.Notes = append(done.Notes, "It lacks the original's schedules of snapshots and limit of growth.")
	}
	return done, nil
}

func (w worker) create(ctx context.Context, q *v1.CreateServiceRequest) error {
	if q.GetOriginal() != nil {
		w.node.Show("preparing the disks of " + q.GetName())
	} else {
		w.node.Show("starting " + q.GetName())
	}
	return servicecmd.Create(ctx, w.quiet, w.cluster, q, false)
}

// unfinished keeps the cause out of the message, which guests may read: a recipe's script may have printed a secret.
func unfinished(err error, name string) error {
	cause := kit.FailureOf(err)
	return &kit.Failure{
		Code:    cause.Code,
		Message: "the restore of " + name + " is not complete",
		Faults:  append([]string{cause.Message}, cause.Faults...),
		Next: "restore a backup under the same name, or free the room with holdfast service delete " + name +
			" --erase",
	}
}
