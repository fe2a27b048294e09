package diskgroup

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Outcomes of an operation, beside success.
var (
	// ErrUndecided: nothing has changed, and nothing will.
	ErrUndecided = errors.New("the change was not made")
	// ErrUnknown: it can't be told whether the change will stand: too many copies did not answer. Whatever depends
	// on it must be held until a later commit is decided; after a restart either may be found.
	ErrUnknown = errors.New("it is not known whether the change was made")
	// ErrTaken: another host has imported the group since. Nothing may be written to its disks.
	ErrTaken = errors.New("another host has taken the group")
)

type phase int

const (
	// idle: copies that lag behind are brought up to date.
	idle phase = iota
	// locking: a majority promises the epoch of the import.
	locking
	// locked: the lock is there. The caller may wait, and calls Adopt.
	locked
	// joining: disks that are new get the group's name, before any configuration names them.
	joining
	// deciding: the next configuration is being written.
	deciding
	// withdrawing: the last one is being written again, over one that did not come about.
	withdrawing
	// releasing: the lock is given back.
	releasing
	// undoing: the import or the creation did not come about, and what it has written to headers is taken back.
	undoing
	// ended: the group is not ours.
	ended
)

var errBusy = errors.New("another change of the group is under way")

// A Machine is a group that this host has imported, or is importing.
type Machine struct {
	own   *recordpb.Copy // this host's record, or its cluster's; nil: none
	phase phase
	steps int
	lock  *recordpb.Lock

	// config is the last one that is known to be decided.
	config *ondisk.Config
	// settled: a majority of its copies know that it is decided.
	settled bool
	// unsure: copies may hold a configuration that names other disks, and later be found to have decided it.
	unsure bool
	// split: the group is created from disks of another one.
	split bool
	// next is to be decided by a majority of quorum.
	next   *ondisk.Config
	quorum []*recordpb.Copy
	plan   *Import
	// highest generation that was given out.
	highest uint64

	devices map[string]*device
	byDisk  map[ondisk.ID]*device
	rosters map[*ondisk.Config]roster
	outcome error
	// shown is the configuration shownOf under the name that the lock gives it.
	shown   *recordpb.Group
	shownOf *ondisk.Config
}

// A device with a disk on it that takes part.
type device struct {
	path   string
	header *ondisk.Header
	// fingerprint of the device now: of an adopted copy it is another one than the header has.
	fingerprint string
	slot        int // that the next write must spare; -1: none
	sequence    uint64
	// have and marked are what it holds, and what it knows to be decided.
	have, marked *ondisk.Config
	busy         bool
	// late: a step was over before its last answer came.
	late   bool
	failed error
	// probe: its header is to be written again as it is.
	probe bool
}

// Start to import. The disks of the finding take part.
func Start(p *Import) (*Machine, []*IO) {
	m := &Machine{phase: locking, plan: p, lock: p.lock, config: p.base, highest: p.config.GetGeneration()}
	for _, f := range p.finding.Disks {
		m.add(f)
	}
	return m, m.run(nil, false)
}

// add a disk that takes part.
func (m *Machine) add(f *Found) *device {
	if m.devices == nil {
		m.devices, m.byDisk = map[string]*device{}, map[ondisk.ID]*device{}
	}
	if old := m.byDisk[f.Disk]; old != nil && m.devices[old.path] == old { // another disk may have its name by now
		delete(m.devices, old.path)
	}
	d := &device{path: f.Path, header: f.Header, fingerprint: f.Fingerprint,
		slot: f.SlotToKeep(), sequence: f.Sequence(), have: f.config()}
	m.devices[f.Path], m.byDisk[f.Disk] = d, d
	if own := f.record(); own.GetVotes() >= m.own.GetVotes() && own != nil {
		m.own = own
	}
	return d
}

