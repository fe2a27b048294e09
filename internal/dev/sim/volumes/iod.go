package volumes

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// An iod is the process around a node's data path, from its start to its end.
type iod struct {
	*host
	loop   *volsim.Loop
	over   bool // the process has ended
	lost   bool // with its machine
	cancel func()
	ends   []*end
	calls  []*func() // fail those of vold that have no answer yet

	path    *datapath.Path
	loops   loops
	nodes   []string // of the view: only these are served
	lapsed  bool
	exports map[*datapath.Volume][]*iodpb.ExportState
	follow  *follow
}

// begin a process: it finds the disk as its last one has left it.
func (h *host) begin() {
	d := &iod{host: h, loop: volsim.NewLoop(h.w.time()), exports: map[*datapath.Volume][]*iodpb.ExportState{}}
	h.iod = d
	if h.disk != nil {
		h.disk.Crash(false, d.loop) // nobody has it
		h.disk.update()
	}
	d.path = datapath.New(datapath.Config{
		Loop: d.loop, OpenDisk: d.openDisk, OpenWay: d.openWay, Returned: d.returned,
		Node: func() string { return d.name },
		Note: func(text string, args ...any) { d.tell("iod: %s %v", text, args) },
		Target: func(id target.ID) target.Config {
			return target.Config{DirtyRegions: 8, Event: func(e target.Event) { d.event(id, e) }}
		},
	})
	d.later(time.Second, d.guard)
	d.toManager((*manager.Manager).IodUp)
}

func (h *host) toManager(tell func(*manager.Manager)) {
	if v := h.vold; v != nil {
		v.later(0, func() { tell(v.manager) })
	}
}

func (d *iod) event(volume target.ID, e target.Event) {
	d.tell("%T %+v", e, e)
	d.w.m.Count(fmt.Sprintf("%T", e))
	d.toManager(func(m *manager.Manager) { m.IodEvent(datapath.EventOf(volume, e)) })
}

// guard the lease: with its end all that it allowed ends here, whether vold lives or not.
func (d *iod) guard() {
	d.later(time.Second, d.guard)
	switch lease := d.w.m.Lease(d.i); {
	case !lease && d.path.Lapse(d.withdraw, func() {}):
		d.lapsed = true
		d.w.m.Count("lapsed")
	case lease && d.lapsed:
		d.lapsed = false
		d.toManager((*manager.Manager).IodUp)
	}
}

// killIod ends the process if it runs, or the whole machine.
func (h *host) killIod(power bool) {
	if h.disk != nil {
		h.disk.Crash(power, volsim.NewLoop(h.w.time()))
	}
	d := h.iod
	if d == nil {
		return
	}
	h.countInterruption()
	d.over, d.lost, h.iod = true, power, nil
	d.path.Kill()
	if d.cancel != nil {
		d.cancel()
	}
	for _, e := range d.ends {
		if e.open {
			e.open = false
			e.other.carry(nil)
		}
	}
	if d.follow != nil {
		d.follow.dead()
	}
	for _, fail := range d.calls {
		(*fail)()
	}
	h.toManager((*manager.Manager).IodDown)
}

// attached is the machine's disk as its data path has opened it.
type attached struct {
	d      *iod
	device int
}

func (a attached) Info() block.Info       { return a.d.disk.Info() }
func (a attached) Gone() bool             { return a.device != a.d.disk.device }
func (attached) Path() string             { return diskPath }
func (attached) Counters() block.Counters { return block.Counters{} }
func (attached) Revoke()                  {}
func (attached) Close(done func())        { done() }

func (a attached) Submit(r *block.Request) {
	if a.Gone() {
		a.d.loop.Complete(r, block.ErrIO) // as the kernel answers for a device that has gone
		return
	}
	a.d.disk.Submit(r)
}

// openDisk implements [datapath.OpenDisk].
func (d *iod) openDisk(asked *iodpb.Disk, done func(datapath.Disk, error)) {
	if session.Remote(asked.Path) {
		node, _, _ := strings.Cut(asked.Path, ":")
		name := remote.Name([16]byte(asked.Id), must(datapath.ImportOf(asked)), "data")
		d.reachAt(node, name, func(a *away, err error) { done(a, err) })
		return
	}
	own := attached{d, d.disk.device}
	submit(own, block.Request{Op: block.Read, Length: blockSize, Data: make([]byte, blockSize)}, func(failed error) {
		header, err := ondisk.ReadIdentity(d.disk, d.w.diskSize)
		if err = cmp.Or(failed, err); err != nil {
			done(nil, err)
			return
		}
		l := header.GetLock()
		last := remote.Import{Epoch: l.GetEpoch(), Host: remote.Importer(l.GetHost(), l.GetBoot())}
		done(datapath.NewOwn(d.loop, own, last), nil)
	})
}

// returned: the disk is back as another device, and connections to the old one end.
func (d *iod) returned(gate *remote.Gate) {
	for _, e := range d.ends {
		if s, ok := e.owner.(*served); ok && s.session.Export() != nil {
			if u, ok := s.session.Export().Device.(*remote.User); ok && u.Behind(gate) {
				e.close()
			}
		}
	}
}

// serve what a client of another node asks for.
func (d *iod) serve(client, name string) (*nbd.Export, error) {
	if !slices.Contains(d.nodes, client) {
		return nil, errors.New("not in the view")
	}
	for _, s := range d.path.SharedDisks() {
		if name == remote.Look(s.ID) {
			return &nbd.Export{Device: s.Device}, nil
		}
	}
	o := remote.ServerOptions{Boot: fmt.Sprint(d.boots), Disks: d.path.SharedDisks, Volume: d.path.Lent}
	return o.Open(client, name)
}

// in the loop something is done now.
func (d *iod) in(do func()) {
	if d.over {
		return
	}
	d.loop.Wake(d.w.time())
	do()
	d.turn()
}

// turn the loop, and again when there is something to do.
func (d *iod) turn() {
	if d.over {
		return
	}
	d.loop.Wake(d.w.time())
	if d.cancel != nil {
		d.cancel()
		d.cancel = nil
	}
	if at, ok := d.loop.Next(); ok {
		d.cancel = d.w.m.On(d.i, at-d.w.time(), d.turn)
	}
}

// later something is done in the loop, unless the process has ended.
func (d *iod) later(after time.Duration, do func()) { d.w.m.On(d.i, after, func() { d.in(do) }) }

// reachAt a node what it serves by a name, or give up after a while.
func (d *iod) reachAt(node, name string, done func(*away, error)) (giveUp func()) {
	var a *away
	limit := &block.Timer{}
	a = d.open(d.w.host(node), name, func(err error) {
		d.loop.Stop(limit)
		done(a, err)
	})
	giveUp = func() {
		if a.opened != nil { // it has no answer yet
			a.opened = nil
			d.loop.Stop(limit)
			a.Close(func() {})
		}
	}
	limit.Fire = func() {
		giveUp()
		done(nil, block.ErrGone)
	}
	d.loop.Set(limit, d.loop.Now()+datapath.DiskPatience)
	return giveUp
}

// openWay implements [datapath.OpenWay].
func (d *iod) openWay(asked *iodpb.Disk, _ bool, done func(datapath.Way, error)) (giveUp func()) {
	return d.reachAt(asked.Addresses[0], remote.VolumeName(volumeID, asked.Way.Epoch),
		func(a *away, err error) { done(a, err) })
}

// follow is the volume as this node's users have it, whichever node serves it.
type follow struct {
	block.Device
	d *iod

	begun    int64 // in the history
	answered bool
	users    []*user
	written  []*written // where nodes do not share the volume
	over     bool
}
