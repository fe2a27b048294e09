package session

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A Group is one that this host has imported.
type Group struct {
	set     *Set
	id      ondisk.ID
	shared  bool
	machine *diskgroup.Machine
	// life ends when the group is closed, and with it what waits for other nodes.
	life context.Context
	end  context.CancelFunc
	// one change at a time.
	one fiber.Lock

	// judged is the version of the cluster's record from which it was decided to import; 0 once this host has written
	// there. outdated: the record had changed by then, and what was decided is void.
	judged   uint64
	outdated bool
	// version is the newest of that record that this group has seen.
	version uint64

	// open devices, and those that have work, by path.
	open map[string]Medium
	busy map[string]bool
	// hanging are the busy ones whose work has outlasted the time limit.
	hanging map[string]bool
	// worked is the set's count when each disk's last work ended.
	worked map[ondisk.ID]uint64
	saving fiber.Lock
	// unmoved: the last try to move copies of the configuration has failed.
	unmoved bool
}

// ErrClosed: the group was closed or deported.
var ErrClosed = errors.New("the group is no longer imported here")

func (g *Group) closed() bool { return g.life.Err() != nil }

// Config is the last configuration that was decided. It is shared: clone it before changing it.
func (g *Group) Config() *recordpb.Group { return g.machine.Config() }

// Shared: the cluster has the group, not this host alone.
func (g *Group) Shared() bool { return g.shared }

// Temporary reports whether the import ends with this boot.
func (g *Group) Temporary() bool { return g.machine.Lock().GetTemporary() }

// ID of the group.
func (g *Group) ID() ondisk.ID { return g.id }

// Room is how many bytes the configuration takes in its copies, and how many it may take.
func (g *Group) Room() (used, limit int64) { return g.machine.Room() }

// Standing of a disk in the group.
func (g *Group) Standing(disk ondisk.ID) diskgroup.Standing { return g.machine.Standing(disk) }

// Failed disks and records by path, with the reason. They take part again after a Rescan.
func (g *Group) Failed() map[string]error { return g.machine.Failed() }

// Taken returns ErrTaken once a disk has shown that another host has the group.
func (g *Group) Taken() error {
	if g.machine.Ended() && errors.Is(g.machine.Outcome(), diskgroup.ErrTaken) {
		return g.machine.Outcome()
	}
	return nil
}

// start work on disks.
func (g *Group) start(work []*diskgroup.IO) {
	for _, w := range work {
		g.busy[w.Path] = true
		g.set.o.Go(func() { g.perform(w) })
	}
}

func (g *Group) perform(w *diskgroup.IO) {
	stop := g.set.o.After(g.set.o.Timeout, func() {
		g.hanging[w.Path] = true
		g.machine.Overdue(w)
	})
	err := g.do(w)
	if err != nil || g.closed() {
		g.closeDevice(w.Path) // what comes back at this path may be another device
	}
	stop()
	delete(g.busy, w.Path)
	delete(g.hanging, w.Path)
	g.set.works++
	g.worked[w.Disk()] = g.set.works
	work := g.machine.Done(w, err)
	if g.closed() {
		return
	}
	if err != nil {
		g.set.o.Log.Warn("disk does not take part", "path", w.Path, "error", err)
	}
	g.start(work)
}

func (g *Group) do(w *diskgroup.IO) error {
	if strings.HasPrefix(w.Path, recordPrefix) {
		return g.onRecord(w)
	}
	if m := g.open[w.Path]; m != nil && m.Size() < w.Size() {
		g.closeDevice(w.Path) // a server states the size only to a new connection
	}
	if g.open[w.Path] == nil && !g.closed() {
		m, err := g.openDevice(w.Path, w.Disk())
		if err != nil {
			return err
		}
		g.open[w.Path] = m
	}
	if g.closed() {
		return ErrClosed
	}
	m := g.open[w.Path]
	return w.Do(m, m.Size())
}

// openDevice for as long as it takes part.
func (g *Group) openDevice(path string, disk ondisk.ID) (Medium, error) {
	if g.shared {
		ctx, cancel := g.set.o.WithTimeout(g.life, g.set.o.Timeout)
		defer cancel()
		epoch := g.machine.Lock().GetEpoch()
		if m, err := g.set.o.Cluster.Enter(ctx, path, g.ID(), disk, epoch); m != nil || err != nil {
			return m, err
		}
	}
	return g.set.o.Devices.Open(path)
}