// Create a group of new disks: g names them, and found has each.
func Create(g *recordpb.Group, h Host, found []*Found, cause *recordpb.Cause, newID func() ondisk.ID) (*Machine, []*IO, error) {
	id := newID()
	g = proto.CloneOf(g)
	g.Id, g.Epoch, g.Generation = id[:], 1, 1
	for _, f := range found {
		if member(g, f.Disk) {
			g.Epoch = max(g.Epoch, f.LastEpoch()+1)
		}
	}
	return new(Machine).create(g, h, found, cause, newID)
}

func (m *Machine) create(
	g *recordpb.Group, h Host, found []*Found, cause *recordpb.Cause, newID func() ondisk.ID,
) (*Machine, []*IO, error) {
	lineage, imp := newID(), newID()
	g.Lineage, g.Import, g.Level = lineage[:], imp[:], max(g.GetLevel(), 1)
	g.Cause = causeOf(cause, "create", nil)
	m.highest, m.lock = g.Generation, &recordpb.Lock{
		State: recordpb.LockState_LOCK_STATE_HELD, Epoch: g.Epoch, Host: h.ID[:], HostName: h.Name,
		Cluster: clusterOf(h), Import: imp[:], Since: cause.GetTime(), Boot: h.Boot[:],
	}
	for _, f := range found {
		m.add(f)
	}
	for _, d := range g.GetDisks() {
		if m.byDisk[ondisk.IDOf(d.GetId())] == nil && !d.GetRemoved() {
			return nil, nil, &RefusedError{ErrMissing, "disk " + d.GetName() + " is not here", ""}
		}
	}
	g.Copies = spread(g, m.own, m.usable)
	c, err := m.encode(g)
	if err != nil {
		return nil, nil, err
	}
	m.next, m.quorum, m.phase = c, g.GetCopies(), joining
	return m, m.run(nil, false), nil
}

func (m *Machine) encode(g *recordpb.Group) (*ondisk.Config, error) {
	if err := Check(g); err != nil {
		return nil, err
	}
	c, err := ondisk.Encode(g)
	if err != nil {
		return nil, err
	}
	if limit := Limit(g); c.Stored() > limit {
		return nil, fmt.Errorf("%w: %d bytes, and the smallest of its copies has %d: remove objects, or disks with small private regions", ondisk.ErrFull, c.Stored(), limit)
	}
	return c, nil
}

// asParent is the digest of a configuration, for its successor. A slice of the field itself would keep that
// configuration in memory, and through it all earlier ones.
func asParent(c *ondisk.Config) []byte { return slices.Clone(c.Digest[:]) }

// Config in force. The caller does not change it. It is nil until the import is decided. A group that was imported under
// another name for this time has that name.
func (m *Machine) Config() *recordpb.Group {
	if m.plan != nil || m.config == nil {
		return nil
	}
	as := m.lock.GetAs()
	if as == "" {
		return m.config.Group
	}
	if m.shownOf != m.config {
		m.shownOf, m.shown = m.config, proto.CloneOf(m.config.Group)
		m.shown.Name = as
	}
	return m.shown
}

// Room is how many bytes the configuration takes in its copies, and how many it may take.
func (m *Machine) Room() (used, limit int64) { return m.config.Stored(), Limit(m.config.Group) }

// Lock that this host has.
func (m *Machine) Lock() *recordpb.Lock { return m.lock }

// Busy: an operation is under way; else Outcome is how the last one ended.
func (m *Machine) Busy() bool { return m.phase != idle && m.phase != locked && m.phase != ended }

// Locked: the lock is written. On disks that other hosts see as well, the caller waits before it calls Adopt.
func (m *Machine) Locked() bool { return m.phase == locked }

// Ended: the group is no longer this host's.
func (m *Machine) Ended() bool { return m.phase == ended }

// Outcome of the last operation.
func (m *Machine) Outcome() error { return m.outcome }

// Steps counts the steps of operations: a time limit is for one of them.
func (m *Machine) Steps() int { return m.steps }

