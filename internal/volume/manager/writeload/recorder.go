// Package writeload records how much is written to volumes and replicas. Package advisor sizes logs and links by that.
package writeload

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/advisor"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// SampleEvery is how often the write load is measured. A vold that is killed loses up to saveEvery of it.
	SampleEvery = 10 * time.Second
	saveEvery   = time.Minute
	// collectTag marks a volume whose load is recorded. As a tag it moves with the group, and older releases ignore it.
	collectTag = "advise"
	collecting = "collect"
)

// Files keep the records of write loads on this machine, by the identity of a volume or a replica's log.
type Files interface {
	// Read returns nil if there is none.
	Read(volume ondisk.ID) ([]byte, error)
	// Write nil to delete it.
	Write(volume ondisk.ID, record []byte) error
}

// A Group is an imported disk group.
type Group interface {
	Config() *recordpb.Group
	// Ended reports whether it has left this machine.
	Ended() bool
	// Edit the records for the caller of a command.
	Edit(ctx context.Context, action string, f func(next *recordpb.Group) error) error
}

// A Machine has the groups and their data path.
type Machine interface {
	Groups() []Group
	Files() Files
	State(ctx context.Context) (*iodpb.StateResponse, error)
	// Incarnation changes when iod may have lost its counters.
	Incarnation() uint64
	// Warn of an error, unless it is nil or was the last one.
	Warn(err error, text string, args ...any)
}

// A Recorder has the records that were used since their groups came here.
type Recorder struct {
	env     *session.Env
	machine Machine
	// lock is held during each use of the records and their files.
	lock fiber.Lock
	of   map[string]*load
}

// New returns a recorder that has read no file yet.
func New(env *session.Env, m Machine) *Recorder {
	return &Recorder{env: env, machine: m, of: map[string]*load{}}
}

type load struct {
	group  Group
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
func (r *Recorder) loadOf(g Group, id []byte) *load {
	if r.of[string(id)] == nil {
		l := &load{}
		b, err := r.machine.Files().Read(ondisk.IDOf(id))
		if b != nil {
			l.record, err = advisor.Decode(b)
		}
		r.machine.Warn(err, "a record of the write load begins anew", "volume", ondisk.IDOf(id))
		r.of[string(id)] = l
	}
	r.of[string(id)].group = g
	return r.of[string(id)]
}

// Sample all loads. Call it every SampleEvery.
func (r *Recorder) Sample(ctx context.Context) {
	var state *iodpb.StateResponse
	if slices.ContainsFunc(r.machine.Groups(),
		func(g Group) bool { return slices.ContainsFunc(g.Config().Volumes, measured) }) {
		state, _ = r.machine.State(ctx) // without it the records get a gap
	}
	now := r.env.Now()
	date := r.env.Date()
	life := r.machine.Incarnation()
	defer r.env.Lock(&r.lock)()
	for _, g := range r.machine.Groups() {
		c := g.Config()
		for _, v := range c.Volumes {
			if measured(v) {
				r.loadOf(g, v.Id).advance(readLoad(state, c, v, reading{at: now, incarnation: life}), date)
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(r.of)) {
		l := r.of[id]
		switch here := !l.group.Ended(); {
		case here && !measured(layout.ByID(l.group.Config(), []byte(id))):
			_ = r.forgetLoad([]byte(id))
		case !here:
			r.saveLoad(id)
			delete(r.of, id)
		case l.unsaved >= saveEvery || l.last == nil: // without a reading no more may come
			r.saveLoad(id)
		}
	}
}

// readLoad returns nil unless applications can write to the volumes here, and one record alone counts them.
func readLoad(state *iodpb.StateResponse, c *recordpb.Group, v *recordpb.Volume, r reading) *reading {
	own := state.Volume(v.Id)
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
		n := state.Volume(v.Id).GetCounters()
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

func (r *Recorder) saveLoad(id string) {
	if l := r.of[id]; l.unsaved > 0 {
		l.unsaved = 0
		r.machine.Warn(r.machine.Files().Write(ondisk.IDOf([]byte(id)), l.record.Encode()), "write loads are not saved")
	}
}

// Save all records.
func (r *Recorder) Save() {
	defer r.env.Lock(&r.lock)()
	for _, id := range slices.Sorted(maps.Keys(r.of)) {
		r.saveLoad(id)
	}
}

func (r *Recorder) forgetLoad(id []byte) error {
	delete(r.of, string(id))
	return r.machine.Files().Write(ondisk.IDOf(id), nil)
}