func (g *Group) closeDevice(path string) {
	if m := g.open[path]; m != nil {
		delete(g.open, path)
		// The last close of a block device waits for the device.
		o, closed := g.set.o, false
		o.Go(func() { m.Close(); closed = true })
		o.Within(context.Background(), o.Timeout, func() bool { return closed })
	}
}

// wait for the end of the operation. Each of its steps has the set's time limit; a context that is over ends the
// current one.
func (g *Group) wait(ctx context.Context) error {
	for g.machine.Busy() && !g.closed() {
		step := g.machine.Steps()
		moved := func() bool { return g.machine.Steps() != step || !g.machine.Busy() || g.closed() }
		if !g.set.o.Within(ctx, g.set.o.Timeout, moved) {
			g.start(g.machine.Expire())
			if ctx.Err() != nil {
				ctx = context.WithoutCancel(ctx)
			}
		}
	}
	if g.closed() {
		return ErrClosed
	}
	return g.machine.Outcome()
}

// Quiet waits until nothing is left to do for disks that answer.
func (g *Group) Quiet(ctx context.Context) {
	g.set.o.Until(ctx, func() bool { return g.machine.Quiet() || g.closed() })
}

// Commit makes next the configuration. The package comment says what its errors mean. Disks that are new in it are
// found among those that the host sees.
func (g *Group) Commit(ctx context.Context, next *recordpb.Group, cause *recordpb.Cause) error {
	defer g.set.o.Lock(&g.one)()
	return g.commit(ctx, next, cause)
}

func (g *Group) commit(ctx context.Context, next *recordpb.Group, cause *recordpb.Cause) error {
	last := g.Config()
	before, after := members(last), members(next)
	fresh := slices.ContainsFunc(after, func(id ondisk.ID) bool { return !slices.Contains(before, id) })
	left := slices.ContainsFunc(before, func(id ondisk.ID) bool { return !slices.Contains(after, id) })
	if fresh {
		g.rejoin(g.set.Scan(ctx), next)
	}
	if g.rejoinRecord(ctx); g.closed() {
		return ErrClosed
	}
	defer g.letGo(ctx, fresh || left)
	work, err := g.machine.Commit(next, cause)
	if err != nil {
		return err
	}
	g.start(work)
	if err := g.wait(ctx); err != nil {
		return err
	}
	now := g.Config()
	if limit, before := diskgroup.Limit(now), diskgroup.Limit(last); limit < before {
		g.set.o.Log.Warn("a disk with a smaller private region has a copy of the configuration now",
			"group", now.GetName(), "bytes", limit, "before", before)
	}
	if used, limit := g.Room(); used > limit/10*8 {
		g.set.o.Log.Warn("the configuration takes more than 80 % of its room: new objects will be refused when it "+
			"is full",
			"group", now.GetName(), "bytes", used, "room", limit)
	}
	g.save()
	return nil
}

// save the configuration on this host, in the background.
func (g *Group) save() {
	c := g.Config()
	if c.GetCause().GetProgress() {
		return
	}
	g.set.o.Go(func() {
		defer g.set.o.Lock(&g.saving)()
		if err := g.set.o.Devices.Save(c); err != nil {
			g.set.o.Log.Warn("the configuration could not be saved on this host", "group", c.GetName(), "error", err)
		}
	})
}

// letGo of disks that are not in the group, so that they can be pulled out or used otherwise. If some have just left
// they are waited for.
func (g *Group) letGo(ctx context.Context, some bool) {
	if some {
		g.Quiet(ctx)
	}
	for _, path := range slices.Sorted(slices.Values(g.machine.Left())) {
		g.closeDevice(path)
	}
}

// Rescan lets disks take part again that a scan has found, and brings them up to date; copies of the configuration
// move if that is better. The errors are by path, for disks that can't take part.
func (g *Group) Rescan(ctx context.Context, scan *Scan) map[string]error {
	refused := g.rejoin(scan, g.Config())
	g.Quiet(ctx)
	_ = g.moveCopies(ctx) // logged
	return refused
}

