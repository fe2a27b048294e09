package api

// What the API tells about the backups of a service.

import (
	"context"
	"net/http"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/backup/schedule"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/operation/backupops"
)

// backupServer implements [apiserver.BackupServiceHandler].
type backupServer struct {
	*server
	worker BackupBackend
}

func (s *server) backupCalls(mux *http.ServeMux, opts []connect.HandlerOption) {
	if b, ok := s.b.(BackupBackend); ok {
		mux.Handle(apiserver.NewBackupServiceHandler(backupServer{s, b}, opts...))
	}
}

// backupsOf returns the mirror of a service, whose tags have its schedule. It sets the header for the node that reads
// the repository: the one that serves the disks, else a member with a copy, since only those need the key.
func (s backupServer) backupsOf(ctx context.Context, service string, header http.Header) (mirror, error) {
	l, err := s.look(ctx)
	if err != nil {
		return mirror{}, err
	}
	if l.services()[service] == nil {
		return mirror{}, notFound("service", service, l.services())
	}
	m, isKnown := mirrorsOf(s.sharedGroups(ctx))[service]
	reader := m.group.GetMaster()
	holders := state.SortedKeys(m.GetCopies())
	if !isKnown { // this node may run no volume manager
		holders = l.GetGroups()[service].GetSystemList()
	}
	isMember := func(node string) bool { return l.anyMember([]string{node}) }
	if i := slices.IndexFunc(holders, isMember); i >= 0 && (reader == "" || !isMember(reader)) {
		reader = holders[i]
	}
	if reader == "" || callerOf(ctx).Node { // a call is passed on only once
		reader = l.local.Node
	}
	header.Set(NodeHeader, reader)
	if !isKnown && reader == l.local.Node {
		return m, fail(CodeConflict, "see holdfast status",
			"the backups of %s are not known: the volume manager on %s tells of no mirror for it", service, reader)
	}
	return m, nil
}

func (s backupServer) Show(ctx context.Context, req *connect.Request[v1.ShowBackupsRequest]) (
	*connect.Response[v1.ShowBackupsResponse], error,
) {
	m, err := s.backupsOf(ctx, req.Msg.GetGroup(), req.Header())
	if err != nil {
		return nil, err
	}
	here := func(ctx context.Context, req *connect.Request[v1.ShowBackupsRequest]) (
		*connect.Response[v1.ShowBackupsResponse], error,
	) {
		return connect.NewResponse(s.show(ctx, req.Msg, m, req.Header().Get(NodeHeader))), nil
	}
	ask, err := answerer(ctx, s.server, req, here)
	if err != nil {
		return nil, err
	}
	limited, cancel := context.WithTimeout(ctx, showPatience)
	defer cancel()
	resp, err := ask(limited, req)
	if err != nil {
		return nil, Answered(err)
	}
	for _, run := range resp.Msg.GetRuns() {
		forCaller(ctx, run) // the other node has answered as to an administrator
	}
	return resp, nil
}

func (s backupServer) show(
	ctx context.Context, q *v1.ShowBackupsRequest, m mirror, self string,
) *v1.ShowBackupsResponse {
	isOther := func(run *v1.Run) bool { return !backupops.IsOf(run, q.GetGroup()) }
	shown := &v1.ShowBackupsResponse{Node: self, Runs: slices.DeleteFunc(s.host().List(ctx, true), isOther)}
	plan := schedule.Of(m.GetTags())
	if plan == nil {
		return shown
	}
	shown.Schedule = describeBackups(plan, s.now())
	shown.Schedule.Served = m.group.GetMaster() != ""
	if m.group.GetMaster() != self {
		return shown
	}
	question := &v1.BackupWorkRequest{Work: &v1.BackupWorkRequest_Show{Show: q}}
	if now, err := s.askWorker(ctx, &s.backups.looks, progressPatience, question); err == nil {
		shown.Schedule.Progress = new(now.GetProgress())
	}
	return shown
}

func describeBackups(s *schedule.Schedule, now time.Time) *v1.ServiceBackups {
	stamp := func(t time.Time) *timestamppb.Timestamp {
		if t.IsZero() {
			return nil
		}
		return timestamppb.New(t)
	}
	return &v1.ServiceBackups{
		Repository: s.Address, KeyFile: s.KeyFile, CredentialsFile: s.CredentialsFile,
		At: s.At, TimeZone: s.TimeZone, Keep: s.Keep, DrillDays: uint32(s.DrillDays),
		Newest: stamp(s.Good), Old: s.IsOld(now), Failure: s.Failure,
		Drilled: stamp(s.Drilled), Drill: s.Drill, DrillFailure: s.DrillFailure, DrillOld: s.DrillIsOld(now),
		Proven: s.IsProven(now),
	}
}

func (s backupServer) List(ctx context.Context, req *connect.Request[v1.ListBackupsRequest]) (
	*connect.Response[v1.ListBackupsResponse], error,
) {
	if _, err := s.backupsOf(ctx, req.Msg.GetGroup(), req.Header()); err != nil {
		return nil, err
	}
	ask, err := answerer(ctx, s.server, req, s.listHere)
	if err != nil {
		return nil, err
	}
	resp, err := ask(ctx, req)
	return resp, Answered(err)
}

func (s backupServer) listHere(ctx context.Context, req *connect.Request[v1.ListBackupsRequest]) (
	*connect.Response[v1.ListBackupsResponse], error,
) {
	question := &v1.BackupWorkRequest{Work: &v1.BackupWorkRequest_List{List: req.Msg}}
	found, err := s.askWorker(ctx, &s.backups.lists, repositoryPatience, question)
	if err != nil {
		return nil, RunError(err)
	}
	return connect.NewResponse(&v1.ListBackupsResponse{Backups: found.GetBackups()}), nil
}
