package api

// The processes that work on backups for the API.

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

const (
	progressPatience = 4 * time.Second
	// showPatience is short, since another node takes over if the asked one has just died.
	showPatience = listPatience + progressPatience + time.Second
	// repositoryPatience is less than nodePatience.
	repositoryPatience = 30 * time.Second
	// mostQuestions of one sort have a process at one time, since any guest may ask.
	mostQuestions = 2
	questionPause = 50 * time.Millisecond
)

// A BackupBackend is a Backend that can start the work on backups.
type BackupBackend interface {
	// WorkOnBackups calls show with each new line of progress.
	WorkOnBackups(ctx context.Context, q *v1.BackupWorkRequest, show func(string)) (*v1.BackupWorkResponse, error)
}

// backupWork is what goes on now. The zero value is ready.
type backupWork struct {
	// looks and lists count processes apart, so that a repository that hangs hides no progress.
	looks, lists atomic.Int32
	// progress has a text by the id of an operation.
	progress sync.Map
}

// askWorker for something that changes nothing. asking counts those that wait for such an answer.
func (s backupServer) askWorker(
	ctx context.Context, asking *atomic.Int32, patience time.Duration, q *v1.BackupWorkRequest,
) (*v1.BackupWorkResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	late := failure.Conflict("the repository has not answered within %v", patience).Then("check its mount or its store")
	for asking.Add(1) > mostQuestions {
		asking.Add(-1)
		if retry.Sleep(ctx, questionPause) != nil {
			return nil, late
		}
	}
	var answer *v1.BackupWorkResponse
	ended := make(chan error, 1)
	go func() { // a process on a dead mount may outlast any signal
		defer asking.Add(-1)
		var err error
		answer, err = s.worker.WorkOnBackups(ctx, q, func(string) {})
		ended <- err
	}()
	select {
	case err := <-ended:
		return answer, err
	case <-ctx.Done():
		return nil, late
	}
}

// requireBackupStep refuses users: the operation has the event, and the record of how the work has ended.
func requireBackupStep(ctx context.Context) error {
	if !isStep(ctx) {
		return fail(CodeRole, "use RunService", "only operations may call this")
	}
	return nil
}

func (s backupServer) Work(ctx context.Context, req *connect.Request[v1.BackupWorkRequest]) (
	*connect.Response[v1.BackupWorkResponse], error,
) {
	if err := requireBackupStep(ctx); err != nil {
		return nil, err
	}
	if err := s.requireLease(ctx); err != nil {
		return nil, err
	}
	id := req.Msg.GetId()
	defer s.backups.progress.Delete(id)
	answer, err := s.worker.WorkOnBackups(ctx, req.Msg, func(text string) { s.backups.progress.Store(id, text) })
	if err != nil {
		return nil, RunError(err)
	}
	return connect.NewResponse(answer), nil
}

func (s backupServer) GetProgress(ctx context.Context, req *connect.Request[v1.GetBackupProgressRequest]) (
	*connect.Response[v1.GetBackupProgressResponse], error,
) {
	if err := requireBackupStep(ctx); err != nil {
		return nil, err
	}
	stored, _ := s.backups.progress.Load(req.Msg.GetId())
	text, _ := stored.(string)
	return connect.NewResponse(&v1.GetBackupProgressResponse{Text: text}), nil
}
