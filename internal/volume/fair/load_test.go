package fair

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// A model is a disk without content. Requests pass one pipe in turn, and then take their latency side by side.
type model struct {
	name string
	// bandwidth of the pipe in bytes per second. each is its time for a request, seek for one that is out of order.
	bandwidth  float64
	each, seek time.Duration
	latency    time.Duration

	loop *volsim.Loop
	rand *rand.Rand
	// free is when the pipe is, and end is where its last request has ended.
	free time.Duration
	end  int64
}

var models = []model{
	{name: "NVMe", bandwidth: 3e9, each: 2 * time.Microsecond, latency: 60 * time.Microsecond},
	{name: "SATA", bandwidth: 500e6, each: 10 * time.Microsecond, latency: 100 * time.Microsecond},
	{name: "network", bandwidth: 1e9, each: 10 * time.Microsecond, latency: time.Millisecond},
	{name: "rotating", bandwidth: 200e6, each: 20 * time.Microsecond, seek: 6 * time.Millisecond},
}

func (m *model) Info() block.Info {
	return block.Info{Size: 1 << 50, BlockSize: 512, Rotating: m.seek > 0}
}

func (m *model) Submit(r *block.Request) {
	m.free = max(m.free, m.loop.Now()) + m.each + time.Duration(float64(r.Length)/m.bandwidth*1e9)
	if r.Offset != m.end {
		m.free += m.vary(m.seek)
	}
	m.end = r.End()
	m.loop.Set(&block.Timer{Fire: func() { m.loop.Complete(r, nil) }}, m.free+m.vary(m.latency))
}

// vary a time by up to a quarter.
func (m *model) vary(d time.Duration) time.Duration {
	return time.Duration(float64(d) * (0.75 + m.rand.Float64()/2))
}

// A rig is a model with its users.
type rig struct {
	*model
	disks *Disks
	loads []*load
}

func newRig(m model) *rig {
	m.loop, m.rand = volsim.NewLoop(time.Hour), rand.New(rand.NewPCG(1, 2))
	return &rig{model: &m, disks: NewDisks(m.loop)}
}

// A load keeps a number of requests going.
type load struct {
	size     int64
	depth    int
	random   bool
	flags    block.Flags
	priority Priority
	// pause is the mean time between an answer and the next request.
	pause time.Duration

	rig    *rig
	share  *Share // nil: the load has no queue
	device block.Device
	next   int64
	took   []time.Duration
}

var (
	database = load{size: 8 << 10, depth: 1, random: true, pause: 200 * time.Microsecond}
	bulk     = load{size: 1 << 20, depth: 32}
	payload  = make([]byte, 1<<20)
)

// add a volume with a load.
func (r *rig) add(l load) *load {
	share := r.disks.NewShare()
	share.SetPriority(l.priority)
	l.share = share
	return r.addOn(share.Of(r.model), l)
}

func (r *rig) addOn(device block.Device, l load) *load {
	l.rig, l.device, l.next = r, device, int64(len(r.loads))<<40
	r.loads = append(r.loads, &l)
	for range l.depth {
		(&asking{load: &l}).ask()
	}
	return &l
}

// run for a second to settle, and then measure for longer than the window keeps its size.
func (r *rig) run() {
	r.loop.RunFor(time.Second)
	for _, l := range r.loads {
		l.took = nil
	}
	r.loop.RunFor(measured)
}

const measured = 6 * time.Second

type asking struct {
	block.Request
	load  *load
	since time.Duration
}

func (a *asking) ask() {
	l := a.load
	if l.random {
		l.next += l.size
	}
	a.Request = block.Request{
		Op: block.Write, Flags: l.flags, Offset: l.next, Length: l.size, Data: payload[:l.size], Owner: a,
	}
	l.next += l.size
	a.since = l.rig.loop.Now()
	if l.share != nil {
		l.share.Enter()
	}
	l.device.Submit(&a.Request)
}

func (a *asking) Completed(*block.Request) {
	l, loop := a.load, a.load.rig.loop
	if l.share != nil {
		l.share.Leave()
	}
	l.took = append(l.took, loop.Now()-a.since)
	if l.pause == 0 {
		a.ask()
		return
	}
	loop.Set(&block.Timer{Fire: a.ask}, loop.Now()+time.Duration(l.rig.rand.Int64N(int64(2*l.pause))))
}

func (l *load) p99() float64 {
	return slices.Sorted(slices.Values(l.took))[len(l.took)*99/100].Seconds()
}

// rate in bytes per second.
func (l *load) rate() float64 { return float64(l.size) * float64(len(l.took)) / measured.Seconds() }

// alone runs a load on a disk of its own.
func alone(m model, l load) *load {
	r := newRig(m)
	only := r.add(l)
	r.run()
	return only
}