// Quiet: nothing is left to do for disks that answer.
func (m *Machine) Quiet() bool {
	for _, d := range m.devices {
		if d.busy && !d.late {
			return false
		}
	}
	return true
}

// Adopt the configuration that was found, after the lock: it is written again under the new epoch
// before anything else is done with the group.
func (m *Machine) Adopt() []*IO {
	if m.phase != locked {
		panic("diskgroup: Adopt without a lock")
	}
	c, err := m.encode(m.plan.config)
	if err != nil {
		m.end(err)
		return nil
	}
	m.next, m.quorum, m.phase = c, m.plan.quorum, deciding
	return m.run(nil, false)
}

// Moves says whether the copies of the configuration should be on other disks than they are: some have failed, or better ones are
// here. Any commit moves them.
func (m *Machine) Moves() bool {
	return m.phase == idle && m.plan == nil && !equalCopies(spread(m.config.Group, m.own, m.usable), m.config.GetCopies())
}

// Commit makes g the configuration, if it can. The caller says what is in it; numbers, copies and parentage are set here.
func (m *Machine) Commit(g *recordpb.Group, cause *recordpb.Cause) ([]*IO, error) {
	switch {
	case m.phase == ended:
		return nil, ErrTaken
	case m.phase != idle || m.plan != nil:
		return nil, errBusy
	}
	last := m.config.Group
	if g.GetLevel() < last.GetLevel() || g.GetLevel() > MaxLevel {
		return nil, &RefusedError{ErrLevel, fmt.Sprintf("level %d; the group has %d, and this release knows %d", g.GetLevel(), last.GetLevel(), MaxLevel), "a level is raised, never lowered"}
	}
	g = proto.CloneOf(g)
	if as := m.lock.GetAs(); as != "" {
		if g.GetName() != as {
			return nil, fmt.Errorf("the group is imported as %s for this time only: import it without --temporary to rename it", as)
		}
		g.Name = last.GetName()
	}
	m.highest = max(m.highest, g.GetTransfer().GetCargo().GetGeneration()) // its volumes remember that
	g.History = remember(last)
	g.Id, g.Lineage, g.Ancestors, g.Epoch, g.Import = last.GetId(), last.GetLineage(), last.GetAncestors(), last.GetEpoch(), last.GetImport()
	g.Generation, g.Parent, g.Cause = m.highest+1, asParent(m.config), causeOf(cause, "change", nil)
	g.Copies, g.Before = last.GetCopies(), nil
	for _, d := range g.GetDisks() {
		if id := ondisk.IDOf(d.GetId()); !member(last, id) && !d.GetRemoved() && !m.usable(id) {
			return nil, &RefusedError{ErrMissing, "disk " + d.GetName() + " is new, and is not here", ""}
		}
	}
	copies := spread(g, m.own, m.usable)
	if len(copies) == 0 {
		why := "no disk that can hold a copy of the configuration would be left" + m.faults(g)
		return nil, &RefusedError{ErrMissing, why, ""}
	}
	if !equalCopies(copies, g.GetCopies()) {
		g.Copies, g.Before = copies, last.GetCopies()
	}
	c, err := m.encode(g)
	if err != nil {
		return nil, err
	}
	m.highest++
	m.next, m.quorum, m.phase, m.outcome = c, last.GetCopies(), joining, nil
	return m.run(nil, false), nil
}

// Release gives the group back in a state other than HELD. to is the host that may import it, if it is RESERVED.
func (m *Machine) Release(state recordpb.LockState, to Host, cause *recordpb.Cause) ([]*IO, error) {
	switch {
	case m.phase == ended:
		return nil, ErrTaken
	case m.phase != idle || m.plan != nil:
		return nil, errBusy
	}
	m.lock = &recordpb.Lock{State: state, Cluster: m.lock.GetCluster(), Epoch: m.lock.GetEpoch(), Import: m.lock.GetImport(), Since: cause.GetTime(), HostName: to.Name}
	if !to.ID.IsZero() {
		m.lock.Host = to.ID[:]
	}
	m.phase, m.outcome = releasing, nil
	return m.run(nil, false), nil
}

