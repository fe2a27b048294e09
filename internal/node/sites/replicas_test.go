package sites_test

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/sites"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// The group's data: the real core of a replica, on disks that lose unflushed writes. The service counts up in one
// block, and flushes each number.

const (
	logSize     = 5 << 20
	volumeSize  = 16 << 10
	linkTimeout = time.Second
	callLimit   = 3 * time.Second
	// hop is the latency of a link.
	hop = step / 2

	primary  = replicapb.Role_ROLE_PRIMARY
	override = replicapb.Protection_PROTECTION_OVERRIDE
)

// A member is the part of the replica at a site or a bunker.
type member struct {
	w     *world
	name  string
	table *replicapb.Table
	loop  *volsim.Loop
	// disks and volumes are the log, and but for a bunker the data.
	disks   []*volsim.Disk
	volumes []*replica.Volume
	// host is nil without power.
	host      *replica.Host
	snapshots map[string][]byte
	// unready is what it says of itself, and behind of other sites.
	unready string
	behind  map[string]string
	// unattached are its volumes without a device, and diskless says that its disks have failed.
	unattached []string
	diskless   bool
	// unmanaged: its volume manager fails each call. hangs: its data path stands still, with all that it has in memory.
	unmanaged, hangs bool
	// ambiguous: the reason for failed calls is a second replica in its disk group.
	ambiguous bool
	// count is the service's last number, or 0 before it has read one. busy: a request or a migration is under way.
	count uint64
	busy  bool
}

// addReplica with a member at each site. With bunkers each site has one, and the links between sites are asynchronous.
func (w *world) addReplica(bunkers bool) {
	c := &replicapb.Config{
		Id: bytes.Repeat([]byte{1}, 16), Name: "db", Term: 1, Version: 1, MapPages: 1, LogSize: logSize,
		Volumes: []*replicapb.Volume{{Number: 1, Name: "db", Length: volumeSize, RegionShift: 12}},
	}
	settings := func(p replicapb.Protection) *replicapb.Settings {
		return &replicapb.Settings{Synchronous: p, Timeout: uint32(linkTimeout.Milliseconds())}
	}
	for _, x := range w.sites {
		if bunkers {
			c.Members = append(c.Members, &replicapb.Member{Name: x.name, Settings: settings(0)},
				&replicapb.Member{Name: x.name + "-bunker", BunkerOf: x.name, Settings: settings(override)})
		} else {
			c.Members = append(c.Members, &replicapb.Member{Name: x.name, Settings: settings(override)})
		}
	}
	for i, configured := range c.Members {
		m := &member{w: w, name: configured.Name, loop: volsim.NewLoop(w.now), snapshots: map[string][]byte{}}
		m.table = &replicapb.Table{Config: c, Member: m.name, Founding: i == 0}
		m.disks = append(m.disks, volsim.NewDisk(m.loop, w.Rand, "log", logSize, 512))
		if at := slices.IndexFunc(w.sites, func(x *site) bool { return x.name == m.name }); at >= 0 {
			w.sites[at].replica = m
			m.disks = append(m.disks, volsim.NewDisk(m.loop, w.Rand, "db", volumeSize, 512))
		}
		for _, other := range w.members {
			w.wires = append(w.wires, &wire{w: w, members: [2]*member{other, m}})
		}
		w.members = append(w.members, m)
		m.start()
		w.t.Cleanup(m.crash)
	}
}

type body struct{ *volsim.Disk }

func (body) Bypassed() bool { return false }

func (m *member) start() {
	if m == nil || m.host != nil {
		return
	}
	m.diskless = false
	m.loop.Wake(m.w.now)
	m.host = replica.NewHost(replica.Config{
		Loop: m.loop, Random: m.w.Uint64, Date: func() time.Time { return time.Unix(0, int64(m.w.now)) },
		News: func(_ replica.ID, n *replicapb.News) {
			if n.Code != "" {
				m.w.t.Logf("%v, %s: %s", m.w.now, m.name, n.Text)
			}
		},
		Changed: func(replica.ID, *replicapb.Table) {},
		Room:    func(replica.ID, int64) bool { return true },
		Expired: m.hasExpired,
	})
	m.volumes = nil
	for n, d := range m.disks {
		t := &tablepb.Table{Name: "data/" + d.Name, Root: &tablepb.Target{Length: d.Info().Size}, Replica: m.table}
		if n > 0 {
			t.Replica, t.Binding = nil, &replicapb.Binding{Log: make([]byte, 16), Number: 1}
		}
		m.volumes = append(m.volumes, m.host.Add(replica.ID{byte(n)}, body{d}))
		m.volumes[n].Apply(t)
	}
}

// hasExpired goes by the guard of the node that has the disks.
func (m *member) hasExpired(ticket string) bool {
	for _, x := range m.w.sites {
		if g := x.guards[x.base.node]; x.replica == m && g != nil && ticket == group {
			return g.expired && g.deadline.GetUntil().AsDuration() > 0
		}
	}
	return false
}

