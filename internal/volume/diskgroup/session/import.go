package session

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// ErrMember: the device is a disk of a group that was not destroyed.
var ErrMember = errors.New("it belongs to a disk group")

// reserve a group, so that it is imported once. One that is just being closed is waited for.
func (s *Set) reserve(ctx context.Context, id ondisk.ID) error {
	if !s.o.Until(ctx, func() bool { g := s.groups[id]; return g == nil || !g.closed() }) {
		return context.Cause(ctx)
	}
	if _, here := s.groups[id]; here {
		return fmt.Errorf("group %v is imported here already", id)
	}
	s.groups[id] = nil
	return nil
}

// ownRecord of a group: the host's, or its cluster's.
func (s *Set) ownRecord(ctx context.Context, group ondisk.ID, shared bool) (*Device, error) {
	if shared {
		return s.clusterRecord(ctx, group)
	}
	return s.o.Devices.Record(group)
}

// Create a group of disks that belong to none; g has its name and the disks' records. Shared: the cluster has it.
func (s *Set) Create(ctx context.Context, g *recordpb.Group, shared bool, cause *recordpb.Cause) (*Group, error) {
	host, err := s.host(shared)
	if err != nil {
		return nil, err
	}
	scan := s.Scan(ctx)
	var found []*diskgroup.Found
	for _, d := range g.GetDisks() {
		f := scan.Disk(ondisk.IDOf(d.GetId()))
		if f == nil {
			return nil, fmt.Errorf("disk %s (%x) is not here, or is there twice", d.GetName(), d.GetId())
		}
		if f.Taken() {
			return nil, fmt.Errorf("%s: %w, %s", f.Path, ErrMember, f.GetGroupName())
		}
		found = append(found, &f.Found)
	}
	if shared {
		var members []ondisk.ID
		for _, f := range found {
			members = append(members, f.Disk)
		}
		if err := s.fenced(scan, members, g); err != nil {
			return nil, err
		}
	}
	id := s.o.NewID()
	own, err := s.ownRecord(ctx, id, shared)
	if err != nil {
		return nil, err
	}
	ids := append([]ondisk.ID{id}, s.o.NewID(), s.o.NewID())
	next := func() ondisk.ID { one := ids[0]; ids = ids[1:]; return one }
	m, work, err := diskgroup.Create(g, host, append(found, &own.Found), cause, next)
	if err == nil {
		err = s.reserve(ctx, id)
	}
	var group *Group
	if err == nil {
		group = s.begun(id, shared, own.version, m, work)
		err = group.established(ctx)
	}
	if err != nil {
		if !shared {
			s.o.Devices.DropRecord(id)
		}
		return nil, err
	}
	return group, nil
}

func (s *Set) begun(id ondisk.ID, shared bool, judged uint64, m *diskgroup.Machine, work []*diskgroup.IO) *Group {
	g := &Group{
		set: s, id: id, shared: shared, judged: judged, version: judged, machine: m,
		open: map[string]Medium{}, busy: map[string]bool{}, hanging: map[string]bool{},
		worked: map[ondisk.ID]uint64{},
	}
	g.life, g.end = context.WithCancel(context.Background())
	g.start(work)
	return g
}

// established waits for the import or creation; if that fails the group is closed.
func (g *Group) established(ctx context.Context) error {
	err := g.wait(ctx)
	if err == nil {
		// A majority decides, or the cluster's record. But iod uses no disk that names another host, and a server
		// that starts anew lets in whom the disk names: so the lock is awaited on all disks that answer.
		g.Quiet(ctx)
		err = g.machine.Outcome()
	}
	if err != nil {
		g.Close()
		return err
	}
	g.set.groups[g.id] = g
	g.save()
	return nil
}

// Import a group that a scan of this moment has found, by name or identity.
func (s *Set) Import(ctx context.Context, scan *Scan, name string, o diskgroup.ImportOptions) (*Group, error) {
	host, err := s.host(o.Shared)
	if err != nil {
		return nil, err
	}
	f, err := scan.Find(name)
	if err != nil {
		return nil, err
	}
	if o.Shared {
		var members []ondisk.ID
		var config *recordpb.Group
		if f.Config != nil {
			config = f.Config.Group
		}
		for _, d := range f.Disks {
			members = append(members, d.Disk)
		}
		if err := s.fenced(scan, members, config); err != nil {
			return nil, err
		}
	}
	if err := s.reserve(ctx, f.Group); err != nil {
		return nil, err
	}
	if !o.Shared {
		f = withoutCluster(f)
	}
	own, err := s.ownRecord(ctx, f.Group, o.Shared)
	if err == nil { // it may be newer than the scan
		others := slices.DeleteFunc(slices.Clone(f.Disks), func(d *diskgroup.Found) bool { return d.Path == own.Path })
		f = diskgroup.Judge(append(others, &own.Found))[0]
	}
	var p *diskgroup.Import
	if err == nil {
		p, err = f.Plan(host, o, s.o.NewID)
	}
	if err == nil && s.o.Seize != nil {
		err = s.o.Seize(ctx, f)
	}
	if err != nil {
		delete(s.groups, f.Group)
		return nil, err
	}
	m, work := diskgroup.Start(p)
	g := s.begun(f.Group, o.Shared, own.version, m, work)
	if err := g.settle(ctx, f, scan.began); err != nil {
		g.Close()
		if g.outdated && ctx.Err() == nil {
			return s.Import(ctx, s.Scan(ctx), name, o)
		}
		return nil, err
	}
	g.start(g.machine.Adopt())
	if err := g.established(ctx); err != nil {
		return nil, err
	}
	s.o.Log.Info("disk group imported", "group", g.Config().GetName(), "id", g.id, "generation",
		g.Config().GetGeneration(), "action", g.Config().GetCause().GetAction())
	if o.Shared && diskgroup.HasCopy(g.Config(), own.Disk[:]) {
		// The cluster's record decides, and users wait for the volumes: the next change or Rescan moves the copies.
		return g, nil
	}
	// The copies may be others here than where it was: the record of this host or its cluster is one.
	if err := g.moveCopies(ctx); errors.Is(err, diskgroup.ErrTaken) {
		g.Close()
		return nil, err
	}
	return g, nil
}

// settle waits until the lock has stood for a while on disks that others may see. A host that wrote its
// own lock at the same moment finds ours then, or we find its; one that needed longer for that does not go on.
func (g *Group) settle(ctx context.Context, f *diskgroup.Finding, began time.Duration) error {
	if err := g.wait(ctx); err != nil {
		return err
	}
	s := g.set
	if g.shared {
		return nil // the cluster's record has let one host in
	}
	shared := false
	for _, d := range f.Disks {
		shared = shared || !strings.HasPrefix(d.Fingerprint, "file=")
	}
	again := f.Lock.GetState() == recordpb.LockState_LOCK_STATE_HELD && ondisk.IDOf(f.Lock.GetHost()) == s.o.Host.ID
	cleared := f.Lock.GetState() == recordpb.LockState_LOCK_STATE_HELD && !again
	if !shared && !cleared || again {
		return nil
	}
	wait := s.o.Settle
	if cleared { // that host is said to be down. If it is not, it finds this lock and stops within this time
		wait = max(wait, s.o.GiveWay)
	}
	if took := s.o.Now() - began; took > s.o.Settle {
		return fmt.Errorf("%w: writing the lock took %v, longer than the %v that other hosts wait; import the group "+
			"again", diskgroup.ErrUndecided, took.Round(time.Millisecond), s.o.Settle)
	}
	s.o.Sleep(ctx, wait)
	return context.Cause(ctx)
}