// Appeared tells of a disk that is new here, or is back. An error says why it can't take part.
func (m *Machine) Appeared(f *Found) ([]*IO, error) {
	switch {
	case m.phase == ended:
		return nil, ErrTaken
	case m.Config() == nil:
		return nil, errBusy
	}
	if d := m.byDisk[f.Disk]; d != nil && d.path != f.Path && d.failed == nil {
		return nil, &RefusedError{ErrDouble, fmt.Sprintf("%s is disk %v, and so is %s, which is in use", f.Path, f.Disk, d.path), "give the copy an identity of its own: holdfast disk identify PATH"}
	}
	if f.Clone() {
		return nil, &RefusedError{ErrClone, f.Path + " is on another device than before", "nobody knows how old it " +
			"is, and it may be all that is left of the disk. Connect the original in its place. If the disk was " +
			"moved, deport the group and import it with --adopt"}
	}
	foreign := f.GroupID() != ondisk.IDOf(m.config.GetId())
	if foreign && f.Taken() && !m.inherits(f) {
		return nil, &RefusedError{ErrInUse, fmt.Sprintf("%s belongs to group %s", f.Path, f.GetGroupName()), ""}
	}
	if foreign && member(m.config.Group, f.Disk) {
		if err := f.CheckNotReused(ondisk.IDOf(m.config.GetId())); err != nil {
			return nil, err
		}
	}
	if l := f.GetLock(); !foreign && m.beatenBy(l) {
		return nil, &RefusedError{ErrParted, fmt.Sprintf("%s was imported by host %s meanwhile", f.Path, l.GetHostName()), "deport the group and import it again: that shows what differs"}
	}
	if c := f.config(); c != nil && !foreign && ondisk.IDOf(c.GetImport()) != ondisk.IDOf(m.config.GetImport()) {
		if r := relate(c.Group, m.config.Group); r == parted || r == newer {
			return nil, &RefusedError{ErrParted, fmt.Sprintf("%s has changes that this group lacks", f.Path), "deport the group and import it again: that shows what differs"}
		}
	}
	if err := checkHoleMap(m.config.Group, f, true); err != nil {
		return nil, err
	}
	if old := m.byDisk[f.Disk]; old != nil && old.busy {
		return nil, fmt.Errorf("%s: a request of disk %v has not returned yet", old.path, f.Disk)
	}
	return m.run(m.add(f), false), nil
}

// Look has the disks' headers read again, and nothing written: if another host has taken the group, that ends it. Before
// each write they are read anyway.
func (m *Machine) Look() (list []*IO) {
	if m.phase != idle || m.plan != nil {
		return nil
	}
	for _, path := range slices.Sorted(maps.Keys(m.devices)) {
		if d := m.devices[path]; !d.busy && d.failed == nil && !m.handsOff(d) {
			d.busy = true
			list = append(list, &IO{Path: path, expect: d.header, done: func() {}})
		}
	}
	return list
}

// Done reports that an IO has ended.
func (m *Machine) Done(w *IO, err error) []*IO {
	d := m.devices[w.Path]
	if d == nil || !d.busy {
		panic("diskgroup: a result that nobody waits for: " + w.Path)
	}
	d.busy, d.late = false, false
	if err != nil {
		d.failed = err
		var changed *ChangedError
		if m.plan == nil && errors.As(err, &changed) && changed.Header.GroupID() == w.expect.GroupID() && m.beatenBy(changed.Header.GetLock()) {
			m.phase, m.outcome = ended, fmt.Errorf("%w: host %s", ErrTaken, changed.Header.GetLock().GetHostName())
			return nil
		}
	} else {
		w.done()
	}
	return m.run(d, false)
}

