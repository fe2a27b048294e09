package manager

import (
	"bytes"
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A transfer takes disks and their volumes, the cargo, from one group to another. Each step is one transaction, and the
// records alone say which is next. docs/design/relayout.md has the argument.
//
//	T1  The target records the cargo, and so reserves its names and the room for its records.
//	T2  The source gives up the cargo. This decides the transfer.
//	T3  The target records that, once no import of the source needs the disks. The source of a join then ends.
//	T4  The target writes its name on the disks, and takes the cargo. A split has no T1 and T3, and creates it here.
//	T5  The source forgets the transfer.
type transfer struct {
	*recordpb.Transfer
	m   *Manager
	why records.Cause
	// force: a person has given up what is missing.
	force bool
}

// resumeTransfer of the group, if it has one. It imports the other group if that has lost its master.
func (g *group) resumeTransfer(why records.Cause, force bool) error {
	m, t := g.m, g.Config().Transfer
	if t == nil {
		return nil
	}
	for _, id := range [][]byte{t.Source, t.Target} {
		other, _ := m.cluster.sharedGroup(m.life, ondisk.IDOf(id).String())
		if other == nil || other.Lock.GetState() != recordpb.LockState_LOCK_STATE_HELD {
			continue
		}
		if g.Shared() && g.life.Err() == nil && m.cluster.OtherMaster(other) == nil && m.cluster.view.GetLease() {
			if err := m.importShared(m.life, other.ID, other.Lock, why); err != nil {
				return err
			}
		}
	}
	defer m.Lock(&m.admin)()
	return transfer{t, m, why, force}.conclude()
}

// side of the transfer, if that group is imported here, and its record of the transfer, if it has one.
func (t transfer) side(id []byte) (*group, *recordpb.Transfer) {
	g := t.m.lookup(ondisk.IDOf(id).String())
	if g == nil || !bytes.Equal(g.Config().Transfer.GetId(), t.Id) {
		return g, nil
	}
	return g, proto.CloneOf(g.Config().Transfer)
}

// conclude the transfer: all of the cargo moves, or none. The caller has m.admin.
func (t transfer) conclude() (err error) {
	for err == nil {
		source, given := t.side(t.Source)
		target, expected := t.side(t.Target)
		switch {
		case given == nil && expected == nil:
			return nil
		case given != nil && !t.Join && !source.LetGo(t.m.life):
			err = refused("too few disks of group %s have its last change yet", t.SourceName)
		case expected.GetReleased():
			err = t.receive(source, target, expected)
		case given != nil:
			err = t.deliver(source, target, given)
		case source != nil:
			// A transaction whose outcome is unknown could still turn up, until a later one is decided (G8).
			if err = t.commit(source, func(*recordpb.Group) {}); err == nil {
				err = t.forget(target)
			}
		case t.force && t.vanished(t.Source):
			err = t.forget(target)
		default:
			err = t.needs(t.SourceName)
		}
	}
	return err
}

// deliver the cargo that the source has given up, or find that it has arrived.
func (t transfer) deliver(source, target *group, given *recordpb.Transfer) error {
	scan := t.m.set.Scan(t.m.life)
	found, _ := scan.Find(ondisk.IDOf(t.Target).String())
	given.Cargo.Epoch = source.Config().Epoch
	switch {
	case t.arrived(scan, target, found):
		return t.forget(source) // T5
	case target != nil:
		if other := target.Config().Transfer; other != nil && !bytes.Equal(other.Id, t.Id) {
			return checkNoTransfer(target.Config())
		}
		given.Released = true
		return t.commit(target, func(next *recordpb.Group) { next.Transfer = given }) // T3
	case t.Split:
		return t.create(scan, found, given, source.Shared())
	case !t.force || !t.vanished(t.Target):
		return t.needs(t.TargetName)
	case t.Join:
		given.Cargo.Disks = nil // the source still has them
	}
	return t.load(scan, source, given.Cargo)
}

// arrived reports whether the target has taken the cargo. It may have passed disks on since, or freed them.
func (t transfer) arrived(scan *session.Scan, target *group, found *diskgroup.Finding) bool {
	var decided *recordpb.Group
	if target != nil {
		decided = target.Config()
	} else if found != nil && found.Decided {
		decided = found.Config.Group
	}
	if decided == nil || bytes.Equal(decided.Transfer.GetId(), t.Id) {
		return false
	}
	return t.Split || slices.ContainsFunc(t.Cargo.Disks, func(r *recordpb.Disk) bool {
		d := scan.Disk(ondisk.IDOf(r.Id))
		return layout.DiskByID(decided, r.Id) != nil ||
			target != nil && d != nil && !bytes.Equal(d.GetGroup(), t.Source)
	})
}

// create the target of a split, or import what an earlier attempt has left of it: T4.
func (t transfer) create(scan *session.Scan, found *diskgroup.Finding, given *recordpb.Transfer, shared bool) error {
	m := t.m
	var made *session.Group
	var err error
	if found != nil && found.Config != nil {
		o := diskgroup.ImportOptions{Cause: m.causeRecord(t.why), Shared: shared, After: found.Lock}
		made, err = m.set.Import(m.life, scan, found.Group.String(), o)
	} else if err = t.checkCargoDisks(scan, given.Cargo); err == nil {
		made, err = m.set.Split(m.life, scan, given, shared, m.causeRecord(t.why))
	}
	if err == nil {
		m.add(made, m.set.Scan(m.life)).start()
	}
	return err
}

// receive the cargo that the target knows to be released, after what has to come first.
func (t transfer) receive(source, target *group, expected *recordpb.Transfer) error {
	m := t.m
	cargo := expected.Cargo
	id := ondisk.IDOf(t.Source).String()
	scan := m.set.Scan(m.life)
	if f, _ := scan.Find(id); f != nil && f.Config != nil && f.Config.Generation > cargo.Generation &&
		!bytes.Equal(f.Config.Transfer.GetId(), t.Id) {
		return t.forget(target) // the source was forced to take the cargo back
	}
	if t.Join && source != nil {
		defer m.Lock(&source.change)()
		return source.release(m.life, false, session.DeportOptions{Cause: m.causeRecord(t.why), Destroy: true})
	}
	if !target.Shared() {
		return t.load(scan, target, cargo)
	}
	if left, err := m.cluster.sharedGroup(m.life, id); err != nil || t.Join && left != nil {
		return cmp.Or(err, t.needs(t.SourceName))
	}
	epoch := cargo.Epoch
	for _, r := range cargo.Disks {
		if d := scan.Disk(ondisk.IDOf(r.Id)); d != nil && bytes.Equal(d.GetGroup(), t.Source) {
			epoch = max(epoch, d.GetLock().GetEpoch())
		}
	}
	if target.Config().Epoch <= epoch {
		return target.raiseEpoch(epoch, t.why)
	}
	return t.load(scan, target, cargo)
}

// load the cargo into a group, and serve its volumes: T4.
func (t transfer) load(scan *session.Scan, g *group, cargo *recordpb.Group) error {
	if err := t.checkCargoDisks(scan, cargo); err != nil {
		return err
	}
	defer t.m.Lock(&g.change)()
	next := proto.CloneOf(g.Config())
	next.Transfer = nil
	layout.Load(next, cargo)
	if err := g.commit(t.m.life, next, t.why); err != nil {
		return err
	}
	for _, d := range cargo.Disks {
		delete(g.disks, string(d.Id)) // it may have been here before
	}
	g.applyScan(t.m.life, scan, next)
	g.realign(t.m.life)
	g.tendWakeups++
	return nil
}

// checkCargoDisks refuses a cargo whose disks are missing. With force, it marks them as removed.
func (t transfer) checkCargoDisks(scan *session.Scan, cargo *recordpb.Group) error {
	for _, r := range cargo.Disks {
		d := scan.Disk(ondisk.IDOf(r.Id))
		r.Removed = d == nil || d.Clone() || !records.ContainsID([][]byte{t.Source, t.Target}, d.GetGroup())
		if r.Removed && !t.force {
			return refused("%s: bring it back, or go on without it: holdfast dg recover --force",
				records.MissingDisk(r.Name))
		}
	}
	return nil
}

// commit a change that touches no volume.
func (t transfer) commit(g *group, f func(next *recordpb.Group)) error {
	defer t.m.Lock(&g.change)()
	next := proto.CloneOf(g.Config())
	f(next)
	return g.commit(t.m.life, next, t.why)
}

func (t transfer) forget(g *group) error {
	return t.commit(g, func(next *recordpb.Group) { next.Transfer = nil })
}

// vanished reports whether no disk that is here names the group.
func (t transfer) vanished(group []byte) bool {
	return !slices.ContainsFunc(t.m.set.Scan(t.m.life).Devices, func(d *session.Device) bool {
		return d.Err == nil && !d.Own && !d.Cluster && bytes.Equal(d.GetGroup(), group)
	})
}

func (t transfer) needs(group string) error {
	return refused("disk group %s must be imported on the same machine: holdfast dg import %[1]s. If all its disks "+
		"are lost: holdfast dg recover --force", group)
}
