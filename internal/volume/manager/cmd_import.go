package manager

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

func (s groupService) Import(ctx context.Context, q *v1.ImportDiskGroupRequest) (*v1.ImportDiskGroupResponse, error) {
	if err := s.rememberDisks(ctx, q.Paths); err != nil {
		return nil, err
	}
	s.awaitEnded(ctx)
	if g := s.lookup(q.Group); g != nil && !calls.RequestOf(ctx).Peer {
		return nil, g.errImported()
	}
	var g *group
	err := calls.RetryTransient(ctx, s.Scheduler, func() (err error) {
		g, err = s.obtain(ctx, q)
		for end := s.Now() + recordTimeout; errors.As(err, new(lateRecord)) && s.Now() < end; {
			if !s.Sleep(ctx, calls.RetryCalm) {
				break
			}
			g, err = s.obtain(ctx, q)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return &v1.ImportDiskGroupResponse{Group: g.info()}, nil
}

// A lateRecord is the refusal of a group that its master hands over, and has imported so lately that this node's
// record of the cluster does not show it yet. The record gets recordTimeout to catch up.
type lateRecord struct{ error }

func (e lateRecord) Unwrap() error { return e.error }

const recordTimeout = 2 * time.Second

// obtain a group: from its disks, or from the living node that has it.
func (s groupService) obtain(ctx context.Context, q *v1.ImportDiskGroupRequest) (*group, error) {
	c := s.cluster
	shared, err := c.sharedGroup(ctx, q.Group)
	switch {
	case q.Shared && err != nil:
		return nil, err
	case q.Shared && c.view == nil && s.InCluster:
		return nil, calls.Transient(errNoCluster)
	case shared == nil || q.Force || q.ClearLock:
		return s.importFound(ctx, q, nil)
	case !c.view.Lease:
		return nil, errNoLease
	case calls.RequestOf(ctx).Peer: // the master has released the group, though this node may not have read that yet
		if x := c.OtherMaster(shared); x != nil && !strings.HasSuffix(records.ByCaller(ctx, "").Actor, "@"+x.Node) {
			return nil, stale("node %s has imported disk group %s meanwhile", x.Node, shared.Config.Name)
		}
		return s.importFound(ctx, q, shared)
	}
	if master := c.OtherMaster(shared); master != nil {
		handOver := &v1.SetMasterRequest{Group: shared.ID.String(), Node: c.Node()}
		_, err := c.Forward(ctx, master, handOver, calls.ForwardTimeout)
		switch {
		case err == nil, KindOf(err) == NotFound, s.lookup(q.Group) != nil:
		case core.MemberOf(c.view, master.Node) == nil:
			s.Log.Warn("the node that has a disk group has left the cluster: it is taken from it",
				"group", q.Group, "node", master.Node)
		case KindOf(err) == Unavailable:
			return nil, calls.Transient(refused("node %s has disk group %s, and its vold does not answer: %v. If "+
				"nothing uses "+
				"the group there, --clear-lock takes it", master.Node, q.Group, err))
		default:
			return nil, err
		}
	}
	return s.importFound(ctx, q, shared)
}

// importFound imports a group as a scan finds it. shared is the cluster's record of it, if that decides.
func (s groupService) importFound(
	ctx context.Context, q *v1.ImportDiskGroupRequest, shared *session.SharedGroup,
) (*group, error) {
	s.awaitEnded(ctx)
	defer s.Lock(&s.admin)()
	if g := s.lookup(q.Group); g != nil {
		return g, context.Cause(g.life)
	}
	scan := s.set.Scan(ctx)
	name, after := q.Group, (*recordpb.Lock)(nil)
	if shared != nil {
		name, after = shared.ID.String(), shared.Lock // disks of other machines may have a group of the same name
	}
	found, err := scan.Find(name)
	withheld := withheldDisks(scan, name)
	switch {
	case errors.Is(err, session.ErrNoGroup) && withheld != "" && after == nil:
		return nil, refused("disk group %s can't be imported yet: %s", q.Group, withheld)
	case errors.Is(err, session.ErrNoGroup) && after != nil:
		return nil, calls.Transient(notFound("%v: %s; holdfast disk list shows what this node sees",
			session.ErrNoGroup, q.Group))
	case errors.Is(err, session.ErrNoGroup):
		return nil, notFound("%v; files and NBD servers are named the first time: holdfast dg import %s PATH..., or "+
			"for a shared group holdfast disk share PATH on the node of each disk", err, q.Group)
	case err != nil:
		return nil, notFound("%v", err)
	}
	if shared != nil && q.NewName != "" && q.NewName != shared.Config.Name {
		if err := s.cluster.checkNoClusterFS(ctx, shared.Config.Name, shared.Config.Volumes); err != nil {
			return nil, err
		}
	}
	o, err := s.importOptions(ctx, q, found)
	if err != nil {
		return nil, err
	}
	if shared == nil && !q.Force && !q.ClearLock && !s.cluster.host(found).Cluster.IsZero() {
		if g, err := s.cluster.sharedGroup(ctx, found.Group.String()); err != nil || s.cluster.OtherMaster(g) != nil {
			return nil, stale("another node may have disk group %s, and has not been asked: try again", found.Name)
		}
	}
	o.After = after
	imported, err := s.set.Import(ctx, scan, found.Group.String(), o)
	switch {
	case after != nil && calls.RequestOf(ctx).Peer && errors.Is(err, diskgroup.ErrInUse):
		return nil, lateRecord{calls.Transient(refused("%v", err))}
	case err != nil && after != nil && importMayHeal(err):
		return nil, calls.Transient(refused("%v", err))
	case errors.Is(err, diskgroup.ErrMissing) && withheld != "":
		return nil, refused("disk group %s can't be imported yet: %s", q.Group, withheld)
	case err != nil:
		return nil, refused("%v", err)
	case q.Adopt:
		scan = s.set.Scan(ctx) // the copies are the disks now
	}
	g := s.add(imported, scan)
	defer g.start()
	if q.NoStart { // before iod hears of them
		defer s.Lock(&g.change)()
		next := proto.CloneOf(g.Config())
		for _, v := range next.Volumes {
			replicaNeeds := v.Binding != nil || v.Snapshot.GetMark() != "" && v.Snapshot.Use != 0
			v.Stopped = records.CheckUsable(next, v) == nil && !replicaNeeds
		}
		if err := g.commit(ctx, next, records.ByCaller(ctx, "dg import --no-start")); err != nil {
			return nil, refused("disk group %s is imported, and its volumes are not recorded as stopped: %v",
				next.Name, err)
		}
	}
	return g, nil
}

// importMayHeal reports whether the import of a shared group has failed for a reason that needs no person.
func importMayHeal(err error) bool {
	return calls.IsTransient(err) || errors.Is(err, diskgroup.ErrInUse) || errors.Is(err, session.ErrNoGroup)
}

func (s groupService) importOptions(
	ctx context.Context, q *v1.ImportDiskGroupRequest, found *diskgroup.Finding,
) (o diskgroup.ImportOptions, err error) {
	ours := !s.cluster.host(found).Cluster.IsZero()
	o = diskgroup.ImportOptions{
		Cause: s.causeRecord(records.ByCaller(ctx, "dg import "+q.Group)), Clear: q.ClearLock, Force: q.Force,
		Temporary: q.Temporary, Rename: q.NewName, Adopt: q.Adopt,
		Shared:    q.Shared || ours || s.cluster.inherits(found),
		Destroyed: q.Group == found.Group.String(), // who names a destroyed group by its identity means it
	}
	if name := cmp.Or(o.Rename, found.Name); s.lookup(name) != nil {
		return o, refused("a disk group %s is imported here already: give this one another name with --as", name)
	}
	if calls.RequestOf(ctx).Peer && !ours {
		return o, refused("disk group %s is not the cluster's: its own node has to import it first", found.Name)
	}
	if q.Side != "" {
		o.Choose, err = sideOf(found, q.Side)
	}
	if q.Restore != 0 && err == nil {
		o.Restore, err = s.rollBack(found, q.Restore, q.Force)
	}
	return o, err
}

func (s groupService) Deport(ctx context.Context, q *v1.DeportDiskGroupRequest) (*v1.DeportDiskGroupResponse, error) {
	unlock := s.Lock(&s.admin)
	if g := s.awaits(q.Name); g != nil && q.Name != "" && q.Force { // its lock stays, and its cluster places it
		defer unlock()
		s.givenUp[g.ID] = true
		s.stopAwaiting(g.ID)
		return &v1.DeportDiskGroupResponse{}, s.cutOff(ctx, g.Config)
	}
	if q.Force && s.forgetAbsent(q.Name) {
		defer unlock()
		return &v1.DeportDiskGroupResponse{}, s.storeExpected()
	}
	o := session.DeportOptions{Cause: s.causeRecord(records.ByCaller(ctx, "dg deport "+q.Name))}
	g, err := s.group(q.Name)
	if err == nil && q.ToHost != "" {
		if o.To.ID, err = ondisk.ParseID(q.ToHost); err != nil {
			err = invalid("--to %s: %v; the other machine's identity is in its host-id file", q.ToHost, err)
		}
	}
	if err == nil && q.NewName != "" {
		err = s.rename(ctx, g, q.NewName)
	}
	unlock()
	if err != nil {
		return nil, err
	}
	_ = calls.RetryTransient(ctx, s.Scheduler, func() error {
		defer s.Lock(&s.admin)()
		defer s.Lock(&g.change)()
		err = g.release(ctx, q.Force, o)
		if g.life.Err() != nil {
			return nil // there is nothing left to try
		}
		return err
	})
	s.awaitEnded(ctx)
	return &v1.DeportDiskGroupResponse{}, err
}

func (s groupService) Destroy(
	ctx context.Context, q *v1.DestroyDiskGroupRequest,
) (*v1.DestroyDiskGroupResponse, error) {
	defer s.Lock(&s.admin)()
	g, err := s.group(q.Name)
	if err != nil && q.Force {
		err = s.cluster.giveUp(ctx, q.Name, err)
		return &v1.DestroyDiskGroupResponse{}, err
	}
	if err != nil {
		return nil, err
	}
	if err := g.CheckNoClusterFS(ctx, g.Config().Volumes...); err != nil {
		return nil, err
	}
	defer s.Lock(&g.change)()
	if err := checkNoTransfer(g.Config()); err != nil {
		return nil, err
	}
	if n := len(g.Config().Volumes); n > 0 && !q.Force {
		return nil, refused("disk group %s has %d volumes: delete them first, or --force", q.Name, n)
	}
	o := session.DeportOptions{Cause: s.causeRecord(records.ByCaller(ctx, "dg destroy "+q.Name)), Destroy: true}
	return &v1.DestroyDiskGroupResponse{}, g.release(ctx, false, o)
}

// sideOf a disk that is given by its name or identity.
func sideOf(f *diskgroup.Finding, disk string) (id ondisk.ID, err error) {
	for _, d := range f.Disks {
		if d.GetDiskName() == disk && disk != "" {
			if !id.IsZero() {
				return id, refused("several disks were called %s: name one by its identity; holdfast inspect disk "+
					"PATH shows it", disk)
			}
			id = d.Disk
		}
	}
	if id.IsZero() {
		if id, err = ondisk.ParseID(disk); err != nil {
			return id, invalid("--side %s: no disk of group %s that is here has that name, and it is not a disk "+
				"identity", disk, f.Name)
		}
	}
	return id, nil
}
