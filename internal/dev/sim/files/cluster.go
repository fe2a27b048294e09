package files

import (
	"errors"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/client"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/server"
)

const (
	lease   = 300 * time.Millisecond
	forEver = time.Duration(1 << 60)
)

// cluster is what the cluster's log says. Each daemon hears of it late.
type cluster struct {
	sessions    []*boot
	lastSession uint64
	server      *serverProcess
	lastServer  uint64
}

type node struct {
	name string
	boot *boot
}

// boot is a node from a mount to its end: one session.
type boot struct {
	w            *world
	name         string
	session      uint64
	dead, paused bool
	leaseEnd     time.Duration
	kernel       *kernel
	store        *store
	client       *clientProcess
	// leaseLeft is what its daemons see of a lease that goes on. It is short on a node that renews late.
	leaseLeft time.Duration
	// busy counts its programs that have not ended.
	busy int
	// flockers counts those that may have a flock.
	flockers int
	// remembersAll: its clients have room for all files.
	remembersAll bool
}

type serverProcess struct {
	*process
	core   *server.Server
	disk   *mounted
	number uint64
	news   pipe
}

type clientProcess struct {
	*process
	core *client.Client
	wire *wire
}

func (w *world) mount(n *node) {
	w.lastSession++
	b := &boot{w: w, name: n.name, session: w.lastSession, leaseEnd: forEver, remembersAll: w.IntN(2) == 0}
	b.kernel, b.store = newKernel(b), &store{boot: b, records: map[uint64]client.Stored{}}
	b.leaseLeft = lease / time.Duration(1+w.IntN(3))
	n.boot = b
	w.sessions = append(w.sessions, b)
	w.announce()
	b.startClient(false)
}

func (w *world) sessionNumbers() (ids []uint64) {
	for _, b := range w.sessions {
		ids = append(ids, b.session)
	}
	return ids
}

// announce tells the server of the sessions, or starts one.
func (w *world) announce() {
	if s := w.server; s != nil {
		ids := w.sessionNumbers()
		s.news.send(func() { s.core.SetSessions(ids) })
		return
	}
	if len(w.sessions) == 0 {
		return
	}
	w.lastServer++
	b := w.sessions[w.IntN(len(w.sessions))]
	s := &serverProcess{process: &process{w: w, boot: b}, number: w.lastServer}
	s.news.to = s.process
	w.server = s
	ids := w.sessionNumbers()
	s.news.send(func() {
		if w.server != s { // its node was paused, and gets no volume any more
			s.dead = true
			return
		}
		w.note("server", "%d starts on %s", s.number, b.name)
		s.disk = w.disk.mount(s.process)
		s.core = server.New(server.Config{
			Runtime: s.process, Disk: s.disk, Number: s.number, Age: w.disk.age,
			Expel: func(session uint64) { w.found("session %d is expelled, although its links work", session) },
			Resign: func(why error) {
				if errors.Is(why, server.ErrRestored) {
					w.noticeRestore(s)
				}
				s.After(w.upTo(lease), func() { w.endServer(s) })
			},
		}, ids, w.disk.hidden())
		if w.IntN(4) == 0 { // during the recovery
			w.checkpoint()
		}
	})
}

func (w *world) endServer(s *serverProcess) {
	s.dead = true
	if w.server == s {
		w.server = nil
		w.announce()
	}
}

// evict ends a session once its lease is over. A paused server is not told.
func (w *world) evict(b *boot) {
	w.nameOps = append(w.nameOps, &nameOp{verb: lose, session: b.session, began: w.step(), ended: Unended})
	b.leaseEnd = min(b.leaseEnd, w.now+lease)
	w.after(b.leaseEnd-w.now+w.upTo(lease), func() {
		w.sessions = slices.DeleteFunc(w.sessions, func(other *boot) bool { return other == b })
		if w.server != nil && w.server.boot == b {
			w.server = nil
		}
		w.announce()
	})
}