func (g *Group) rejoin(scan *Scan, want *recordpb.Group) map[string]error {
	refused := map[string]error{}
	for _, d := range scan.Devices {
		switch {
		case d.Err != nil, g.closed(), g.machine.Takes(&d.Found):
		case d.GroupID() != g.id && !slices.Contains(members(want), d.Disk):
		case diskgroup.InTransit(want, d.Disk) && !slices.Contains(members(want), d.Disk):
		case d.Cluster && d.version < g.version: // S3
		case g.busy[d.Path], g.worked[d.Disk] > scan.works && g.Standing(d.Disk).Err != nil: // S2
		default:
			work, err := g.machine.Appeared(&d.Found)
			if err != nil {
				refused[d.Path] = err
			}
			g.start(work)
		}
	}
	return refused
}

// moveCopies of the configuration to where they should be. If that fails the next change does it.
func (g *Group) moveCopies(ctx context.Context) error {
	defer g.set.o.Lock(&g.one)()
	if g.closed() || !g.machine.Moves() {
		return nil
	}
	o := g.set.o
	err := g.commit(ctx, g.Config(), &recordpb.Cause{
		Time: timestamppb.New(o.Date()), Actor: "host " + o.Host.Name, Action: "move copies of the configuration",
	})
	if err != nil && !g.unmoved { // each scan tries again
		o.Log.Warn("the copies of the configuration stay where they are", "group", g.Config().GetName(), "error", err)
	}
	g.unmoved = err != nil
	return err
}

// Look starts to read the locks on the disks again. Taken and Standing show what comes of it.
func (g *Group) Look() {
	if !g.closed() {
		g.start(g.machine.Look())
	}
}

// Probe starts a write to a disk that changes nothing. Standing shows what has come of it, once the group is quiet.
func (g *Group) Probe(disk ondisk.ID) {
	if !g.closed() {
		g.start(g.machine.Probe(disk))
	}
}

// members of a group: the disks that were not taken out of it.
func members(g *recordpb.Group) (list []ondisk.ID) {
	for _, d := range g.GetDisks() {
		if !d.GetRemoved() {
			list = append(list, ondisk.IDOf(d.GetId()))
		}
	}
	return list
}

// DeportOptions say how a group is given back.
type DeportOptions struct {
	Cause *recordpb.Cause
	// To is the only host that may import it without clearing the lock; zero: any.
	To diskgroup.Host
	// Destroy the group: its disks are free. It can be had back until one of them is used.
	Destroy bool
}

// Deport gives the group back. The caller has stopped all I/O on its volumes. Whatever comes of it, the group is
// closed.
func (g *Group) Deport(ctx context.Context, o DeportOptions) error {
	defer g.set.o.Lock(&g.one)()
	defer g.Close()
	g.rejoinRecord(ctx)
	if g.Quiet(ctx); g.closed() {
		return ErrClosed
	}
	state := recordpb.LockState_LOCK_STATE_FREE
	switch {
	case o.Destroy:
		state = recordpb.LockState_LOCK_STATE_DESTROYED
	case !o.To.ID.IsZero():
		state = recordpb.LockState_LOCK_STATE_RESERVED
	}
	work, err := g.machine.Release(state, o.To, o.Cause)
	if err != nil {
		return err
	}
	g.start(work)
	return g.wait(ctx)
}

// Close stops working with the group. Its lock stays: this host imports it again when it starts. What waits for other
// nodes fails now; a device that hangs is closed when it returns.
func (g *Group) Close() {
	o := g.set.o
	if g.closed() {
		o.Until(context.Background(), func() bool { return g.set.groups[g.id] != g })
		return
	}
	g.end()
	for _, path := range slices.Sorted(maps.Keys(g.open)) {
		if Remote(path) || !g.busy[path] {
			g.closeDevice(path)
		}
	}
	// The machine does not wait for the work of a cancelled change. But that work keeps its disks open and locked.
	o.Within(context.Background(), o.Timeout, func() bool { return len(g.busy) == len(g.hanging) && !g.saving.Held() })
	delete(g.set.groups, g.id)
}
