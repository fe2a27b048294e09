// Package backupops has the operations on the backups of a service. Each is one step, which a process on the
// operation's node takes. After an interruption that process finds out what is done, as the command would.
package backupops

import (
	"context"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

const runKind, restoreKind = "backup-run", "backup-restore"

// Kinds of operations on backups.
var Kinds = operation.Kinds{
	operation.Define(runKind, planRun).OnItsNode(),
	operation.Define(restoreKind, planRestore).OnItsNode(),
}

// IsOf says whether a run is about the backups of a service. Its step has that name, which outlasts its request.
func IsOf(run *v1.Run, service string) bool {
	return (run.GetKind() == runKind || run.GetKind() == restoreKind) && named.Find(run.GetSteps(), service) != nil
}

func planRun(ctx context.Context, e *operation.Env, q *v1.RunBackupRequest) (*operation.Plan, error) {
	shown, err := operation.Ask[v1.ShowBackupsResponse](ctx, e.Cluster, &v1.ShowBackupsRequest{Group: q.GetName()})
	s := shown.GetSchedule()
	switch {
	case err != nil:
		return nil, err
	case s == nil:
		return nil, failure.Conflict("%s has no schedule of backups", q.GetName()).
			Then("give it one with holdfast service set " + q.GetName() + " --backup")
	case !s.GetServed():
		return nil, failure.Conflict("no node serves the disks of %s", q.GetName()).Then("start the service")
	case s.GetProgress() != "":
		return nil, failure.Conflict("a backup or a drill of %s is under way", q.GetName()).Then("wait for its end")
	}
	p := &operation.Plan{Title: "back up " + q.GetName(), Lock: "backup/" + q.GetName()}
	if q.GetDrill() {
		p.Title = "drill the newest backup of " + q.GetName()
		p.Note("It reads the whole backup, and starts the service on it in a sandbox. The real service goes on.")
	} else {
		p.Note("It verifies a part of %s, and sends what has changed. The service goes on.", s.GetRepository())
		if s.GetKeep() != "" {
			p.Note("Then it deletes old backups, and keeps %s.", s.GetKeep())
		}
	}
	addWork(e, p, q.GetName(), &v1.BackupWorkRequest{Work: &v1.BackupWorkRequest_Run{Run: q}})
	return p, nil
}

func planRestore(ctx context.Context, e *operation.Env, q *v1.RestoreBackupRequest) (*operation.Plan, error) {
	work := &v1.BackupWorkRequest_Restore{Restore: q}
	p := &operation.Plan{
		Title:  "restore a backup of " + q.GetName() + " as " + q.GetNewName(),
		Lock:   "service/" + q.GetNewName(), // as the other operations on that service have it
		ByHand: "the data are not complete; restore the same backup under the same name",
	}
	if !e.Resumed() { // else the check would find the run's own service in its way
		trial := &v1.BackupWorkRequest{DryRun: true, Work: work}
		checked, err := operation.Ask[v1.BackupWorkResponse](ctx, e.Cluster, trial)
		if err != nil {
			return nil, err
		}
		for _, note := range checked.GetNotes() {
			p.Note("%s", note)
		}
	}
	addWork(e, p, q.GetName(), &v1.BackupWorkRequest{Work: work, Resumed: e.Resumed()})
	return p, nil
}

func addWork(e *operation.Env, p *operation.Plan, service string, q *v1.BackupWorkRequest) {
	p.Step(service, p.Title, func(ctx context.Context) error {
		q.Id = e.ID()
		question := &v1.GetBackupProgressRequest{Id: q.Id}
		e.ShowBy(func(ctx context.Context) *v1.RunProgress {
			now, _ := operation.Ask[v1.GetBackupProgressResponse](ctx, e.Cluster, question) // it is only for people
			return &v1.RunProgress{Text: now.GetText()}
		})
		done, err := operation.Ask[v1.BackupWorkResponse](ctx, e.Cluster, q)
		if err != nil {
			return err
		}
		for _, note := range done.GetNotes() {
			e.Say("%s", note)
		}
		e.Conclude(nil, "%s", done.GetMessage())
		return nil
	})
}
