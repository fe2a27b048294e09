package replica

import (
	"errors"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// lazyFlush is how long a Secondary's log stays unflushed when nobody waits for it.
	lazyFlush = 50 * time.Millisecond
	// journalledAtOnce batches are on their way to a Secondary's disk.
	journalledAtOnce = 32
)

// A follower is the part of a replica that only a Secondary uses.
type follower struct {
	// session is the one that is under way, or nil.
	session *session
	// fetch belongs to a takeover. It is set while it runs, and until an order has taken its outcome.
	fetch *fetch
	// patched has the numbers of the volumes that the present repair has written.
	patched map[uint32]bool
	// patchedUnknown is true if the repair began before the log was opened, so that patched may lack volumes.
	patchedUnknown bool
	// primaryDurable is the offset up to which the Primary has called the log durable. A Secondary applies nothing
	// beyond it (L5), unless it takes over or leaves.
	primaryDurable int64
	// lastUpdate is what the Primary has last said about itself and this member, or nil.
	lastUpdate *replicapb.Batches
	// patching is true while a pass writes to the volumes, or their surplus is zeroed.
	patching bool
	// progress is how far the pass has come, or nil if the last checkpoint has recorded that.
	progress *replicapb.Repair
}

// A session is one request for what another member has and this one lacks.
type session struct {
	*replica
	id   uint64
	link *link
	// hello is the link's hello when the session began. The session ends when the link has another one.
	hello *replicapb.Hello
	// greetings is the link's count when the session began. The session ends when this member greets again.
	greetings uint32
	// goesOn reports whether the session is still wanted.
	goesOn func() bool
	asked  *replicapb.Follow
	// fetching is true if the other member is a Secondary whose whole log a takeover wants.
	fetching bool
	// diverged is true if this log has writes that the other one never had.
	diverged bool
	// unusable is true if the volumes were in a repair when the session sent its request.
	unusable bool
	// inbox has the deliveries that have arrived and are not done yet, in order.
	inbox []delivery
	// waiting counts the bytes in inbox. A sender that exceeds twice its window loses the link.
	waiting int64
	// received is the end of the last batch that has arrived. The next one must follow it.
	received logformat.Mark
	ack      *replicapb.Ack
	passReceiver
}

// A delivery is a batch, or a frame of a pass with its data.
type delivery struct {
	batch *logformat.Batch
	frame *replicapb.Frame
	data  []byte
}

func (s *session) alive() bool {
	return s.session == s && !s.closing() && s.link.hello == s.hello && s.link.greetings == s.greetings && s.goesOn()
}

// await waits for a condition. It returns false if the session has ended.
func (s *session) await(holds func() bool) bool {
	s.wait(func() bool { return !s.alive() || holds() })
	return s.alive()
}

func (s *session) say(f *replicapb.Frame, data []byte) {
	f.Session = s.id
	if s.alive() {
		s.link.send(f, data)
	}
}

// source is the Primary that this member is to follow now, or nil if there is none.
func (r *replica) source() *link {
	if r.primary() || r.changing.Held() || r.table.Paused || r.Header().Repair.GetReverting() ||
		r.failedWrite.LogRefuses() {
		return nil
	}
	for _, l := range r.links {
		if l.hello.GetRole() == primary && terms.Of(l.hello).Is(r.Term()) && l.name == r.Header().Primary &&
			!r.Head().Outlived(l.hello.Epochs) && r.keptFrom(l.hello) == 0 {
			return l
		}
	}
	return nil
}

func (r *replica) keepFollowing() {
	r.greetAll()
	for wasPaused := r.table.Paused; r.wait(func() bool { return r.source() != nil || r.table.Paused != wasPaused }); {
		l := r.source()
		if r.table.Paused != wasPaused {
			wasPaused = r.table.Paused
			r.greetAll()
		} else {
			r.follow(l, func() bool { return r.source() == l })
		}
	}
}

