package manager

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/advisor"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// sampleEvery is how often the write load is measured. A vold that is killed loses up to saveEvery of it.
	sampleEvery = 10 * time.Second
	saveEvery   = time.Minute
	// collectTag marks a volume whose load is recorded. As a tag it moves with the group, and older releases ignore it.
	collectTag = "advise"
	collecting = "collect"
)

// LoadFiles keep the records of write loads on this machine, by the identity of a volume or a replica's log.
type LoadFiles interface {
	// Read returns nil if there is none.
	Read(volume ondisk.ID) ([]byte, error)
	// Write nil to delete it.
	Write(volume ondisk.ID, record []byte) error
}

// loads are the records that were used since their groups came here.
type loads struct {
	// lock is held during each use of the records and their files.
	lock fiber.Lock
	of   map[string]*load
}

type load struct {
	group  *group
	record advisor.Record
	last   *reading
	// unsaved is the time that its file lacks.
	unsaved time.Duration
}

// A reading has counters, and all that must stay the same for two of them to be compared.
type reading struct {
	at                            time.Duration
	writes, zeroes, bytes, logged int64
	incarnation, term             uint64
	volumes                       int
}

func measured(v *recordpb.Volume) bool {
	return v.GetReplica() != nil || v.GetTags()[collectTag] == collecting
}

// loadOf a volume or a log. The caller has the lock.
func (m *Manager) loadOf(g *group, id []byte) *load {
	if m.loads.of[string(id)] == nil {
		l := &load{}
		b, err := m.LoadFiles.Read(ondisk.IDOf(id))
		if b != nil {
			l.record, err = advisor.Decode(b)
		}
		_ = m.warnOnce(err, "a record of the write load begins anew", "volume", ondisk.IDOf(id))
		m.loads.of[string(id)] = l
	}
	m.loads.of[string(id)].group = g
	return m.loads.of[string(id)]
}

func (m *Manager) keepSampling() {
	for m.Sleep(m.life, sampleEvery) {
		m.sampleLoads(m.life)
	}
}

