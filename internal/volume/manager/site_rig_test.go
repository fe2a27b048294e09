package manager

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/zeroing"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	core "github.com/holdfast-ha/holdfast/internal/volume/replica"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

const mib = 1 << 20

// A country is some sites in one virtual time. Each is a rig with the real data path, and has a group "data".
type country struct {
	t     testing.TB
	now   time.Duration
	rand  *rand.Rand
	sites []*rigSite
	wires []*wire
	// stirs counts what one scheduler has done to another.
	stirs int
	// diskSize of the sites that are added.
	diskSize int64
	// used: their disks have old contents. slow: they zero so many bytes a second; 0: at once.
	used bool
	slow int64
	// thin disks lose what is discarded.
	thin bool
	// level of the sites' groups. 0: the usual one.
	level uint32
	// skew is how far the time of day has jumped.
	skew time.Duration
}

type rigSite struct {
	*rig
	c    *country
	name string
	// cut off from all others.
	cut       bool
	listening []LocalSite
	events    []string
	discards  int
	// oldIod knows no hole maps.
	oldIod bool
	// resumeLag is how much later than the records the data path has a table.
	resumeLag time.Duration
	// stateLag is how old the data path's state is when it arrives.
	stateLag time.Duration

	keys    *rigKeyStore
	loop    *volsim.Loop
	path    *datapath.Path
	disks   map[string]*volsim.Disk
	exports map[*datapath.Volume][]*iodpb.ExportState
	members map[core.ID]*replicapb.Table
}

func newCountry(t testing.TB) *country {
	return &country{t: t, rand: rand.New(rand.NewPCG(1, 2)), diskSize: 64 * mib}
}

func (c *country) date() time.Time { return time.Unix(1_800_000_000, int64(c.now+c.skew)) }

func (c *country) site(name string, shared bool, disks int) *rigSite {
	s := &rigSite{c: c, name: name, disks: map[string]*volsim.Disk{}, rig: &rig{
		t: c.t, shared: shared, media: map[string]*medium{}, records: map[string]*v1.DiskGroupRecord{},
		ids: uint64(len(c.sites)+1) << 32,
	}}
	s.keys = &rigKeyStore{s: s, down: map[string]bool{}, silent: map[string]bool{}}
	c.sites = append(c.sites, s)
	for i := range disks {
		path := fmt.Sprintf("/d%d", i)
		plan, _ := ondisk.Plan(c.diskSize, 0)
		s.format(path, plan, &recordpb.DiskHeader{Size: c.diskSize})
		s.disks[path] = volsim.NewDisk(volsim.NewLoop(0), c.rand, path, c.diskSize, 512)
		if c.used {
			wear(s.disks[path], plan)
		}
	}
	s.reboot()
	c.t.Cleanup(func() { // fibers that wait would keep the disks in memory
		s.Kill()
		s.path.Kill()
	})
	s.do(&v1.CreateDiskGroupRequest{Name: "data", Disks: s.Paths(), Shared: shared, Level: c.level})
	return s
}

// wear gives a disk old contents, as far as disk init leaves them.
func wear(d *volsim.Disk, plan ondisk.Layout) {
	d.Garbage()
	d.Put(make([]byte, plan.Public.Offset), 0)
}

// reboot after a power cut. In a cluster another node has the disks then.
func (s *rigSite) reboot() {
	if s.shared {
		s.node++
	}
	s.keys.keyring = map[string]keywrap.Key{}
	s.startIod(true)
	s.restartVold()
}

func (s *rigSite) startIod(power bool) {
	if s.path != nil {
		s.path.Kill()
	}
	s.loop = volsim.NewLoop(s.c.now)
	s.exports, s.members = map[*datapath.Volume][]*iodpb.ExportState{}, map[core.ID]*replicapb.Table{}
	for _, path := range s.Paths() {
		if d := s.disks[path]; d != nil {
			d.Crash(power, s.loop)
		}
	}
	s.path = datapath.New(datapath.Config{
		Loop: s.loop, Node: s.host, Note: func(string, ...any) {}, Random: s.c.rand.Uint64, Date: s.c.date,
		OpenDisk: func(q *iodpb.Disk, done func(datapath.Disk, error)) {
			done(datapath.NewOwn(s.loop, rigDisk{s.disks[q.Path]}, remote.Import{}), nil)
		},
		Target: func(id target.ID) target.Config {
			return target.Config{Event: func(e target.Event) { s.m.IodEvent(datapath.EventOf(id, e)) }}
		},
		ReplicaChanged: func(log core.ID, t *replicapb.Table) {
			if s.members[log] = t; t == nil {
				delete(s.members, log)
			}
		},
	})
}

