package diskgroup

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// run gives work to a disk, or to all if there is none, for as long as that leads from phase to phase.
func (m *Machine) run(d *device, expired bool) (list []*IO) {
	for {
		if d != nil {
			list = append(list, m.give(d)...)
		} else {
			for _, path := range slices.Sorted(maps.Keys(m.devices)) {
				list = append(list, m.give(m.devices[path])...)
			}
		}
		phase, settled := m.phase, m.settled
		m.advance(expired)
		if m.phase == phase && m.settled == settled {
			return list
		}
		m.steps++
		d, expired = nil, false
	}
}

// advance to the next phase if what this one waits for has come, or can't come any more.
func (m *Machine) advance(expired bool) {
	waiting := false
	for _, d := range m.devices {
		waiting = waiting || d.busy && !expired
	}
	switch m.phase {
	case locking:
		switch {
		case m.promised():
			m.phase = locked
		case !waiting:
			m.end(fmt.Errorf("%w: the group's lock could not be written to a majority of the copies%s", ErrUndecided, m.failures()))
		}
	case joining:
		ready := true
		for _, d := range m.next.GetDisks() {
			one := m.byDisk[ondisk.IDOf(d.GetId())]
			if m.config != nil && member(m.config.Group, ondisk.IDOf(d.GetId())) || d.GetRemoved() {
				continue
			}
			if one == nil || one.failed != nil || expired && !m.named(one) {
				m.end(fmt.Errorf("%w: disk %s could not be written to%s", ErrUndecided, d.GetName(), m.failures()))
				return
			}
			ready = ready && m.named(one)
		}
		if ready {
			m.phase = deciding
		}
	case deciding:
		switch {
		case majority(m.quorum, m.holds(m.next)):
			m.decided()
			m.end(nil)
		case !waiting:
			m.withdraw()
		}
	case withdrawing:
		switch {
		case majority(m.quorum, m.holds(m.next)):
			m.decided()
			m.end(fmt.Errorf("%w: too few copies could be written%s", ErrUndecided, m.failures()))
		case !waiting:
			m.unsure = true
			m.end(fmt.Errorf("%w: too few copies could be written%s", ErrUnknown, m.failures()))
		}
	case undoing:
		if !waiting {
			m.phase = ended
		}
	case releasing:
		released := func(disk ondisk.ID) bool { d := m.byDisk[disk]; return d != nil && m.named(d) }
		if !waiting || m.Quiet() && majority(m.config.GetCopies(), released) {
			err := error(nil)
			if !majority(m.config.GetCopies(), released) {
				err = fmt.Errorf("%w: the lock was not given back on a majority of the copies; import the group again, and deport it%s", ErrUnknown, m.failures())
			}
			m.end(err)
			m.phase = ended
		}
	}
	if m.config != nil && !m.settled && m.plan == nil {
		m.settled = majority(m.config.GetCopies(), func(disk ondisk.ID) bool { d := m.byDisk[disk]; return d != nil && d.marked == m.config })
	}
}

// promised: no other importer can choose an epoch as low as ours without seeing the lock (G3).
func (m *Machine) promised() bool {
	has := func(disk ondisk.ID) bool { d := m.byDisk[disk]; return d != nil && m.named(d) }
	if !majority(m.plan.quorum, has) {
		return false
	}
	return m.plan.forced || majority(m.plan.config.GetCopies(), has)
}

func (m *Machine) holds(c *ondisk.Config) func(ondisk.ID) bool {
	return func(disk ondisk.ID) bool { d := m.byDisk[disk]; return d != nil && d.have == c }
}

func (m *Machine) decided() {
	m.settled = equalCopies(m.quorum, m.next.GetCopies())
	m.config, m.next, m.plan, m.unsure = m.next, nil, nil, false
}

func (m *Machine) end(err error) {
	m.outcome = err
	if m.plan == nil && m.config != nil {
		m.phase, m.next = idle, nil
		return
	}
	// It did not come about: others find the lock as it was before, under the newer epoch.
	m.phase = undoing
	if m.plan != nil {
		if l := m.plan.finding.Lock; l != nil {
			epoch, imp := m.lock.GetEpoch(), m.lock.GetImport()
			m.lock = proto.CloneOf(l)
			m.lock.Epoch, m.lock.Import = epoch, imp
		}
	}
}

// withdraw a configuration that some copies may have and no majority has: the last one is written over it.
func (m *Machine) withdraw() {
	if m.plan != nil || m.config == nil {
		// Whoever imports next finds the old configuration, or this one, which has the same content.
		m.end(fmt.Errorf("%w: too few copies could be written%s", ErrUndecided, m.failures()))
		return
	}
	g := proto.CloneOf(m.config.Group)
	m.highest++
	g.Generation, g.Parent, g.Before = m.highest, asParent(m.config), nil
	g.Cause = causeOf(&recordpb.Cause{Time: m.next.GetCause().GetTime(), Actor: m.next.GetCause().GetActor(), Action: "withdrawn: " + m.next.GetCause().GetAction()}, "", nil)
	c, err := ondisk.Encode(g)
	if err != nil {
		m.end(fmt.Errorf("%w: %w", ErrUnknown, err))
		return
	}
	m.next, m.phase = c, withdrawing
}

