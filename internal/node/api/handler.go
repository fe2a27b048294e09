package api

import (
	"context"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/linux/footprint"
	"github.com/holdfast-ha/holdfast/internal/node/operation/runhost"
	"github.com/holdfast-ha/holdfast/internal/node/service"
)

// submitFor is how long a change may take to be committed when its caller sets no shorter limit.
const submitFor = 15 * time.Second

// NewHandler serves all services for b. who says who makes a request; the
// listeners have proved it.
func NewHandler(b Backend, who func(*http.Request) Caller) http.Handler {
	return NewHandlerAt(b, who, time.Now)
}

// NewHandlerAt is NewHandler with a clock.
func NewHandlerAt(b Backend, who func(*http.Request) Caller, now func() time.Time) http.Handler {
	s := &server{b: b, now: now, mishaps: mishaps{by: map[string]*mishapCount{}}, turn: make(chan struct{}, 1)}
	s.watched = &statusServer{server: s}
	return &door{b: b, who: who,
		large: s.services(MaxRequest), medium: s.services(maxUserDocuments), small: s.services(maxPlainRequest)}
}

// services for requests of at most so many bytes.
func (s *server) services(limit int) http.Handler {
	mux := http.NewServeMux()
	opts := []connect.HandlerOption{
		connect.WithReadMaxBytes(limit), connect.WithRecover(recovered), connect.WithInterceptors(&access{s: s}),
	}
	mux.Handle(apiserver.NewClusterServiceHandler(&clusterServer{s}, opts...))
	mux.Handle(apiserver.NewUserServiceHandler(&userServer{s}, opts...))
	mux.Handle(apiserver.NewNodeServiceHandler(&nodeServer{s}, opts...))
	mux.Handle(apiserver.NewLinkServiceHandler(&linkServer{s}, opts...))
	mux.Handle(apiserver.NewQuorumServiceHandler(&quorumServer{s}, opts...))
	mux.Handle(apiserver.NewFenceServiceHandler(&fenceServer{s}, opts...))
	mux.Handle(apiserver.NewGroupServiceHandler(&groupServer{s}, opts...))
	mux.Handle(apiserver.NewResourceServiceHandler(&resourceServer{s}, opts...))
	mux.Handle(apiserver.NewSignalServiceHandler(&signalServer{s}, opts...))
	mux.Handle(apiserver.NewNodeAttributeServiceHandler(&nodeAttributeServer{s}, opts...))
	mux.Handle(apiserver.NewTypeServiceHandler(&typeServer{s}, opts...))
	mux.Handle(apiserver.NewConfigServiceHandler(&configServer{s}, opts...))
	mux.Handle(apiserver.NewEventServiceHandler(&eventServer{s}, opts...))
	mux.Handle(apiserver.NewNotifierServiceHandler(&notifierServer{s}, opts...))
	mux.Handle(apiserver.NewExplainServiceHandler(&explainServer{s}, opts...))
	mux.Handle(apiserver.NewMapServiceHandler(&mapServer{s}, opts...))
	mux.Handle(apiserver.NewSimulateServiceHandler(&simulateServer{s}, opts...))
	mux.Handle(apiserver.NewOperationServiceHandler(&operationServer{s}, opts...))
	mux.Handle(apiserver.NewMonitorServiceHandler(&monitorServer{server: s, news: make(chan struct{})}, opts...))
	mux.Handle(apiserver.NewClusterFSServiceHandler(&clusterFSServer{s}, opts...))
	mux.Handle(apiserver.NewLockspaceServiceHandler(&lockspaceServer{s}, opts...))
	mux.Handle(apiserver.NewStatusServiceHandler(s.watched, opts...))
	mux.Handle(apiserver.NewHistoryServiceHandler(&historyServer{s}, opts...))
	mux.Handle(apiserver.NewDocumentServiceHandler(documentServer{}, opts...))
	mux.Handle(apiserver.NewSignInServiceHandler(&signInServer{s}, opts...))
	mux.Handle(apiserver.NewGlobalServiceHandler(&globalServer{s}, opts...))
	mux.Handle(apiserver.NewRecipeServiceHandler(&recipeServer{s}, opts...))
	mux.Handle(apiserver.NewRecipeWorkServiceHandler(&recipeWorkServer{s}, opts...))
	mux.Handle(apiserver.NewFootprintServiceHandler(footprint.Service{}, opts...))
	s.volumeCalls(mux, opts)
	runServer{s}.handle(nodeMux{s, mux, opts})
	s.machineCalls(mux, opts)
	s.contentCalls(mux, opts)
	s.backupCalls(mux, opts)
	return mux
}

func recovered(_ context.Context, spec connect.Spec, _ http.Header, r any) error {
	return fail(CodeInternal, "", "%s: %v", spec.Procedure, r)
}