// keysIfAny leaves out the store where no volume can be encrypted, since the rig's nodes can't send each other keys.
func (s *rigSite) keysIfAny() KeyStore {
	if s.c.level < terms.EncryptionLevel {
		return nil
	}
	return s.keys
}

func (s *rigSite) host() string { return fmt.Sprintf("%s%d", s.name, s.node) }

func (s *rigSite) restartVold() {
	if s.Scheduler != nil {
		s.Kill()
	}
	s.Scheduler = &fiber.Scheduler{Now: func() time.Duration { return s.c.now }}
	s.writes, s.listening = -1, nil
	s.m = New(context.Background(), Config{
		Env:  session.Env{Scheduler: s.Scheduler, Date: s.c.date, NewID: s.newID, Log: slog.New(slog.DiscardHandler)},
		Host: diskgroup.Host{ID: ondisk.ID{1, s.node}, Name: s.host(), Boot: s.newID()}, InCluster: s.shared,
		RunDir: "/run", Machine: s.rig, Iod: rigIod{s}, Monitor: s.rig, Peers: lonely{}, Sites: rigSites{s},
		KeyStore: s.keysIfAny(),
		Event: func(code, text string) {
			s.events = append(s.events, code)
			s.t.Logf("%8.3f %s: %s: %s", s.c.now.Seconds(), s.name, code, text)
		},
	})
	if s.m.IodUp(); s.shared {
		s.m.View(&v1.ClusterView{
			Epoch: uint64(s.node), Cluster: ondisk.ID{0xc1}.String(), Node: s.host(), Lease: true, Protocol: 2,
			Members: []*v1.ClusterMember{{Node: s.host(), Addresses: []string{s.name + ":7946"}}},
		}, true)
	}
	s.inFiber(s.m.Start)
}

// runFor some time, or until a condition holds.
func (c *country) runFor(d time.Duration, holds func() bool) bool {
	for end := c.now + d; ; {
		seen, next := c.stirs, end
		c.connect()
		for _, s := range c.sites {
			s.loop.Wake(c.now)
			next = min(next, s.Run())
		}
		for _, s := range c.sites {
			if at, ok := s.loop.Next(); ok {
				next = min(next, at)
			}
		}
		switch {
		case holds != nil && holds():
			return true
		case c.stirs != seen || next <= c.now && c.now < end:
		case c.now >= end:
			return false
		default:
			c.now = next
		}
	}
}

// inFiber runs f to its end, or until the site's records can't be written any more.
func (s *rigSite) inFiber(f func()) {
	done := false
	s.Go(func() { f(); done = true })
	if !s.c.runFor(10*time.Minute, func() bool { return done || s.writes == 0 }) {
		s.t.Fatalf("the manager of %s hangs", s.name)
	}
}

func (s *rigSite) try(q proto.Message) (answer proto.Message, err error) {
	err = errors.New("the power has failed")
	s.inFiber(func() { answer, err = s.m.Do(context.Background(), Caller{}, q) })
	return answer, err
}

func (s *rigSite) do(q proto.Message) proto.Message {
	s.t.Helper()
	answer, err := s.try(q)
	if err != nil {
		s.t.Fatalf("%s: %T %[2]v: %v", s.name, q, err)
	}
	return answer
}

// refuses a request with all of some words, and changes nothing.
func (s *rigSite) refuses(q proto.Message, words ...string) {
	s.t.Helper()
	before := s.config()
	_, err := s.try(q)
	for _, w := range words {
		if err == nil || !strings.Contains(err.Error(), w) {
			s.t.Errorf("%s: %T %[2]v: %v; want %q", s.name, q, err, w)
		}
	}
	if after := s.config(); !proto.Equal(before, after) {
		s.t.Errorf("%s: %T %[2]v has changed the records:\n%v\n%v", s.name, q, before, after)
	}
}

func (s *rigSite) config() *recordpb.Group {
	c := s.m.lookup("data").Config()
	return &recordpb.Group{Name: c.Name, Disks: c.Disks, Volumes: c.Volumes, Site: c.Site}
}

func (s *rigSite) volumes() string { return strings.Join(records.VolumeNames(s.config().Volumes), " ") }

// eventually a condition holds, which may ask the managers.
func (c *country) eventually(what string, holds func() bool) {
	c.t.Helper()
	for end := c.now + 5*time.Minute; !holds(); c.runFor(200*time.Millisecond, nil) {
		if c.now > end {
			for _, s := range c.sites {
				answer, _ := s.try(&v1.ListReplicasRequest{})
				c.t.Logf("%s: %s; %v; %v", s.name, s.volumes(), s.m.reported, answer)
			}
			c.t.Fatalf("waited in vain until %s", what)
		}
	}
}

