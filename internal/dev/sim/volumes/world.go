package volumes

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/sim"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

const (
	blockSize  = 512
	regionSize = 4096
	volumeSize = 8 * regionSize
	blocks     = volumeSize / blockSize

	groupName  = "dg"
	volumeName = groupName + "/v"
)

var (
	volumeID  = target.ID{0: 0xaa, 15: 1}
	clusterID = ondisk.ID{0: 0xc1}
)

// world is a disk group on the machines of a run.
type world struct {
	m        *sim.Machines
	luck     *rand.Rand
	shared   bool // several nodes write at once
	hosts    []*host
	copies   int // so many of the hosts have a disk of the group
	group    ondisk.ID
	diskSize int64
	// formatted is the volume before the cluster has a record of it.
	formatted *recordpb.Volume

	// record of the group as last decoded, and its version. founded is the first version that was seen whole.
	record           *session.SharedGroup
	version, founded uint64
	// The newest import that has served the volume: V3.
	epoch  uint64
	server *host
	// When faults were healed, a machine last lost its power, and the newest acknowledged write began.
	healed, lostPower, wrote time.Duration

	history history
	stamp   uint64
	// pictures by the names of snapshots; nil: the run has none.
	pictures map[string]*picture
	// length of the volume, of which users have volumeSize. A full-sized snapshot needs a whole unit.
	length int64
}

// A host is a machine, its disk, and the two daemons of its volumes.
type host struct {
	w     *world
	i     int
	name  string
	boots int
	disk  *drive // nil: it has none of the group
	iod   *iod
	vold  *vold
	away  int // faults that keep vold from running
	// behind is an older state that clusterd shows, as it does while it reads its log again.
	behind *pb.State
	// unleased is for how long the machine has run without a lease.
	unleased time.Duration

	lostPower time.Duration
}

func newWorld(m *sim.Machines, o Options) *world {
	w := &world{m: m, luck: m.Luck("volumes"), shared: o.Shared, copies: o.Copies}
	w.history = history{w: w, blocks: make([]past, blocks), refused: map[uint64]bool{}}
	for i := range o.Nodes {
		w.hosts = append(w.hosts, &host{w: w, i: i, name: m.Name(i)})
	}
	if w.diskSize = diskSize; o.Moves {
		w.copies, w.diskSize = o.Nodes, diskSize+roomToMove
	}
	if w.length = volumeSize; o.Snapshots {
		w.diskSize, w.length, w.pictures = w.diskSize+snapshotRoom, layout.Unit, map[string]*picture{}
	}
	for _, h := range w.disks() {
		h.disk = newDrive(h)
	}
	w.format(o)
	return w
}

// host by name; nil: there is none.
func (w *world) host(name string) *host {
	if i := slices.IndexFunc(w.hosts, func(h *host) bool { return h.name == name }); i >= 0 {
		return w.hosts[i]
	}
	return nil
}

func (w *world) newID() (id ondisk.ID) {
	binary.BigEndian.PutUint64(id[:], w.luck.Uint64()|1)
	return id
}

// newest record of the group that any node has; nil: none yet.
func (w *world) newest() *session.SharedGroup {
	if r := w.m.Newest().GetDiskGroups()[w.group.String()]; r.GetVersion() != w.version {
		w.record, w.version = (&session.Record{Pages: r.Pages}).Group(), r.Version
		if w.record != nil && w.founded == 0 {
			w.founded = w.version
		}
	}
	return w.record
}

// mirrored: the master serves several complete copies, and none has failed.
func (w *world) mirrored() bool {
	for _, part := range w.parts() {
		complete := 0
		for _, p := range part.Plexes {
			if p.State == recordpb.PlexState_PLEX_STATE_ACTIVE {
				complete++
			}
		}
		if complete < 2 {
			return false
		}
	}
	return w.server.iod != nil && len(w.server.iod.path.Waiting()) == 0
}

// uses: the record names a node among the volume's users.
func (w *world) uses(node string) bool {
	return slices.ContainsFunc(w.volume().Users,
		func(u *recordpb.User) bool { return u.Node == node })
}

func (h *host) tell(format string, args ...any) { h.w.m.Tell(h.name, format, args...) }

// disks of the group are those of the first hosts.
func (w *world) disks() []*host { return w.hosts[:w.copies] }

// time as the loops have it.
func (w *world) time() time.Duration { return time.Hour + w.m.Now() }

func (w *world) latency() time.Duration {
	return 100*time.Microsecond + time.Duration(w.luck.Int64N(int64(300*time.Microsecond)))
}

// serves: an import has begun to serve the volume.
func (w *world) serves(epoch uint64, h *host) {
	if epoch > w.epoch {
		w.epoch, w.server = epoch, h
		w.m.Count("master")
	}
}