type server struct {
	b       Backend
	now     func() time.Time
	mishaps mishaps
	// owed counts the events that wait for a quorum.
	owed atomic.Int32
	// turn is full while a session thinks; see takeTurn.
	turn    chan struct{}
	watched *statusServer
	runs    service.Runs
	backups backupWork
	// ownHost serves a backend that is no RunBackend.
	ownHost  *runhost.Host
	hostOnce sync.Once
}

// look is one consistent view for the answer to a read.
type look struct {
	*statepb.State
	local *Local
	// now, by the clock of this node.
	now time.Time
	// loads of all nodes, once somebody has asked.
	loads map[string][]*v1.LoadInfo
	// leaderships of all leader groups, once somebody has asked.
	leaderships map[string]*v1.Leadership
}

func (s *server) look(ctx context.Context) (*look, error) {
	st, err := s.b.State(ctx)
	if err != nil {
		return nil, Answered(err)
	}
	local, err := s.b.Local(ctx)
	if err != nil {
		return nil, Answered(err)
	}
	return &look{State: st, local: local, now: s.now()}, nil
}

// quorum says whether what this node has applied is how things are (S3).
func (l *look) quorum() bool { return l.local.Lease.Held && l.local.Leader != "" }

func (l *look) source() *v1.Source {
	src := &v1.Source{
		Node: l.local.Node, AppliedIndex: l.local.AppliedIndex, Quorum: l.quorum(), Leader: l.local.Leader, Version: l.local.Version,
	}
	if !src.Quorum {
		src.Note = "no quorum: this is what " + l.local.Node + " last knew"
		if l.local.Lease.Held {
			src.Note = "no leader at the moment: this is what " + l.local.Node + " last knew"
		}
	}
	return src
}

// submit has a command committed (S1).
func (s *server) submit(ctx context.Context, c *statepb.Command) error {
	_, err := s.propose(ctx, c)
	return err
}

// propose is submit that returns the number of the operation that the command has started.
func (s *server) propose(ctx context.Context, c *statepb.Command) (operation uint64, err error) {
	if err := s.requireLease(ctx); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, submitFor)
	defer cancel()
	c.TimeMs = s.now().UnixMilli()
	c.Audit = Recorded(callOf(ctx))
	operation, err = s.b.Submit(ctx, c)
	return operation, Answered(err)
}

// operate starts an operation and returns it with its number.
func (s *server) operate(ctx context.Context, op *v1.Operation) (*v1.Operation, error) {
	if err := s.checkKeys(ctx, plannedMove(op)); err != nil {
		return nil, err
	}
	if err := s.requireUnpaused(ctx, op.GetGroup()); err != nil {
		return nil, err
	}
	c := &statepb.Command{Change: &statepb.Command_Operate{Operate: &statepb.Operate{Operation: op}}}
	id, err := s.propose(ctx, c)
	if err != nil {
		return nil, err
	}
	after, err := s.b.State(ctx)
	if err != nil && ctx.Err() == nil && op.GetKind() == v1.OperationKind_OPERATION_KIND_NODE_STOP {
		// It was committed, and this very daemon has ended by it.
		op.Id, op.State, op.Message = id, v1.OperationState_OPERATION_STATE_DONE, op.GetNode()+" has left the cluster"
		return op, nil
	}
	if err != nil {
		return nil, Answered(err)
	}
	return (&look{State: after}).operation(id)
}

// notFound says that a name does not exist, and which one was perhaps meant.
func notFound[V any](what, name string, all map[string]V) error {
	var names []string
	for n := range all {
		names = append(names, n)
	}
	return fail(CodeNotFound, protoyaml.DidYouMean(name, names, what+"s"), "there is no %s %q", what, name)
}

func (l *look) node(name string) (*v1.Node, error) {
	if n := l.GetNodes()[name]; n != nil {
		return n, nil
	}
	return nil, notFound("node", name, l.GetNodes())
}

// anyNode is like node, but the name may be empty.
func (l *look) anyNode(name string) error {
	if name == "" {
		return nil
	}
	_, err := l.node(name)
	return err
}

func (l *look) group(name string) (*v1.Group, error) {
	if g := l.GetGroups()[name]; g != nil {
		return g, nil
	}
	return nil, notFound("group", name, l.GetGroups())
}

// resource finds a resource; the group may be left out.
func (l *look) resource(group, name string) (*v1.Group, *v1.Resource, error) {
	all := map[string]bool{}
	for _, g := range sortedValues(l.GetGroups()) {
		if group != "" && g.GetName() != group {
			continue
		}
		for _, r := range g.GetResources() {
			if r.GetName() == name {
				return g, r, nil
			}
			all[r.GetName()] = true
		}
	}
	if group != "" {
		if _, err := l.group(group); err != nil {
			return nil, nil, err
		}
	}
	return nil, nil, notFound("resource", name, all)
}