// submit a request to a volume, as its user.
func (s *rigSite) submit(volume string, r block.Request) error {
	s.t.Helper()
	id := layout.Find(s.config(), volume).GetId()
	v, err := s.path.Find(id)
	if err != nil {
		return err
	}
	front, err := v.Front()
	if err != nil {
		return err
	}
	q := &rigRequest{Request: r}
	q.Owner = q
	if front.Submit(&q.Request); !s.c.runFor(time.Minute, func() bool { return q.done }) {
		if s.iodState().Volume(id) == nil { // its first table was refused, so no user could have reached it
			return fmt.Errorf("volume %s is not served", volume)
		}
		s.t.Fatalf("%s: a request to %s hangs", s.name, volume)
	}
	return q.Err
}

type rigRequest struct {
	block.Request
	done bool
}

func (q *rigRequest) Completed(*block.Request) { q.done = true }

// fill some MiBs of a volume with a byte, and flush.
func (s *rigSite) fill(volume string, from, count int64, b byte) error {
	for i := range count {
		r := block.Request{Op: block.Write, Offset: (from + i) * mib, Length: mib, Data: bytes.Repeat([]byte{b}, mib)}
		if err := s.submit(volume, r); err != nil {
			return err
		}
	}
	return s.submit(volume, block.Request{Op: block.Flush})
}

func (s *rigSite) put(volume string, from, count int64, b byte) {
	s.t.Helper()
	if err := s.fill(volume, from, count, b); err != nil {
		s.t.Fatalf("%s: writing %s: %v", s.name, volume, err)
	}
}

// content of a volume: for each MiB its byte, "." for zeroes, "?" if it is mixed, "!" if it can't be read.
func (s *rigSite) content(volume string) string {
	var all []byte
	data := make([]byte, mib)
	for at := int64(0); at < layout.Find(s.config(), volume).GetLength(); at += mib {
		switch err := s.submit(volume, block.Request{Op: block.Read, Offset: at, Length: mib, Data: data}); {
		case err != nil:
			all = append(all, '!')
		case bytes.Count(data, data[:1]) != mib:
			all = append(all, '?')
		default:
			all = append(all, cmp.Or(data[0], '.'))
		}
	}
	return string(all)
}

func (s *rigSite) has(volume, want string) {
	s.t.Helper()
	if got := s.content(volume); got != want {
		s.t.Errorf("%s: %s has %q, want %q", s.name, volume, got, want)
	}
}

type rigDisk struct{ *volsim.Disk }

func (d rigDisk) Path() string           { return d.Name }
func (rigDisk) Gone() bool               { return false }
func (rigDisk) Counters() block.Counters { return block.Counters{} }
func (rigDisk) Revoke()                  {}
func (rigDisk) Close(done func())        { done() }

// rigIod implements [Iod].
type rigIod struct{ s *rigSite }

func (d rigIod) Waiting(context.Context) ([]*iodpb.Event, error) { return d.s.path.Waiting(), nil }

func (d rigIod) Discard(ctx context.Context, socket string) error {
	d.s.discards++
	if d.s.c.thin {
		return d.Zero(ctx, socket)
	}
	return nil
}

func (d rigIod) Zero(ctx context.Context, socket string) error {
	for v, exports := range d.s.exports {
		if len(exports) > 0 && exports[0].Address == socket {
			if rate := d.s.c.slow; rate > 0 && !v.Info().FastZero {
				if v.Info().Size > zeroing.AtOnce { // less than real disks take, to keep these small
					return block.ErrNotFast
				}
				d.s.Sleep(ctx, time.Duration(v.Info().Size*int64(time.Second)/rate))
			}
			q := &rigRequest{Request: block.Request{Op: block.Zero, Length: v.Info().Size}}
			q.Owner = q
			v.Submit(&q.Request)
			d.s.Until(ctx, func() bool { return q.done })
			return q.Err
		}
	}
	return errors.New("no such socket")
}

