package api

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/cluster/link"
	"github.com/holdfast-ha/holdfast/internal/cluster/notify/eventcode"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// monitorServer is the cluster monitor for this node's volume manager.
type monitorServer struct {
	*server
	mu sync.Mutex
	// answered is the highest epoch whose view has been carried out, and news is closed when that changes.
	answered uint64
	news     chan struct{}
}

// Answer implements apiserver.MonitorServiceHandler.
func (s *monitorServer) Answer(_ context.Context, req *connect.Request[v1.AnswerViewRequest]) (*connect.Response[v1.AnswerViewResponse], error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if req.Msg.Epoch > s.answered {
		s.answered = req.Msg.Epoch
		close(s.news)
		s.news = make(chan struct{})
	}
	return connect.NewResponse(&v1.AnswerViewResponse{}), nil
}

// expect an answer to a view for as long as ctx lasts: a daemon that has died is started again, and told again. Without one in time the node
// can't use its volumes as the others do, and leaves.
func (s *monitorServer) expect(ctx context.Context, v *v1.ClusterView, within time.Duration) {
	limit := time.NewTimer(within)
	defer limit.Stop()
	for {
		s.mu.Lock()
		answered, news := s.answered >= v.Epoch, s.news
		s.mu.Unlock()
		if answered {
			return
		}
		select {
		case <-news:
		case <-ctx.Done():
			return
		case <-limit.C:
			if s.hasAnswer(v) { // both were ready after this process was held up
				return
			}
			who := audit.Describe("the volume manager", v.Node, "NodeService/Stop", &v1.StopNodeRequest{Node: v.Node}).
				With(fmt.Sprintf("it has not carried out view %d within %v", v.Epoch, within))
			ctx := context.WithValue(context.WithoutCancel(ctx), auditKey{}, who)
			_, _ = s.operate(ctx, &v1.Operation{Kind: v1.OperationKind_OPERATION_KIND_NODE_STOP, Node: v.Node, Evacuate: true})
			limit.Reset(within) // there may be no leader now, or a frozen group that keeps the node
		}
	}
}

func (s *monitorServer) hasAnswer(v *v1.ClusterView) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.answered >= v.Epoch
}

func (l *look) clusterView() *v1.ClusterView {
	v := &v1.ClusterView{Epoch: l.GetView().GetEpoch(), Cluster: l.GetCluster().GetUuid(), Node: l.local.Node, Lease: l.local.Lease.Held, Stopping: l.local.Lease.Stopping}
	v.Protocol = l.GetProtocol()
	v.Zones = state.NodeZones(l.State).Known()
	v.FileSystems = l.fileSystemVolumes()
	for _, r := range l.GetDiskGroups() {
		v.Records += r.GetVersion()
	}
	for _, m := range l.GetView().GetMembers() {
		one := &v1.ClusterMember{Node: m.GetNode()}
		for _, x := range l.GetNodes()[m.GetNode()].GetLinks() {
			one.Addresses = append(one.Addresses, link.Endpoint(x.GetAddress()))
		}
		v.Members = append(v.Members, one)
	}
	return v
}

func (s *monitorServer) Watch(ctx context.Context, req *connect.Request[v1.WatchViewsRequest], out *connect.ServerStream[v1.ClusterView]) error {
	var last *v1.ClusterView
	within := time.Duration(req.Msg.AnswersWithin) * time.Millisecond
	return s.follow(ctx, func(l *look) (bool, error) {
		v := l.clusterView()
		if proto.Equal(v, last) {
			return false, nil
		}
		if within > 0 && v.Epoch > last.GetEpoch() {
			go s.expect(ctx, v, within)
		}
		last = v
		return false, out.Send(v)
	})
}

func (s *monitorServer) Records(ctx context.Context, _ *connect.Request[v1.ListRecordsRequest]) (*connect.Response[v1.ListRecordsResponse], error) {
	st, err := s.b.State(ctx)
	if err != nil {
		return nil, Answered(err)
	}
	m := &v1.ListRecordsResponse{}
	for _, id := range state.SortedKeys(st.GetDiskGroups()) {
		r := st.GetDiskGroups()[id]
		m.Records = append(m.Records, &v1.DiskGroupRecord{Group: id, Version: r.GetVersion(), Pages: r.GetPages()})
	}
	return connect.NewResponse(m), nil
}

func (s *monitorServer) WriteRecord(ctx context.Context, req *connect.Request[v1.WriteRecordRequest]) (*connect.Response[v1.WriteRecordResponse], error) {
	m := req.Msg
	// No event: the group's own history says who has changed what.
	ctx = context.WithValue(ctx, auditKey{}, nil)
	err := s.submit(ctx, &statepb.Command{Change: &statepb.Command_WriteDiskGroup{WriteDiskGroup: &statepb.WriteDiskGroup{
		Group: m.GetGroup(), Version: m.GetVersion(), Pages: m.GetPages(), Delete: m.GetDelete(),
	}}})
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.WriteRecordResponse{}), nil
}

// Audit implements apiserver.MonitorServiceHandler. Without a quorum it fails, and the volume manager repeats it.
func (s *monitorServer) Audit(ctx context.Context, req *connect.Request[v1.AuditRequest]) (
	*connect.Response[v1.AuditResponse], error,
) {
	m, caller := req.Msg, callerOf(ctx)
	if !caller.Trusted {
		return nil, fail(CodeRole, "", "only the daemons of a node report what others have done")
	}
	by := &audit.Call{
		Who: m.GetWho(), From: cmp.Or(m.GetFrom(), caller.From), Procedure: m.GetProcedure(),
		Action: m.GetAction(), Object: m.GetTarget(), Details: m.GetDetails(),
	}
	if by.Action == "" { // an older volume manager
		by.Action, by.Details = "call "+by.Procedure, []string{m.GetObject()}
	}
	e := outcome(by, m.GetFailure())
	if row, ok := eventcode.Find(m.GetEvent()); ok {
		e = &v1.Event{Severity: row.Severities[0], Code: row.Code, Message: audit.Line(m.GetObject())}
	}
	e.TimeMs = m.GetTimeMs()
	if err := s.note(ctx, e); err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.AuditResponse{}), nil
}