func (m *Machine) failures() string {
	var list []string
	for _, path := range slices.Sorted(maps.Keys(m.devices)) {
		switch d := m.devices[path]; {
		case d.failed != nil:
			list = append(list, fmt.Sprintf("%s: %v", path, d.failed))
		case d.busy:
			list = append(list, path+": no answer in time")
		}
	}
	if len(list) == 0 {
		return ""
	}
	return " (" + strings.Join(list, "; ") + ")"
}

// give a disk that is free its next work.
func (m *Machine) give(d *device) []*IO {
	if m.phase == ended || d.busy || d.failed != nil {
		return nil
	}
	w, err := m.work(d)
	if err != nil {
		d.failed = err
		return nil
	}
	if w == nil {
		return nil
	}
	w.Path, w.expect, d.busy = d.path, d.header, true
	return []*IO{w}
}

// work that the disk needs most; nil: none.
func (m *Machine) work(d *device) (*IO, error) {
	if m.awaits(d) {
		return nil, nil
	}
	if h := m.headerOf(d); d.probe || !proto.Equal(h, d.header.DiskHeader) {
		d.probe = false
		h.Sequence++
		next := &ondisk.Header{Disk: d.header.Disk, DiskHeader: h, Layout: d.header.Layout}
		writes, err := next.Writes()
		return &IO{writes: writes, size: h.GetSize(), done: func() { d.header = next }}, err
	}
	var c *ondisk.Config
	switch m.phase {
	case deciding, withdrawing:
		if hasCopy(m.quorum, d.header.Disk) || hasCopy(m.next.GetCopies(), d.header.Disk) {
			c = m.next
		}
	case idle, releasing:
		if hasCopy(m.config.GetCopies(), d.header.Disk) {
			c = m.config
		}
	}
	switch {
	case c == nil:
		return nil, nil
	case d.have != c:
		slot, sequence := 0, d.sequence+1
		if d.slot == 0 {
			slot = 1
		}
		d.sequence = sequence // whatever becomes of it, the number is used
		writes, err := c.WriteTo(d.header.Disk, d.header.Layout, slot, sequence)
		return &IO{writes: writes, done: func() { d.slot, d.have = slot, c }}, err
	case c == m.config && d.marked != c:
		writes, err := c.MarkWrite(d.header.Disk, d.sequence)
		return &IO{writes: writes, done: func() { d.marked = c }}, err
	}
	return nil, nil
}

// awaits: the disk has its turn when the cluster's record lets this host in. Its server would keep out whoever that lets in instead.
func (m *Machine) awaits(d *device) bool {
	if m.plan == nil || len(m.plan.finding.Lock.GetCluster()) == 0 || len(m.lock.GetCluster()) == 0 || m.phase != locking && m.phase != undoing {
		return false
	}
	record := m.byDisk[ondisk.IDOf(m.own.GetDisk())]
	return record != nil && record != d && !m.named(record)
}

// headerOf a disk as it should be.
func (m *Machine) headerOf(d *device) *recordpb.DiskHeader {
	h := proto.CloneOf(d.header.DiskHeader)
	if d.fingerprint != "" {
		h.Fingerprint = d.fingerprint
	}
	g, record := m.memberOf(d)
	switch {
	case m.handsOff(d):
	case m.phase == undoing && m.plan == nil:
		free(h) // a group that has not come about has written no data
	case g != nil:
		h.Group, h.GroupName, h.Level, h.Lock = g.GetId(), g.GetName(), g.GetLevel(), m.lock
		h.DiskName, h.HoleMap = record.GetName(), record.GetHoleMap().GetId()
		ondisk.Grow(h, record.GetSize()) // G10
	case m.Settled():
		// Out of the group, and a majority of the copies know.
		noteFormer(h)
		free(h)
	}
	return h
}

// memberOf finds the configuration that names the disk, and its record there. A host's own record has none.
func (m *Machine) memberOf(d *device) (*recordpb.Group, *recordpb.Disk) {
	if m.own != nil && bytes.Equal(m.own.GetDisk(), d.header.Disk[:]) {
		if m.config != nil {
			return m.config.Group, nil
		}
		return m.next.Group, nil
	}
	for _, c := range []*ondisk.Config{m.config, m.next} {
		if record := m.roster(c)[d.header.Disk]; record != nil {
			return c.Group, record
		}
	}
	return nil, nil
}

// A roster has the disks of a configuration.
type roster map[ondisk.ID]*recordpb.Disk

func (m *Machine) roster(c *ondisk.Config) roster {
	if c == nil || m.rosters[c] != nil {
		return m.rosters[c]
	}
	list := roster{}
	for _, d := range c.GetDisks() {
		if !d.GetRemoved() {
			list[ondisk.IDOf(d.GetId())] = d
		}
	}
	// Only the configurations in use are remembered.
	m.rosters = map[*ondisk.Config]roster{c: list, m.config: m.rosters[m.config]}
	if c == m.config {
		m.rosters = map[*ondisk.Config]roster{c: list, m.next: m.rosters[m.next]}
	}
	return list
}

// named: the disk's header says what it should.
func (m *Machine) named(d *device) bool {
	return d.failed == nil && proto.Equal(m.headerOf(d), d.header.DiskHeader)
}