// follow a member for one session.
func (r *replica) follow(l *link, goesOn func() bool) {
	s := &session{replica: r, link: l, hello: l.hello, greetings: l.greetings, goesOn: goesOn}
	s.fetching = l.hello.GetRole() != primary
	s.id = uint64(l.heard)<<32 | uint64(uint32(r.random()))
	r.session = s
	if r.AwaitIdleLog() && s.alive() {
		s.ask()
		r.startWorker(s.keepAcknowledging)
		s.take()
	}
	for _, d := range s.inbox {
		s.free(d)
	}
	r.session = nil
}

// commonOffset returns the offset up to which this log is the same as another member's, and whether what lies beyond it
// here is a branch of its own. A tail that was called durable is one, too: the Primary has lost it by damage. So is the
// part of an added volume that no log has yet: the new Primary would overwrite it with what it has in its place.
func (r *replica) commonOffset(hello *replicapb.Hello) (common int64, diverged bool) {
	own := logformat.History{Epochs: r.Head().Epochs, End: r.Head().Offset}
	common, tentative := own.Common(logformat.HistoryOf(hello))
	if r.copier.UnsentContent() > 0 {
		return common, true
	}
	hasTail := common < r.Head().Offset
	tailWasCommitted := common < max(r.primaryDurable, r.Header().Bound, r.Applied().Offset)
	return common, hasTail && (!tentative || tailWasCommitted)
}

// ask for all that this member lacks.
func (s *session) ask() {
	common, diverged := s.commonOffset(s.hello)
	repair := s.Header().Repair
	s.unusable = repair != nil
	s.asked = &replicapb.Follow{From: -1, NeedsPass: true, Unkept: repair != nil && repair.Label == ""}
	sameTerm := repair.GetTerm() == s.hello.Term && repair.GetPrimary() == s.hello.Primary
	seed := logformat.MemberIn(s.table.Config, s.table.Member).GetSeed()
	switch {
	case repair == nil && diverged:
		s.diverged = true
		if common >= s.Header().Horizon {
			s.asked.From = common
		}
	case repair == nil, sameTerm && repair.Until > 0 && !diverged:
		s.truncate(common)
		s.asked.From, s.asked.NeedsPass = common, false
	case sameTerm && repair.Until == 0:
		s.asked.From = repair.Base
		s.asked.Since = repair.Since
		s.asked.Cursor = repair.Cursor
	case repair.Term == 0 && repair.Damage == "" && seed != nil && logformat.HistoryOf(s.hello).Has(seed):
		s.asked.From = seed.Offset
	}
	var ours logformat.Selection
	if s.asked.NeedsPass && s.asked.From >= 0 {
		ours = s.Changes().Since(s.asked.From)
	}
	s.received = s.Head()
	s.primaryDurable = min(s.primaryDurable, s.Head().Offset)
	if !s.fetching {
		s.lastUpdate = nil
	}
	s.say(&replicapb.Frame{Kind: &replicapb.Frame_Follow{Follow: s.asked}}, ours)
}

func (s *session) receive(f *replicapb.Frame, data []byte) error {
	s.waiting += int64(len(data))
	if s.waiting > 2*windowUnits*s.unit || len(s.inbox) > 1<<14 {
		return errors.New("more data than the send window allows")
	}
	news := f.GetBatches()
	if news == nil {
		s.inbox = append(s.inbox, delivery{frame: f, data: s.keep(data)})
		return nil
	}
	if s.asked == nil || s.asked.NeedsPass || s.announced != nil {
		return errors.New("batches during a pass")
	}
	for len(data) > 0 {
		b, err := logformat.DecodeBatch(data, s.received)
		if err != nil {
			return err
		}
		if b.End.Offset-b.From > s.unit {
			return errors.New("a batch that is too long")
		}
		if c := b.Note.GetConfig(); c != nil {
			if err := s.checkForeign(c); err != nil {
				return err
			}
		}
		b.Data, data = s.keep(data[:b.End.Offset-b.From]), data[b.End.Offset-b.From:]
		s.received = b.End
		s.inbox = append(s.inbox, delivery{batch: b, data: b.Data})
	}
	s.primaryDurable = max(s.primaryDurable, news.Durable)
	if !s.fetching {
		s.lastUpdate = news
	}
	s.RequestFlush(news.Flush)
	return nil
}