func (d rigIod) Call(ctx context.Context, q proto.Message) (answer proto.Message, err error) {
	s, done := d.s, false
	s.Sleep(ctx, 100*time.Microsecond)
	if _, resumes := q.(*iodpb.ResumeRequest); resumes {
		s.Sleep(ctx, s.resumeLag)
	}
	path := s.path
	reply := func(m proto.Message, failed error) { answer, err, done = proto.Clone(m), failed, true }
	if failed := d.handle(proto.Clone(q), reply); failed != nil {
		reply(nil, failed)
	}
	if s.Until(ctx, func() bool { return done || s.path != path }); !done {
		return nil, Unavailable.Errorf("no answer")
	}
	if _, isState := q.(*iodpb.StateRequest); isState && s.stateLag > 0 {
		s.Sleep(ctx, s.stateLag)
	}
	if err == nil {
		return answer, nil
	}
	kind := Refused
	if r, ok := errors.AsType[*datapath.Refusal](err); ok {
		kind = map[datapath.Kind]Kind{
			datapath.Invalid: Invalid, datapath.Missing: NotFound, datapath.Impossible: Refused,
			datapath.Busy: Unavailable, datapath.Lost: Lost,
		}[r.Kind]
	}
	return nil, &Error{Kind: kind, Message: err.Error(), Tags: errtag.Of(err), Plex: datapath.Spoiler(err)}
}

func (d rigIod) handle(q proto.Message, reply func(proto.Message, error)) error {
	s, p := d.s, d.s.path
	done := func(err error) { reply(nil, err) }
	withdraw := func(v *datapath.Volume, done func(error)) { delete(s.exports, v); done(nil) }
	switch q := q.(type) {
	case *iodpb.StateRequest:
		state := s.iodState()
		state.KnowsHoleMaps = !s.oldIod
		reply(state, nil)
	case *iodpb.OpenDisksRequest:
		p.OpenAll(q.Disks, func(all []*iodpb.DiskState) { reply(&iodpb.OpenDisksResponse{Disks: all}, nil) })
	case *iodpb.CloseDisksRequest:
		p.Close(q.Ids, done)
	case *iodpb.PrepareRequest:
		return p.Prepare(q, 1, done)
	case *iodpb.ResumeRequest:
		_, err := p.Resume(q)
		done(err)
	case *iodpb.RemoveRequest:
		if q.Untouched {
			p.Silence(q.Volumes)
		}
		return p.Remove(q.Volumes, func(*datapath.Volume) error { return nil }, withdraw, done)
	case *iodpb.ExportRequest:
		v, err := p.Find(q.Volume)
		address := cmp.Or(q.GetNbdSocket().GetPath(), q.GetBlockDevice().GetLink())
		has := func(e *iodpb.ExportState) bool { return e.Address == address }
		if err == nil && !slices.ContainsFunc(s.exports[v], has) {
			s.exports[v] = append(s.exports[v], &iodpb.ExportState{Name: address, Address: address})
		}
		reply(&iodpb.ExportResponse{}, err)
	case *iodpb.UnexportRequest:
		v, err := p.Find(q.Volume)
		delete(s.exports, v)
		done(err)
	case *iodpb.UnlockRequest:
		_, err := p.Unlock(q)
		done(err)
	case *iodpb.ReplicateRequest:
		p.Replicate(q, func(m *iodpb.ReplicateResponse, err error) { reply(m, err) })
	case *iodpb.ScrubRequest:
		v, err := p.Find(q.Volume)
		if err == nil {
			v.PaceScrub(q.Rate)
			err = v.Scrub(q.Stop, q.From)
		}
		done(err)
	case *iodpb.HeatRequest:
		p.Heat(q, func(m *iodpb.HeatResponse, err error) { reply(m, err) })
	case *iodpb.ChangesRequest:
		p.Changes(q, func(m *iodpb.ChangesResponse, err error) { reply(m, err) })
	case *iodpb.TrackRequest:
		p.Track(q, func(m *iodpb.TrackResponse, err error) { reply(m, err) })
	case *iodpb.HolesRequest:
		p.Holes(q, func(m *iodpb.HolesResponse, err error) { reply(m, err) })
	case *iodpb.DigestRequest:
		p.Digest(q, func(m *iodpb.DigestResponse, err error) { reply(m, err) })
	default:
		done(nil)
	}
	return nil
}

// rigSites implements [Sites]. A site's host has its name.
type rigSites struct{ s *rigSite }

func (r rigSites) Listen(sites []LocalSite) []error {
	r.s.listening = sites
	return make([]error, len(sites))
}

func (r rigSites) Site(as LocalSite, to OtherSite) Service {
	return rigCall{r.s, keysOf(as), to.Key, to.Addresses}
}

// keysOf a site, as its handshake proves them.
func keysOf(s LocalSite) (keys []ed25519.PublicKey) {
	for _, seed := range append([][]byte{s.Key.Seed()}, s.Later...) {
		keys = append(keys, ed25519.NewKeyFromSeed(seed).Public().(ed25519.PublicKey))
	}
	return keys
}