// beatenBy a lock of another import that is as new as ours.
func (m *Machine) beatenBy(l *recordpb.Lock) bool {
	return l.GetEpoch() >= m.lock.GetEpoch() && ondisk.IDOf(l.GetImport()) != ondisk.IDOf(m.lock.GetImport())
}

// Expire ends the wait for disks that have not answered.
func (m *Machine) Expire() []*IO {
	for _, d := range m.devices {
		d.late = d.busy
	}
	return m.run(nil, true)
}

// Probe has the header of a disk written again, to see whether it takes writes.
func (m *Machine) Probe(disk ondisk.ID) []*IO {
	d := m.byDisk[disk]
	if d == nil {
		return nil
	}
	d.probe = true
	return m.give(d)
}

// Overdue reports that an IO has lasted too long: Quiet waits for its disk no longer.
func (m *Machine) Overdue(w *IO) { m.devices[w.Path].late = true }

// Standing of a disk in an imported group.
type Standing struct {
	// Locked: its header names this host, as it was last started. Only then does a restarted server keep others out.
	Locked bool
	// Late: it has work that is overdue.
	Late bool
	// Err is why it takes no part, ErrAbsent if it never has; nil: it does.
	Err error
}

// ErrAbsent: the import has not found the disk.
var ErrAbsent = errors.New("the disk was not found")

// Standing of a disk.
func (m *Machine) Standing(disk ondisk.ID) Standing {
	d := m.byDisk[disk]
	if d == nil {
		return Standing{Err: ErrAbsent}
	}
	l := d.header.GetLock()
	locked := bytes.Equal(l.GetHost(), m.lock.GetHost()) && bytes.Equal(l.GetBoot(), m.lock.GetBoot())
	return Standing{Locked: locked, Late: d.late, Err: d.failed}
}

// Failed disks by path, with the reason. They take part again when they have Appeared.
func (m *Machine) Failed() map[string]error {
	list := map[string]error{}
	for _, d := range m.devices {
		if d.failed != nil {
			list[d.path] = d.failed
		}
	}
	return list
}

// Settled: a majority of the copies know that the configuration is decided, and no other one can turn up.
func (m *Machine) Settled() bool { return m.phase == idle && m.settled && !m.unsure }

// Left forgets the disks that are out of the group, once a majority of the copies know, and returns their paths: nothing is written there any more.
func (m *Machine) Left() (paths []string) {
	if !m.Settled() {
		return nil
	}
	for path, d := range m.devices {
		if g, _ := m.memberOf(d); g == nil && !d.busy {
			delete(m.devices, path)
			delete(m.byDisk, d.header.Disk)
			paths = append(paths, path)
		}
	}
	return paths
}

// usable for a copy: it answers, and has our lock if it is in the group already.
func (m *Machine) usable(disk ondisk.ID) bool {
	d := m.byDisk[disk]
	if d == nil || d.failed != nil || d.late {
		return false
	}
	return m.config == nil || d.header.GroupID() != ondisk.IDOf(m.config.GetId()) || m.named(d) ||
		m.own.GetVotes() > 1 // its lock is on its way, and nobody counts it
}

// faults says why disks of a group take no part, as the end of a sentence. The cause may be on this machine.
func (m *Machine) faults(g *recordpb.Group) (text string) {
	for _, r := range g.GetDisks() {
		if d := m.byDisk[ondisk.IDOf(r.GetId())]; d != nil && d.failed != nil {
			text += fmt.Sprintf("; disk %s: %v", r.GetName(), d.failed)
		}
	}
	return text
}

func member(g *recordpb.Group, disk ondisk.ID) bool {
	return slices.ContainsFunc(g.GetDisks(), func(d *recordpb.Disk) bool { return ondisk.IDOf(d.GetId()) == disk && !d.GetRemoved() })
}

// Takes says whether the disk takes part already, by this path.
func (m *Machine) Takes(f *Found) bool {
	d := m.byDisk[f.Disk]
	return d != nil && d.path == f.Path && d.failed == nil
}