// keep bytes in memory that disks can take.
func (s *session) keep(data []byte) []byte {
	if len(data) == 0 {
		return nil
	}
	kept := s.Loop.Alloc(len(data))
	copy(kept, data)
	return kept
}

func (s *session) free(d delivery) {
	s.waiting -= int64(len(d.data))
	if d.data != nil {
		s.Loop.Free(d.data)
	}
}

// take what comes: batches, and then perhaps a pass.
func (s *session) take() {
	due := func() bool {
		return len(s.inbox) > 0 && (s.inbox[0].batch == nil || s.fits(logformat.MaxIndexed) &&
			s.Writing() < journalledAtOnce)
	}
	// A takeover uses the whole log (L6). So what it has fetched may go to the volumes when the log needs the room.
	crammed := func() bool {
		return s.fetching && len(s.inbox) > 0 && !s.fits(logformat.MaxIndexed) && s.primaryDurable < s.Written()
	}
	for s.await(func() bool { return due() || crammed() }) {
		if crammed() {
			s.primaryDurable = s.Written()
			continue
		}
		if s.inbox[0].batch == nil {
			if err := s.repair(); err != nil && s.alive() {
				s.link.close(err)
			}
			return
		}
		s.journal()
	}
}

// journal the next batch. Short ones behind it share its write, since copying them costs less than a request.
func (s *session) journal() {
	var batches []*logformat.Batch
	from := s.Head().Offset
	joins := func() bool {
		if len(s.inbox) == 0 || s.inbox[0].batch == nil {
			return false
		}
		return s.inbox[0].batch.End.Offset-from <= s.unit/2 && s.fits(logformat.MaxIndexed)
	}
	for len(batches) == 0 || joins() {
		d := s.inbox[0]
		s.inbox[0], s.inbox = delivery{}, s.inbox[1:]
		s.waiting -= int64(len(d.data))
		s.link.advance += int64(len(d.data))
		s.enter(d.batch)
		batches = append(batches, d.batch)
	}
	s.WriteBatches(batches...)
}

// keepAcknowledging tells the sender how far this member is, and flushes what nobody else asks for.
func (s *session) keepAcknowledging() {
	sent := &replicapb.Ack{}
	urgent := func() bool {
		return s.ack == nil || s.Durable() != sent.Durable || s.Written()-sent.Written >= s.unit ||
			s.patches != sent.Patches || s.ready != sent.Ready
	}
	news := func() bool {
		return urgent() || s.Written() > s.Durable() || s.Applied().Offset != sent.Applied ||
			s.usable() != sent.Usable ||
			s.applyBlocker() != sent.Waiting
	}
	for s.await(news) {
		if !urgent() && !s.waitFor(lazyFlush, urgent) || s.Written()-s.Durable() >= 2*s.unit {
			s.RequestFlush(s.Written())
		}
		next := &replicapb.Ack{
			Written: s.Written(), Durable: s.Durable(), Applied: s.Applied().Offset, Writes: s.WritesAt(s.Durable()),
			Usable: s.usable(), Patches: s.patches, Ready: s.ready, Waiting: s.applyBlocker(),
			LongestHole: s.longestHole(),
		}
		if urgent() || !proto.Equal(next, sent) {
			sent, s.ack = next, next
			s.say(&replicapb.Frame{Kind: &replicapb.Frame_Ack{Ack: next}}, nil)
		}
	}
}

// caughtUp reports whether the log durably has all that the Primary had when it last spoke.
func (r *replica) caughtUp() bool { return r.lastUpdate != nil && r.Durable() >= r.lastUpdate.End }
