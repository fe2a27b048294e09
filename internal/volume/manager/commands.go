package manager

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
)

// The services of the API.
type (
	diskService   struct{ *Manager }
	groupService  struct{ *Manager }
	volumeService struct{ *Manager }
	taskService   struct{ *Manager }
)

func (m *Manager) commands() []calls.Command {
	d := diskService{m}
	g := groupService{m}
	v := volumeService{m}
	t := taskService{m}
	moves := moveService{m}
	return []calls.Command{
		calls.Repeatable(d.List), calls.Once(d.Init), calls.Once(d.Clear), calls.Once(d.Identify), calls.Once(d.Share),
		calls.Repeatable(d.Resize), calls.Repeatable(d.Measure),
		calls.Once(fileSystemService{m}.Resize), calls.Once(fileSystemService{m}.Fit), calls.Repeatable(g.Reclaim),
		calls.Once(m.freezes.Freeze), calls.Once(m.freezes.Thaw),
		calls.Repeatable(pathService{m}.List), calls.Repeatable(pathService{m}.SetPath),
		calls.Repeatable(pathService{m}.SetPolicy),

		calls.Repeatable(g.List), calls.Repeatable(g.Show), calls.Repeatable(g.History),
		calls.Repeatable(g.ShowCluster), calls.Repeatable(g.Set),
		calls.Once(g.Create), calls.Once(g.Import), calls.Once(g.Deport), calls.Once(g.Destroy), calls.Once(g.Rename),
		calls.Once(g.SetMaster),
		calls.Once(g.AddDisk), calls.Once(g.RemoveDisk), calls.Once(g.ReplaceDisk), calls.Once(g.SetDisk),

		calls.Repeatable(v.List), calls.Repeatable(v.Show), calls.Repeatable(v.Largest), calls.Repeatable(v.Start),
		calls.Repeatable(v.Stop),
		calls.Repeatable(v.Attach), calls.Repeatable(v.Detach), calls.Repeatable(v.SetUser),
		calls.Repeatable(v.SetPlex),
		calls.Repeatable(v.Resize), calls.Repeatable(v.Scrub), calls.Repeatable(v.ListSets), calls.Repeatable(v.RunSet),
		calls.Once(v.Create), calls.Once(v.Delete), calls.Once(v.Set), calls.Once(v.AddMirror),
		calls.Once(v.RemoveMirror), calls.Once(v.Export),
		calls.Once(v.Unexport), calls.Once(v.ChangeSet), calls.Repeatable(v.ListDeleted), calls.Once(v.Undelete),
		calls.Once(v.Purge),

		calls.Repeatable(t.List), calls.Once(t.Set), calls.Repeatable(loadService{m}.Collect),
		calls.Repeatable(loadService{m}.Advise),
		calls.Once(moves.Relayout), calls.Repeatable(moves.Evacuate), calls.Repeatable(moves.ReportDisk),
		calls.Once(moves.Transfer), calls.Repeatable(moves.RecoverTransfer),
		calls.Repeatable(tierService{m}.Show), calls.Repeatable(tierService{m}.SetPolicy),
	}
}

// Do a request of the services in api/holdfast/v1/volumes.proto, in the calling fiber.
func (m *Manager) Do(ctx context.Context, from Caller, q proto.Message) (answer proto.Message, err error) {
	if q, ok := q.(*v1.RehearseCommandRequest); ok {
		return m.rehearse(ctx, from, q)
	}
	all := slices.Concat(m.commands(), m.keyCommands(), m.snapshots.Commands(), m.sites.Commands())
	i := slices.IndexFunc(all, func(c calls.Command) bool { return c.Takes(q) })
	if i < 0 {
		return nil, invalid("%s is not a command of the volume manager", proto.MessageName(q))
	}
	wait := calls.DefaultTimeout
	switch {
	case from.Within > 0:
		wait = from.Within - time.Second
	case mayZero(q):
		wait = 2 * calls.IodTimeout // only the zeroing keeps its caller from setting a deadline
	case isHere(q):
		wait = calls.IodTimeout // it may have to see a new master chosen
	}
	ctx = calls.WithRequest(ctx, calls.Request{Caller: from, Until: m.Now() + wait})
	m.awaitStartup(ctx, q)
	route := func() error {
		return m.repeatWhileZeroing(ctx, func() error {
			answer, err = m.route(ctx, q, all[i])
			return err
		})
	}
	if all[i].Repeatable {
		err = calls.RetryTransient(ctx, m.Scheduler, route)
	} else {
		err = route()
	}
	switch {
	case err == nil:
		return answer, nil
	case from.Peer && calls.IsTransient(err):
		return nil, stale("%v", calls.ForCaller(err))
	}
	return nil, calls.ForCaller(err)
}

// isHere reports whether the request is about this node's own use of a volume, whichever node serves it.
func isHere(q proto.Message) bool {
	here, ok := q.(interface{ GetHere() bool })
	return ok && here.GetHere()
}

// awaitStartup delays a command until a vold that has just started has heard of its cluster, and has the groups again
// that the vold before it had. A command that takes something down does not wait for the groups, which need a lease.
func (m *Manager) awaitStartup(ctx context.Context, q proto.Message) {
	name, until := targetGroup(q), calls.RequestOf(ctx).Until
	if m.InCluster && m.lookup(name) == nil {
		m.Within(ctx, min(until, m.began+calls.DefaultTimeout)-m.Now(), func() bool { return m.surveyed })
	}
	if deport, _ := q.(*v1.DeportDiskGroupRequest); name != "" && !isHere(q) && !deport.GetForce() {
		m.Within(ctx, until-m.Now(), func() bool { return m.awaits(name) == nil })
	}
}