// serving is the volume behind the gate for its users. V3.
type serving struct {
	*target.Volume
	d *iod
}

type passing struct {
	block.Request
	s    *serving
	of   *block.Request
	late bool
}

func (s *serving) Submit(r *block.Request) {
	p := &passing{Request: *r, s: s, of: r, late: s.d.w.server != s.d.host}
	p.Owner, p.Next = p, nil
	s.Volume.Submit(&p.Request)
}

func (p *passing) Completed(*block.Request) {
	d := p.s.d
	if p.late && p.Err == nil && (p.Op == block.Write || p.Op == block.Zero) {
		d.w.m.Fail("V3", "%s acknowledges a write that it was asked for after %s had become the master",
			d.name, d.w.server.name)
	}
	p.of.Extents = p.Extents
	d.loop.Complete(p.of, p.Err)
}

// submit a request to a device, and be told.
func submit(d block.Device, r block.Request, done func(error)) {
	s := &submitted{Request: r, done: done}
	s.Owner = s
	d.Submit(&s.Request)
}

type submitted struct {
	block.Request
	done func(error)
}

func (s *submitted) Completed(*block.Request) { s.done(s.Err) }

// start the daemons that do not run.
func (h *host) start() {
	if h.iod == nil {
		h.begin()
	}
	if h.vold == nil && h.away == 0 {
		h.manage()
	}
}

// Heard implements [sim.Tenant].
func (w *world) Heard(node int) {
	if v := w.hosts[node].vold; v != nil {
		v.later(time.Duration(w.luck.Int64N(int64(5*time.Millisecond))), v.hear)
	}
}

// watchLease tells vold of the lease, which is no part of the replicated state, and checks V8.
func (h *host) watchLease() {
	const every = 100 * time.Millisecond
	h.w.m.On(h.i, every, h.watchLease)
	lease := h.w.m.Lease(h.i)
	if v := h.vold; v != nil && (!lease || !v.view.GetLease() || h.state() == nil) {
		h.w.Heard(h.i)
	}
	if h.unleased += every; lease {
		h.unleased = 0
	}
	if h.unleased > 10*time.Second && h.iod != nil && h.iod.follow != nil {
		h.w.m.Fail("V8", "%s has had no lease for %v, and processes there wait for the volume", h.name, h.unleased)
	}
}

// Power implements [sim.Tenant].
func (w *world) Power(node int, on bool) {
	h := w.hosts[node]
	if on {
		if h.boots++; h.disk != nil && h.disk.late > 0 {
			h.disk.pull(h.disk.late)
			h.disk.late = 0
		}
		w.m.On(node, w.latency(), h.start)
		w.m.On(node, 0, h.watchLease)
		return
	}
	if w.lostPower, h.lostPower = w.m.Now(), w.m.Now(); w.server != h && h.indispensable() {
		w.history.lapse()
	}
	h.killVold()
	h.killIod(true)
}

// Settled implements [sim.Tenant]: V4.
func (w *world) Settled() string {
	var masters []*vold
	for _, h := range w.hosts {
		switch v := h.vold; {
		case h.iod == nil || v == nil || v.shownAt <= w.healed:
			return h.name + " shows no volumes yet"
		case w.shared && h.iod.follow == nil:
			return h.name + " does not use the volume"
		case v.shown != nil:
			masters = append(masters, v)
		}
	}
	if len(masters) != 1 {
		return fmt.Sprintf("the group has %d masters", len(masters))
	}
	if v := masters[0]; v.shown.State != v1.VolumeState_VOLUME_STATE_HEALTHY || len(v.shown.Conditions) > 0 {
		return fmt.Sprintf("the volume in the group of %s is %v: %q", v.name, v.shown.State, v.shown.Conditions)
	}
	for _, v := range w.newest().Config.Volumes {
		if v != w.volume() {
			return v.Name + " is left of the snapshots"
		}
	}
	if len(w.newest().Config.Shiftings) > 0 {
		return "a move between tiers has not ended"
	}
	return cmp.Or(w.history.proceeds(), w.differ())
}

// differ names a block that nobody is writing, and that the copies do not agree on; "": none.
func (w *world) differ() string {
	for b := range blocks {
		if !w.history.busy(b) && len(slices.CompactFunc(w.copiesOf(w.volume(), int64(b*blockSize)), bytes.Equal)) > 1 {
			return fmt.Sprintf("the copies of block %d differ", b)
		}
	}
	return ""
}

// End implements [sim.Tenant].
func (w *world) End() { w.history.judge() }

// Close implements [sim.Tenant]: fibers are not collected as garbage.
func (w *world) Close() {
	w.server = nil // this interrupts nothing
	for _, h := range w.hosts {
		h.killVold()
	}
}
