package replica

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/examining"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/messaging"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/reading"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/rescue"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/rounds"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/writefailure"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// This file connects a replica with its parts. mendparts.go, pledge.go and log.go do that for three more.

// addParts makes those that outlast a failure of the log. resetLogState makes the others.
func (r *replica) addParts() {
	r.base = &parts.Base{
		Member: memberForParts{r}, Workers: workersForParts{logOwner{r}}, Log: &r.Log, Fibers: r.Fibers, Loop: r.Loop,
		LogVolume: r.log.bare(), Unit: r.unit, NewID: r.random,
	}
	r.inbox = messaging.NewInbox(r.base)
	r.reader = reading.New(r.base, &r.mender)
	r.rounds = rounds.New(r.base, &r.mender, r.dropped)
	r.failedWrite = writefailure.New(r.base, writerForParts{r}.holdAppends)
	r.examiner = examining.New(r.base, volumesForParts{r}, &r.mender, r.failedWrite)
	r.rescuer = rescue.New(r.base, rescuedMember{r}, &r.mender, r.rescues)
}

// memberForParts implements [parts.Member].
type memberForParts struct{ r *replica }

func (m memberForParts) Table() *replicapb.Table { return m.r.table }
func (m memberForParts) Role() replicapb.Role    { return m.r.role }
func (m memberForParts) Usable() bool            { return m.r.usable() }

func (m memberForParts) Announce(code, format string, args ...any) {
	m.r.announce(code, format, args...)
}

func (m memberForParts) Volume(number uint32) parts.Volume {
	if v := m.r.volume(number); v != nil {
		return v.bare()
	}
	return nil
}

// workersForParts implements [parts.Workers].
type workersForParts struct{ logOwner }

func (w workersForParts) StartWorker(run func()) { w.r.startWorker(run) }

func (w workersForParts) WaitFor(d time.Duration, holds func() bool) bool {
	return w.r.waitFor(d, holds)
}

// With these, bareVolume implements [parts.Volume].

func (b bareVolume) Info() block.Info              { return b.v.body.Info() }
func (b bareVolume) Has(offset, length int64) bool { return b.v.has(offset, length) }
func (b bareVolume) MarkDirty()                    { b.v.dirty = true }
func (b bareVolume) SetWriteError(err error)       { b.v.writeErr = err }

// writerForParts implements [adding.Writer] and [messaging.Sender].
type writerForParts struct{ r *replica }

func (w writerForParts) Starting() bool                             { return w.r.starting }
func (w writerForParts) EpochEnd() int64                            { return w.r.epochEnd }
func (w writerForParts) NotesWait() bool                            { return len(w.r.notes) > 0 }
func (w writerForParts) Note(n *replicapb.Note) *replicapb.Position { return w.r.note(n) }
func (w writerForParts) IsMember(name string) bool                  { return w.r.link(name) != nil }
func (w writerForParts) RequestFlushEverywhere(offset int64)        { w.r.requestFlushEverywhere(offset) }
func (w writerForParts) Safe() int64                                { return w.r.safe() }

func (w writerForParts) Crowded() bool {
	r := w.r
	farBehind := func(l *link) bool {
		return l.protected() && l.reachable() && r.Head().Offset-l.acked > r.Ring().Size/4
	}
	return r.appendHolds != 0 || slices.ContainsFunc(r.links, farBehind)
}

func (w writerForParts) WriteFirst(volume uint32, q *block.Request) {
	w.r.queue = slices.Insert(w.r.queue, 0, &op{user: q, number: volume})
}

func (w writerForParts) Holes(v parts.Volume, from, to int64) (holes block.Spans, end int64) {
	return w.r.holesNow(v.(bareVolume).v, from, to)
}

func (w writerForParts) AwaitAdmission(limit time.Duration) error {
	r := w.r
	passes := func() bool { return !r.starting && r.strictestThrottle() == throttle{} && r.fits(logformat.MaxIndexed) }
	decided := func() bool { return !r.primary() || passes() || r.strictestThrottle().fails }
	if !r.waitFor(limit, decided) || !passes() {
		why := cmp.Or(r.strictestThrottle().String(), "try again")
		return fmt.Errorf("EIO: the log is not accepting writes: %s", why)
	}
	return nil
}

func (w writerForParts) holdAppends() (end func()) {
	w.r.appendHolds++
	return func() { w.r.appendHolds-- }
}

// applierForParts implements [messaging.Applier].
type applierForParts struct{ r *replica }

func (a applierForParts) Draining() bool                         { return a.r.draining != 0 }
func (a applierForParts) Checkpoint() bool                       { return a.r.checkpoint(nil) }
func (a applierForParts) Save(edit func(*replicapb.Header)) bool { return a.r.save(edit) }

// volumesForParts implements [needs.Volumes] and [examining.Volumes].
type volumesForParts struct{ r *replica }

func (p volumesForParts) WantedConfig() *replicapb.Config { return p.r.wantedConfig() }
func (p volumesForParts) Log() examining.Volume           { return examinedVolume{p.r.log.bare(), p.r} }

func (p volumesForParts) LackRoom(bytes int64) bool {
	return slices.ContainsFunc(p.r.bound, func(v *Volume) bool { return v.closed == nil && !p.r.Room(v.id, bytes) })
}

func (p volumesForParts) All() (all []examining.Volume) {
	for _, v := range p.r.bound {
		all = append(all, examinedVolume{v.bare(), p.r})
	}
	return append(all, p.Log())
}

// examinedVolume implements [examining.Volume].
type examinedVolume struct {
	bareVolume
	r *replica
}

func (e examinedVolume) Test() *examining.Test { return &e.v.test }
func (e examinedVolume) Served() bool          { return e.v == e.r.log || e.r.volume(e.v.number()) == e.v }
