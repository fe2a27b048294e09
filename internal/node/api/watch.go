package api

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/secret"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

const (
	// aliveEvery a watcher gets a message, so that it can tell a quiet cluster from a dead node.
	aliveEvery = 2 * time.Second
	// lookEvery the status is made without a change of the state, since it has sentences about times.
	lookEvery = 10 * time.Second
	// framePause at least lies between two frames.
	framePause = 20 * time.Millisecond
)

// statusServer makes each status once for all watchers, and only while there are any.
type statusServer struct {
	*server
	mu       sync.Mutex
	watchers int
	stop     context.CancelFunc
	newest   *frame
}

// A frame is a status that nobody changes. It shares each unchanged group with the frame before.
type frame struct {
	state  *statepb.State
	status *v1.StatusResponse
	atRisk bool
	// passed is closed when there is a newer frame, or will be none.
	passed chan struct{}
}

// join the watchers. The first frame may be empty.
func (s *statusServer) join() (leave func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.watchers++; s.stop == nil {
		var ctx context.Context
		ctx, s.stop = context.WithCancel(context.Background())
		s.newest = &frame{passed: make(chan struct{})}
		go s.film(ctx, s.newest)
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.watchers--; s.watchers == 0 && s.stop != nil {
			s.stop()
			s.stop, s.newest = nil, nil
		}
	}
}

// film makes frames until ctx ends or the node fails.
func (s *statusServer) film(ctx context.Context, last *frame) {
	ticks, err := s.b.Watch(ctx)
	for err == nil {
		began := time.Now()
		var l *look
		if l, err = s.look(ctx); err != nil {
			break
		}
		f := &frame{state: l.State, status: secret.Hide(l.status()), atRisk: l.facts().AtRisk(),
			passed: make(chan struct{})}
		before := groupsByName(last.status)
		for i, g := range f.status.Groups {
			if old := before[g.Name]; proto.Equal(old, g) {
				f.status.Groups[i] = old
			}
		}
		if f.state != last.state || !proto.Equal(f.status, last.status) {
			s.mu.Lock()
			if ctx.Err() == nil {
				s.newest = f
			}
			s.mu.Unlock()
			close(last.passed)
			last = f
		}
		time.Sleep(max(framePause, min(lookPause*time.Since(began), 2*time.Second)))
		select {
		case <-ticks:
		case <-time.After(lookEvery):
		}
		err = ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if ctx.Err() == nil {
		s.stop()
		s.stop, s.newest = nil, nil
	}
	close(last.passed)
}

func groupsByName(st *v1.StatusResponse) map[string]*v1.GroupInfo {
	all := make(map[string]*v1.GroupInfo, len(st.GetGroups()))
	for _, g := range st.GetGroups() {
		all[g.GetName()] = g
	}
	return all
}

// since returns what a watcher lacks who has the older status.
func (f *frame) since(older *v1.StatusResponse) *v1.WatchStatusResponse {
	st, before := f.status, groupsByName(older)
	msg := &v1.WatchStatusResponse{
		RequireReason: f.state.GetCluster().GetConsole().GetRequireReason(),
		AtRisk:        f.atRisk,
		Status: &v1.StatusResponse{Source: st.Source, Cluster: st.Cluster, Epoch: st.Epoch, Health: st.Health,
			ConfigRevision: st.ConfigRevision, Verdict: st.Verdict, Nodes: st.Nodes, Failed: st.Failed,
			Conditions: st.Conditions, Operations: st.Operations, Sites: st.Sites, GlobalGroups: st.GlobalGroups,
			Notes: st.Notes},
	}
	for _, g := range st.Groups {
		if before[g.Name] != g {
			msg.Status.Groups = append(msg.Status.Groups, g)
		}
		delete(before, g.Name)
	}
	msg.RemovedGroups = state.SortedKeys(before)
	return msg
}

// Watch skips the frames that a slow watcher has missed.
func (s *statusServer) Watch(ctx context.Context, _ *connect.Request[v1.WatchStatusRequest],
	out *connect.ServerStream[v1.WatchStatusResponse],
) error {
	defer s.join()()
	var sent *v1.StatusResponse
	for {
		s.mu.Lock()
		f := s.newest
		s.mu.Unlock()
		if f == nil {
			return fail(CodeUnreachable, "ask another node", "this node has no status at the moment")
		}
		msg := &v1.WatchStatusResponse{}
		if f.status != sent {
			if err := stillAllowed(ctx, f.state); err != nil {
				return err
			}
			msg, sent = f.since(sent), f.status
		}
		if sent != nil {
			if err := out.Send(msg); err != nil {
				return err
			}
		}
		select {
		case <-f.passed:
		case <-time.After(aliveEvery):
		case <-ctx.Done():
			return ended(ctx)
		}
	}
}

// thinking are the services whose answers run the planner, or read a week of files.
var thinking = []string{"ExplainService/", "SimulateService/", "HistoryService/"}

// takeTurn lets one session at a time use a thinking service, with a rest after each: many viewers ask at the same
// moment, which is when the engine has work.
func (s *server) takeTurn(ctx context.Context, spec connect.Spec) (done func(), err error) {
	thinks := func(service string) bool { return strings.HasPrefix(procedureName(spec), service) }
	if !callerOf(ctx).Session || !slices.ContainsFunc(thinking, thinks) {
		return func() {}, nil
	}
	select {
	case s.turn <- struct{}{}:
	case <-ctx.Done():
		return nil, connect.NewError(connect.CodeCanceled, ctx.Err())
	}
	began := time.Now()
	return func() { time.AfterFunc(min(2*time.Since(began), maxRest), func() { <-s.turn }) }, nil
}