// crash is a power cut.
func (m *member) crash() {
	if m == nil || m.host == nil {
		return
	}
	m.host.Kill()
	m.hangs = false
	m.host, m.busy, m.count, m.loop = nil, false, 0, volsim.NewLoop(m.w.now)
	for _, d := range m.disks {
		d.Crash(true, m.loop)
	}
	for _, x := range m.w.wires {
		x.lose(m)
	}
}

// loseDisks until the next start. The site lives on.
func (m *member) loseDisks() {
	m.crash()
	m.diskless = true
}

// hang stops the data path. The group's mount can't go away until it wakes.
func (x *site) hang() {
	x.replica.hangs = true
	x.mounted = maps.Clone(x.runs)
}

func (x *site) wake() {
	x.replica.hangs, x.mounted = false, nil
	for _, node := range nodes {
		x.report(node)
	}
}

func (m *member) state() *replicapb.State {
	if m.host == nil || m.hangs {
		return &replicapb.State{}
	}
	return m.volumes[0].State()
}

func (m *member) order(o *replicapb.Order) { m.volumes[0].Order(o, func(*replicapb.Answer, error) {}) }

// fail the volume, as its manager would report it.
func (m *member) fail() {
	flaw := &replicapb.Flaw{Kind: replicapb.Flaw_KIND_VOLUME_FAILED, Text: "a volume has failed"}
	m.order(&replicapb.Order{Kind: &replicapb.Order_Survey{Survey: &replicapb.Survey{Flaws: []*replicapb.Flaw{flaw}}}})
}

// replicate for one step.
func (w *world) replicate() {
	for at := w.now - step + hop; at <= w.now; at += hop {
		for _, x := range w.wires {
			x.work()
		}
		for _, m := range w.members {
			if !m.hangs {
				m.loop.RunFor(max(0, at-m.loop.Now()))
			}
		}
	}
	for _, m := range w.members {
		m.manage()
	}
}

// manage is the volume manager's part.
func (m *member) manage() {
	if m.w.now%(4*step) != 0 {
		return
	}
	need := m.state().Need
	switch {
	case need.GetSnapshot() != "":
		m.snapshots[need.GetSnapshot()] = slices.Clone(m.disks[1].Bytes())
	case need.GetRestore() != "":
		m.disks[1].Put(m.snapshots[need.GetRestore()], 0)
	default:
		return
	}
	m.order(&replicapb.Order{Kind: &replicapb.Order_Proceed{Proceed: need.Id}})
}

type completion func(*block.Request)

func (f completion) Completed(q *block.Request) { f(q) }

// serve is one moment of the service.
func (x *site) serve() {
	m := x.replica
	switch {
	case m == nil || m.busy || m.host == nil || m.hangs:
		return
	case !x.runs[nodes[0]] && !x.runs[nodes[1]]:
		m.count = 0
		return
	}
	w, reads := m.w, m.count == 0
	q := &block.Request{Op: block.Read, Length: 512, Data: make([]byte, 512)}
	if !reads {
		m.count++
		q.Op, q.Flags = block.Write, block.FUA
		binary.LittleEndian.PutUint64(q.Data, m.count)
	}
	q.Owner = completion(func(*block.Request) {
		number := binary.LittleEndian.Uint64(q.Data)
		switch m.busy = false; {
		case q.Err != nil:
		case !reads && state.HolderOf(state.TicketValue(x.s, group)) == "":
			// its site knows that nobody hears the answer
		case reads && number < w.flushed && !w.twiceAllowed:
			w.t.Errorf("G5: at %v, %s serves with flush %d, and %d was answered", w.now, m.name, number, w.flushed)
		case reads:
			m.count, w.reader, w.read = number+1, m, number
		case w.reader != m && number > w.read && !w.twiceAllowed:
			w.t.Errorf("G5: at %v, %s answers flush %d after %s has taken over", w.now, m.name, number, w.reader.name)
		default:
			w.flushed = max(w.flushed, number)
		}
	})
	m.busy = true
	m.volumes[1].Submit(q)
}

// lacksRole is the start of a ReplicaPrimary. It asks a connected Primary for the role.
func (m *member) lacksRole() bool {
	if m == nil {
		return false
	}
	s := m.state()
	for _, l := range s.Links {
		p := m.w.members[slices.IndexFunc(m.w.members, func(p *member) bool { return p.name == l.Member })]
		if s.Role != primary && l.Connected && p.state().Role == primary && !p.busy {
			p.busy = true
			p.volumes[0].Order(&replicapb.Order{Kind: &replicapb.Order_Migrate{Migrate: m.name}},
				func(*replicapb.Answer, error) { p.busy = false })
		}
	}
	return s.Role != primary || s.Starting
}

