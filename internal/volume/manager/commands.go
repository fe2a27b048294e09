package manager

import (
	"cmp"
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// defaultTimeout is how long a command without a deadline waits for a transient error to end: V8.
const defaultTimeout = 5 * time.Second

// A Caller asks for a command.
type Caller struct {
	// Name is for histories.
	Name string
	// Peer is true if another node asks.
	Peer bool
	// Local is true if the command must not be forwarded to another node.
	Local bool
	// Within this time the caller needs the answer; 0: it has no deadline.
	Within time.Duration
}

// request is the caller of a command that is under way, and the time until which it may wait.
type request struct {
	Caller
	until time.Duration
}

type requestKey struct{}

func requestOf(ctx context.Context) request {
	r, _ := ctx.Value(requestKey{}).(request)
	return r
}

func byCaller(ctx context.Context, action string) cause {
	return cause{cmp.Or(requestOf(ctx).Name, "root"), action}
}

// The services of the API.
type (
	diskService   struct{ *Manager }
	groupService  struct{ *Manager }
	volumeService struct{ *Manager }
	taskService   struct{ *Manager }
)

// A command carries out requests of one type.
type command struct {
	takes func(q proto.Message) bool
	run   func(ctx context.Context, q proto.Message) (proto.Message, error)
	// repeatable: doing it twice is as doing it once.
	repeatable bool
}

func once[Q, R proto.Message](run func(context.Context, Q) (R, error)) command {
	return command{
		takes: func(q proto.Message) bool { _, ok := q.(Q); return ok },
		run:   func(ctx context.Context, q proto.Message) (proto.Message, error) { return run(ctx, q.(Q)) },
	}
}

func repeatable[Q, R proto.Message](run func(context.Context, Q) (R, error)) command {
	c := once(run)
	c.repeatable = true
	return c
}

func (m *Manager) commands() []command {
	d := diskService{m}
	g := groupService{m}
	v := volumeService{m}
	t := taskService{m}
	moves := moveService{m}
	return []command{
		repeatable(d.List), once(d.Init), once(d.Clear), once(d.Identify), once(d.Share),
		repeatable(d.Resize), repeatable(d.Measure),
		once(fileSystemService{m}.Resize), once(fileSystemService{m}.Fit), repeatable(g.Reclaim),
		once(fileSystemService{m}.Freeze), once(fileSystemService{m}.Thaw),
		repeatable(pathService{m}.List), repeatable(pathService{m}.SetPath), repeatable(pathService{m}.SetPolicy),

		repeatable(g.List), repeatable(g.Show), repeatable(g.History), repeatable(g.ShowCluster), repeatable(g.Set),
		once(g.Create), once(g.Import), once(g.Deport), once(g.Destroy), once(g.Rename), once(g.SetMaster),
		once(g.AddDisk), once(g.RemoveDisk), once(g.ReplaceDisk), once(g.SetDisk),

		repeatable(v.List), repeatable(v.Show), repeatable(v.Largest), repeatable(v.Start), repeatable(v.Stop),
		repeatable(v.Attach), repeatable(v.Detach), repeatable(v.SetUser), repeatable(v.SetPlex),
		repeatable(v.Resize), repeatable(v.Scrub), repeatable(v.ListSets), repeatable(v.RunSet),
		once(v.Create), once(v.Delete), once(v.Set), once(v.AddMirror), once(v.RemoveMirror), once(v.Export),
		once(v.Unexport), once(v.ChangeSet), repeatable(v.ListDeleted), once(v.Undelete), once(v.Purge),

		repeatable(t.List), once(t.Set), repeatable(loadService{m}.Collect), repeatable(loadService{m}.Advise),
		once(moves.Relayout), repeatable(moves.Evacuate), repeatable(moves.ReportDisk),
		once(moves.Transfer), repeatable(moves.RecoverTransfer),
		repeatable(tierService{m}.Show), repeatable(tierService{m}.SetPolicy),
	}
}

// Do a request of the services in api/holdfast/v1/volumes.proto, in the calling fiber.
func (m *Manager) Do(ctx context.Context, from Caller, q proto.Message) (answer proto.Message, err error) {
	if q, ok := q.(*v1.RehearseCommandRequest); ok {
		return m.rehearse(ctx, from, q)
	}
	all := slices.Concat(m.commands(), snapshotCommands(m), replicaCommands(m))
	i := slices.IndexFunc(all, func(c command) bool { return c.takes(q) })
	if i < 0 {
		return nil, invalid("%s is not a command of the volume manager", proto.MessageName(q))
	}
	wait := defaultTimeout
	switch {
	case from.Within > 0:
		wait = from.Within - time.Second
	case mayZero(q):
		wait = 2 * iodTimeout // only the zeroing keeps its caller from setting a deadline
	case isHere(q):
		wait = iodTimeout // it may have to see a new master chosen
	}
	ctx = context.WithValue(ctx, requestKey{}, request{from, m.Now() + wait})
	m.awaitStartup(ctx, q)
	route := func() error {
		return m.repeatWhileZeroing(ctx, func() error {
			answer, err = m.route(ctx, q, all[i])
			return err
		})
	}
	if all[i].repeatable {
		err = m.retryTransient(ctx, route)
	} else {
		err = route()
	}
	switch {
	case err == nil:
		return answer, nil
	case from.Peer && isTransient(err):
		return nil, stale("%v", forCaller(err))
	}
	return nil, forCaller(err)
}

// isHere reports whether the request is about this node's own use of a volume, whichever node serves it.
func isHere(q proto.Message) bool {
	here, ok := q.(interface{ GetHere() bool })
	return ok && here.GetHere()
}

// awaitStartup delays a command until a vold that has just started has heard of its cluster, and has the groups again
// that the vold before it had. A command that takes something down does not wait for the groups, which need a lease.
func (m *Manager) awaitStartup(ctx context.Context, q proto.Message) {
	name, until := targetGroup(q), requestOf(ctx).until
	if m.InCluster && m.lookup(name) == nil {
		m.Within(ctx, min(until, m.began+defaultTimeout)-m.Now(), func() bool { return m.surveyed })
	}
	if deport, _ := q.(*v1.DeportDiskGroupRequest); name != "" && !isHere(q) && !deport.GetForce() {
		m.Within(ctx, until-m.Now(), func() bool { return m.awaits(name) == nil })
	}
}

// retryTransient repeats try while its error is transient and the caller has time: V8. Another node repeats by itself,
// as it may have to ask a third one by then.
func (m *Manager) retryTransient(ctx context.Context, try func() error) error {
	r := requestOf(ctx)
	for pause := retryFirst; ; pause = min(2*pause, retryMost/2) {
		if err := try(); !isTransient(err) || r.Peer || m.Now()+pause > r.until || !m.Sleep(ctx, pause) {
			return err
		}
	}
}