func (b *boot) startClient(successor bool) {
	w := b.w
	c := &clientProcess{process: &process{w: w, boot: b}}
	b.client = c
	config := client.Config{
		Runtime: c.process, Kernel: notices{b.kernel, c.process}, Store: storeOf{b.store, c}, Session: b.session,
		Limits: client.Limits{
			Files: 2 + w.IntN(20), Names: 2 + w.IntN(20), Unflushed: (2 + w.IntN(30)) << 10,
			HotLookups: 1 + w.IntN(3), Restless: time.Duration(w.IntN(3)) * 200 * time.Millisecond,
		},
		Broken: func(h fs.Handle, errno fs.Errno) {
			if !w.disk.refuses {
				w.found("%s has lost changes of %x: error %d", b.name, h, errno)
			}
		},
	}
	if b.remembersAll {
		config.Limits.Files = client.DefaultLimits.Files
	}
	if successor {
		var records []client.Stored
		for _, number := range slices.Sorted(maps.Keys(b.store.records)) {
			s := b.store.records[number]
			records = append(records, client.Stored{Number: number, Record: proto.CloneOf(s.Record), Data: s.Data})
		}
		c.core = client.Resume(config, records, func(id uint64) bool { return b.kernel.requests[id] != nil })
	} else {
		c.core = client.New(config)
	}
	b.kernel.resend()
	c.Go(c.keepConnected)
}

func (c *clientProcess) keepConnected() {
	w := c.w
	for ; ; c.sleep(5*time.Millisecond + w.upTo(50*time.Millisecond)) {
		s := w.server
		if c.wire != nil && (c.wire.cut || c.wire.server != s) {
			c.core.Disconnect(c.wire.clientEnd)
			c.wire = nil
		}
		if c.wire == nil && s != nil && s.core != nil && s.runs() {
			c.wire = connect(c, s)
		}
	}
}

// wire is a connection. What was sent before it was cut may still arrive, even after a newer connection's requests.
type wire struct {
	client    *clientProcess
	server    *serverProcess
	clientEnd *client.Conn
	serverEnd *server.Conn
	up, down  pipe
	cut       bool
	// grants are the last ones that it has carried, less what the client has released.
	grants map[fs.Handle]*fspb.Grant
}

func connect(c *clientProcess, s *serverProcess) *wire {
	x := &wire{client: c, server: s, up: pipe{to: s.process}, down: pipe{to: c.process}}
	x.grants = map[fs.Handle]*fspb.Grant{}
	x.serverEnd = s.core.Connect(downLink{x})
	x.clientEnd = c.core.Connect(upLink{x}, s.number)
	return x
}

func (x *wire) close() {
	if !x.cut {
		x.cut = true
		x.up.send(func() { x.server.core.Disconnect(x.serverEnd) })
	}
}

type upLink struct{ *wire }

func (l upLink) Close() { l.close() }

func (l upLink) Send(q *fspb.Request) {
	if l.cut || !l.client.alive() {
		return
	}
	if q.GetChange().GetRepeated() && fs.ChangesNames(q.GetChange()) {
		l.client.w.seen["name in doubt"]++
	}
	l.client.w.watchRequest(l.client.boot, q)
	l.watchRelease(q)
	q = proto.CloneOf(q)
	l.up.send(func() { l.server.core.Receive(l.serverEnd, q) })
	if q.GetChange() != nil {
		l.client.w.carriers[q.GetChange()] = l.wire
		l.client.w.spring(l.client.boot, q.GetChange())
	}
}

type downLink struct{ *wire }

func (l downLink) Close() { l.close() }

func (l downLink) Send(r *fspb.Reply) {
	if !l.cut && l.server.alive() {
		l.server.w.watchReply(l.wire, r)
		r = proto.CloneOf(r)
		l.down.send(func() { l.client.core.Receive(l.clientEnd, r) })
	}
}

// store outlives a client's process.
type store struct {
	boot    *boot
	records map[uint64]client.Stored
	last    uint64
	// fuse counts down the calls until the client dies in one; 0: it does not.
	fuse int
}

// storeOf is a process's way to the store. A process that dies in a step runs to its end, but without any effect.
type storeOf struct {
	*store
	c *clientProcess
}

func (s storeOf) reached() bool {
	if s.fuse > 0 && s.c.alive() {
		if s.fuse--; s.fuse == 0 {
			s.boot.killClient()
		}
	}
	return s.c.alive()
}

func (s storeOf) Put(r *fspb.Record, data []byte) client.Stored {
	s.last++
	stored := client.Stored{Number: s.last, Record: r, Data: slices.Clone(data)}
	if s.reached() {
		s.records[s.last] = client.Stored{Record: proto.CloneOf(r), Data: stored.Data}
	}
	return stored
}

func (s storeOf) Delete(number uint64) {
	if s.reached() {
		s.watchDelete(number)
		delete(s.records, number)
	}
}