func (m *Manager) sampleLoads(ctx context.Context) {
	var state *iodpb.StateResponse
	if slices.ContainsFunc(m.groups, func(g *group) bool { return slices.ContainsFunc(g.Config().Volumes, measured) }) {
		state, _ = m.iod.state(ctx) // without it the records get a gap
	}
	now := m.Now()
	date := m.Date()
	life := m.iod.incarnation
	defer m.Lock(&m.loads.lock)()
	for _, g := range m.imported() {
		c := g.Config()
		for _, v := range c.Volumes {
			if measured(v) {
				m.loadOf(g, v.Id).advance(readLoad(state, c, v, reading{at: now, incarnation: life}), date)
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(m.loads.of)) {
		l := m.loads.of[id]
		switch here := l.group.life.Err() == nil; {
		case here && !measured(volumeByID(l.group.Config(), []byte(id))):
			_ = m.forgetLoad([]byte(id))
		case !here:
			m.saveLoad(id)
			delete(m.loads.of, id)
		case l.unsaved >= saveEvery || l.last == nil: // without a reading no more may come
			m.saveLoad(id)
		}
	}
}

// readLoad returns nil unless applications can write to the volumes here, and one record alone counts them.
func readLoad(state *iodpb.StateResponse, c *recordpb.Group, v *recordpb.Volume, r reading) *reading {
	own := volumeState(state, v.Id)
	volumes := []*recordpb.Volume{v}
	if own == nil || v.Binding != nil || v.Replica != nil && own.Replica.GetRole() != replicapb.Role_ROLE_PRIMARY {
		return nil
	}
	if v.Replica != nil {
		volumes = layout.Bound(c, v)
		r.term = own.Replica.Term
		r.logged = own.Replica.End.GetOffset()
	}
	for _, v := range volumes {
		n := volumeState(state, v.Id).GetCounters()
		r.writes = r.writes + n.GetWrites()
		r.zeroes = r.zeroes + n.GetZeroes()
		r.bytes = r.bytes + n.GetWriteBytes()
	}
	r.volumes = len(volumes)
	return &r
}

func (l *load) advance(now *reading, date time.Time) {
	was := l.last
	l.last = now
	if was == nil || now == nil || now.incarnation != was.incarnation || now.term != was.term ||
		now.volumes != was.volumes || now.writes < was.writes || now.bytes < was.bytes || now.zeroes < was.zeroes ||
		now.logged < was.logged {
		return
	}
	s := advisor.Sample{Length: now.at - was.at, Writes: now.writes - was.writes, Bytes: now.bytes - was.bytes}
	s.Start, s.Logged = date.Add(-s.Length),
		advisor.LogCost(s.Writes, s.Bytes)+advisor.LogCost(now.zeroes-was.zeroes, 0)
	if now.term != 0 { // writes share headers; what the log takes beyond them is the copy of a new volume
		s.Logged = min(s.Logged, now.logged-was.logged)
	}
	l.record = l.record.Add(s)
	l.unsaved = l.unsaved + s.Length
}

func (m *Manager) saveLoad(id string) {
	if l := m.loads.of[id]; l.unsaved > 0 {
		l.unsaved = 0
		_ = m.warnOnce(m.LoadFiles.Write(ondisk.IDOf([]byte(id)), l.record.Encode()), "write loads are not saved")
	}
}

func (m *Manager) saveLoads() {
	defer m.Lock(&m.loads.lock)()
	for _, id := range slices.Sorted(maps.Keys(m.loads.of)) {
		m.saveLoad(id)
	}
}

func (m *Manager) forgetLoad(id []byte) error {
	delete(m.loads.of, string(id))
	return m.LoadFiles.Write(ondisk.IDOf(id), nil)
}

type loadService struct{ *Manager }

func (s loadService) group(name string) (*group, error) {
	if s.LoadFiles == nil {
		return nil, refused("this machine keeps no records of write loads")
	}
	return s.Manager.group(name)
}

func loadVolumes(c *recordpb.Group, names []string) (all []*recordpb.Volume, _ error) {
	for _, name := range names {
		v := layout.Find(c, name)
		if v == nil {
			return nil, notFound("there is no volume %s/%s; holdfast volume list shows them", c.Name, name)
		}
		if !slices.Contains(all, v) {
			all = append(all, v)
		}
	}
	if len(all) == 0 {
		return nil, invalid("name at least one volume")
	}
	return all, nil
}

func (s loadService) Collect(ctx context.Context, q *v1.CollectLoadRequest) (*v1.CollectLoadResponse, error) {
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	var volumes []*recordpb.Volume
	action := "replica advise --collect"
	if q.Stop {
		action = "replica advise --forget"
	}
	err = g.edit(ctx, byCaller(ctx, action), false, func(next *recordpb.Group) (err error) {
		volumes, err = loadVolumes(next, q.Volumes)
		for _, v := range volumes {
			switch {
			case v.Replica != nil || v.Binding != nil && (!q.Stop || !measured(v)):
				return refused("volume %s is replicated, and its replica always keeps a record: "+
					"holdfast replica advise %s",
					v.Name, next.Name)
			case q.Stop:
				delete(v.Tags, collectTag)
			case v.Tags == nil:
				v.Tags = map[string]string{collectTag: collecting}
			default:
				v.Tags[collectTag] = collecting
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	state, _ := s.iod.state(ctx)
	first := reading{at: s.Now(), incarnation: s.iod.incarnation}
	defer s.Lock(&s.loads.lock)()
	for _, v := range volumes {
		if q.Stop {
			err = cmp.Or(err, s.forgetLoad(v.Id))
		} else if l := s.loadOf(g, v.Id); l.last == nil { // the writes that follow the command count
			l.last = readLoad(state, g.Config(), v, first)
		}
	}
	return &v1.CollectLoadResponse{}, err
}

func (s loadService) Advise(_ context.Context, q *v1.AdviseRequest) (*v1.AdviseResponse, error) {
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	defer s.Lock(&s.loads.lock)()
	c, answer := g.Config(), &v1.AdviseResponse{}
	var volumes []*recordpb.Volume
	var own advisor.Record
	if len(q.Volumes) > 0 {
		if volumes, err = loadVolumes(c, q.Volumes); err != nil {
			return nil, err
		}
	} else {
		logs := slices.DeleteFunc(layout.ReplicaLogs(c), func(log *recordpb.Volume) bool {
			return q.Replica != "" && log.Replica.Config.Name != q.Replica
		})
		if len(logs) != 1 {
			return nil, notFound("name one replica of disk group %s; holdfast replica list shows them", c.Name)
		}
		volumes = layout.Bound(c, logs[0])
		own = s.loadOf(g, logs[0].Id).record
		answer.LogSize = logs[0].Length
	}
	var records []advisor.Record
	for _, v := range volumes {
		answer.Size += v.Length
		if measured(v) {
			records = append(records, s.loadOf(g, v.Id).record)
		} else if len(q.Volumes) > 0 {
			return nil, refused("nobody records the writes of %s: holdfast replica advise %s/%[1]s --collect", v.Name,
				c.Name)
		}
	}
	// A replica's record goes on from those of its volumes, if all had one.
	var before advisor.Record
	if len(records) == len(volumes) {
		before = slices.DeleteFunc(slices.Clone(advisor.Sum(records...)), func(x advisor.Sample) bool {
			return len(own) > 0 && x.End().After(own[0].Start)
		})
	}
	for _, x := range append(before, own...) {
		if q.Since == nil || x.End().After(q.Since.AsTime()) {
			answer.Samples = append(answer.Samples, &v1.LoadSample{Time: timestamppb.New(x.Start),
				Length: durationpb.New(x.Length), Bytes: x.Bytes, Writes: x.Writes, Logged: x.Logged, Peak: x.Peak})
		}
	}
	return answer, nil
}