// callReplica is slow in both directions, and may fail after it has had its effect.
func (x *site) callReplica(call sites.ReplicaCall) {
	isAnswered := false
	reply := func(m *v1.PledgeReplicaResponse, err error) {
		if isAnswered {
			return
		}
		isAnswered = true
		answer := &sites.ReplicaAnswer{ReplicaCall: call, Response: m}
		if err == nil && x.mishap(10) {
			err = errors.New("vold has restarted")
		}
		if err != nil {
			answer.Response, answer.Fault = nil, err.Error()
			answer.Down = x.replica.diskless && !x.replica.unmanaged
			answer.Ambiguous = x.replica.ambiguous
		}
		x.later(func() { x.feed(sites.Input{Replica: answer}) })
	}
	x.later(func() {
		x.replica.pledge(call.Request, reply)
		if !call.Request.GetTakeOver() {
			x.flights = append(x.flights, flight{x.now + callLimit, func() { reply(nil, errors.New("no answer")) }})
		}
	})
}

// pledge does what the volume manager does.
func (m *member) pledge(q *v1.PledgeReplicaRequest, reply func(*v1.PledgeReplicaResponse, error)) {
	s, answer := m.state(), &v1.PledgeReplicaResponse{Identity: "01", Site: m.name, Volumes: []string{"db"}}
	answer.Unready, answer.Behind = m.unready, m.behind
	answer.Unattached = m.unattached
	switch {
	case s.Role == 0 || m.unmanaged:
		reply(nil, errors.New("vold does not answer"))
	case s.Role == primary:
		order := &replicapb.PledgeOrder{Wanted: q.Wanted, Confirmed: q.Confirmed, Ticket: q.Ticket}
		m.volumes[0].Order(&replicapb.Order{Kind: &replicapb.Order_Pledge{Pledge: order}},
			func(a *replicapb.Answer, err error) {
				answer.Primary, answer.Pledge, answer.Sites = true, a.GetPledge().GetId(), a.GetPledge().GetMembers()
				reply(answer, err)
			})
	case q.TakeOver:
		m.volumes[0].Order(&replicapb.Order{Kind: &replicapb.Order_Takeover{
			Takeover: &replicapb.Takeover{ByTicket: true}}},
			func(_ *replicapb.Answer, err error) {
				if m.state().Role == primary {
					m.pledge(q, reply)
				} else {
					reply(nil, cmp.Or(err, errors.New("the takeover is under way")))
				}
			})
	default:
		answer.Unfit = cmp.Or(strings.Join(s.Fitness.Reasons, "; "), s.BunkerObstacle)
		isToPrimary := func(l *replicapb.LinkState) bool { return l.Connected && l.Role == primary }
		if !slices.ContainsFunc(s.Links, isToPrimary) {
			answer.Unready = "it is not connected to its Primary"
		}
		reply(answer, nil)
	}
}

// A wire joins two members.
type wire struct {
	w       *world
	members [2]*member
	ends    [2]*plug
	// silence is how long the ends have heard nothing.
	silence time.Duration
}

type plug struct {
	// receiver is nil once the end is closed.
	receiver replica.Receiver
	sent     []func(to replica.Receiver)
	other    *plug
	arrived  int64
}

func (p *plug) Arrived() int64 { return p.arrived }
func (p *plug) Close(error)    { p.receiver = nil }

func (p *plug) Send(f *replicapb.Frame, data []byte) {
	f, data = proto.CloneOf(f), slices.Clone(data)
	p.sent = append(p.sent, func(to replica.Receiver) { to.Receive(f, data) })
}

func (x *wire) lose(m *member) {
	if i := slices.Index(x.members[:], m); i >= 0 && x.ends[i] != nil {
		x.ends[i].Close(nil)
	}
}

func (x *wire) work() {
	a, b := x.members[0], x.members[1]
	passes := !x.w.cut[[2]string{a.name, b.name}] && !x.w.cut[[2]string{b.name, a.name}]
	passes = passes && !a.hangs && !b.hangs
	switch {
	case x.ends[0] == nil && passes && a.host != nil && b.host != nil:
		x.ends = [2]*plug{{}, {}}
		for i, p := range x.ends {
			p.other = x.ends[1-i]
			p.receiver = x.members[i].host.Endpoint(replica.ID{}).Connect(x.members[1-i].name, p)
		}
	case x.ends[0] == nil:
	case passes && x.ends[0].receiver != nil && x.ends[1].receiver != nil:
		x.silence = 0
		for _, p := range x.ends {
			p.deliver()
		}
	case x.silence < linkTimeout:
		x.silence += hop
	default:
		for _, p := range x.ends {
			if p.receiver != nil {
				p.receiver.Closed(replica.ErrSilence)
			}
		}
		x.ends, x.silence = [2]*plug{}, 0
	}
}

func (p *plug) deliver() {
	sent := p.sent
	p.sent = nil
	for _, arrive := range sent {
		if p.other.receiver != nil {
			p.other.arrived++
			arrive(p.other.receiver)
		}
	}
}