type rigCall struct {
	s         *rigSite
	as        []ed25519.PublicKey
	to        ed25519.PublicKey
	addresses []string
}

func (r rigCall) Call(ctx context.Context, q proto.Message) (answer proto.Message, err error) {
	c := r.s.c
	r.s.Sleep(ctx, time.Millisecond)
	for _, there := range c.sites {
		if there.cut || r.s.cut || !slices.ContainsFunc(there.listening, func(l LocalSite) bool {
			return r.to.Equal(l.Key.Public()) && slices.Contains(r.addresses, there.name+l.Address)
		}) {
			continue
		}
		m, done := there.m, false
		there.Go(func() {
			answer, err = m.DoForSite(context.Background(), r.to, r.as, proto.Clone(q))
			answer, done = proto.Clone(answer), true
			c.stirs++
		})
		c.stirs++
		if r.s.Until(ctx, func() bool { return done || there.m != m || there.writes == 0 }); done {
			return answer, err
		}
	}
	return nil, Unavailable.Errorf("no route")
}

// A wire is one direction of a link.
type wire struct {
	from, to *rigSite
	path     *datapath.Path // of to
	log      core.ID        // of to
	endpoint core.Endpoint
	receiver core.Receiver
	back     *wire
	closed   bool
}

func (w *wire) later(f func()) {
	if w.to.path == w.path {
		w.to.loop.Set(&block.Timer{Fire: f}, w.to.c.now+time.Millisecond)
	}
}

// Arrived has nothing to add: frames arrive whole here.
func (w *wire) Arrived() int64 { return 0 }

func (w *wire) Send(f *replicapb.Frame, data []byte) {
	f, data = proto.CloneOf(f), slices.Clone(data)
	w.later(func() {
		if !w.closed {
			w.receiver.Receive(f, data)
		}
	})
}

func (w *wire) Close(why error) {
	w.back.closed = true
	w.later(func() { w.end(why) })
}

func (w *wire) end(why error) {
	if was := w.closed; !was && w.to.path == w.path {
		w.closed = true
		w.receiver.Closed(why)
	}
	w.closed = true
}

// whole: the far end of the wire is there, and wants it.
func (w *wire) whole() bool {
	return !w.to.cut && w.to.path == w.path && w.path.Replicas.Endpoint(w.log) == w.endpoint &&
		layout.MemberNamed(w.to.members[w.log].GetConfig(), w.from.name) != nil
}

// connect the members that know each other, as the driver of links does, and end the other links.
func (c *country) connect() {
	c.wires = slices.DeleteFunc(c.wires, func(w *wire) bool {
		if !w.whole() || !w.back.whole() {
			w.end(errors.New("the link is cut"))
			w.back.end(errors.New("the link is cut"))
		}
		return w.closed && w.back.closed
	})
	for i, a := range c.sites {
		for _, b := range c.sites[:i] {
			for logA, tableA := range a.members {
				for logB, tableB := range b.members {
					there := &wire{from: a, to: b, path: b.path, log: logB, endpoint: b.path.Replicas.Endpoint(logB)}
					back := &wire{from: b, to: a, path: a.path, log: logA, endpoint: a.path.Replicas.Endpoint(logA)}
					linked := func(w *wire) bool { return w.from == a && w.endpoint == there.endpoint }
					if bytes.Equal(tableA.Config.Id, tableB.Config.Id) && there.whole() && back.whole() &&
						!slices.ContainsFunc(c.wires, linked) {
						there.back, back.back, c.wires = back, there, append(c.wires, there)
						there.receiver = there.endpoint.Connect(a.name, back)
						back.receiver = back.endpoint.Connect(b.name, there)
					}
				}
			}
		}
	}
}

func (s *rigSite) iodState() *iodpb.StateResponse {
	state := s.path.State(func(v *datapath.Volume) []*iodpb.ExportState { return s.exports[v] })
	for _, v := range state.Volumes {
		for _, l := range v.GetReplica().GetLinks() {
			if !l.Connected && s.isRefusedBy(l.Member) {
				l.Traffic = &replicapb.Traffic{Refused: true}
			}
		}
	}
	return state
}

// isRefusedBy reports whether a site can be reached, and has a replica without this one.
func (s *rigSite) isRefusedBy(name string) bool {
	for _, other := range s.c.sites {
		for _, table := range other.members {
			if other.name == name && !other.cut && !s.cut && layout.MemberNamed(table.Config, s.name) == nil {
				return true
			}
		}
	}
	return false
}
