package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// newsDelay is how long the news that more is durable waits for a batch to travel with.
const newsDelay = 20 * time.Millisecond

// gatherDelay is the longest pause between two frames of batches, while no flush waits for them.
const gatherDelay = 2 * time.Millisecond

// A sender answers one Follow: with the log while that has what the member lacks, and else with a pass.
type sender struct {
	*link
	id     uint64
	asked  *replicapb.Follow
	theirs logformat.Selection
	// ack is the member's last acknowledgement, or nil.
	ack *replicapb.Ack
	// next is the offset of the first batch that has not been sent.
	next int64
	// said is what the last frame has told the member.
	said *replicapb.Batches
	pass
}

func (l *link) serve(id uint64, f *replicapb.Follow, theirs []byte) error {
	r := l.replica
	// The answer to an earlier hello may name offsets of a tail that this log has lost since.
	if !r.open || r.closing() || r.primary() && !r.leading || uint32(id>>32) != l.greetings {
		return nil // it asks again after the next hello
	}
	if len(theirs) != 0 && len(theirs) != (len(r.Changes().Entries)+7)/8 {
		return errors.New("a change map of the wrong size")
	}
	if f.From > r.Head().Offset || !logformat.SaneOffset(f.From) && (f.From != -1 || !f.NeedsPass) {
		return errors.New("a request for an offset that is not in this log")
	}
	s := &sender{link: l, id: id, asked: f, theirs: slices.Clone(theirs), next: f.From, said: &replicapb.Batches{}}
	l.sender = s
	r.startWorker(s.run)
	return nil
}

func (s *sender) alive() bool { return s.sender == s && !s.replica.closing() }

// held reports whether the member gets nothing until a person resumes it.
func (s *sender) held() bool { return s.replica.primary() && (s.activity() != 0 || s.stale) }

// wait blocks until a condition holds and the link is not paused. It returns false if the sender has ended.
func (s *sender) wait(holds func() bool) bool {
	s.replica.wait(func() bool { return !s.alive() || !s.held() && holds() })
	return s.alive()
}

// waitTelling is wait for a stream. A member that is held still hears how far it is behind, and that it is off the
// list: people decide about a takeover by that.
func (s *sender) waitTelling(holds func() bool) bool {
	r := s.replica
	relisted := func() bool { return s.hasAllFlushes() != s.said.Listed }
	untold := func() bool { return s.held() && (relisted() || r.Head().Offset > s.said.End) }
	for r.wait(func() bool { return !s.alive() || untold() || !s.held() && holds() }) && s.alive() && untold() {
		s.tellEnd()
		r.waitFor(time.Second, func() bool { return !s.alive() || !s.held() || relisted() })
	}
	return s.alive()
}

func (s *sender) say(f *replicapb.Frame, data []byte) {
	f.Session = s.id
	if s.alive() {
		s.send(f, data)
	}
}

func (l *link) streaming() bool {
	return l.sender != nil && l.sender.ack != nil && !l.sender.passing && l.logged
}

func (s *sender) receive(f *replicapb.Frame, data []byte) error {
	r, ack := s.replica, f.GetAck()
	switch {
	case ack == nil:
		return s.takeSums(f.GetSums(), data)
	case ack.Patches < 0 || ack.Patches > s.issued:
		return errors.New("an acknowledgement of patches that were not sent")
	case s.asked.NeedsPass || s.passing:
	case !logformat.SaneOffset(ack.Durable) || ack.Durable > s.next || ack.Written > s.next:
		return errors.New("an acknowledgement of what was not sent")
	case r.primary():
		if ack.Durable > s.acked || ack.Written > s.furthest {
			s.advanced = r.Loop.Now()
		}
		s.furthest = max(s.furthest, ack.Written)
		s.advance += max(0, ack.Durable-s.acked)
		s.acked, s.ackedWrites = ack.Durable, ack.Writes
	}
	if s.hello.GetCondition() == nil && ack.Usable != s.usable {
		s.condition = assumedCondition(ack.Usable)
	}
	s.ack = ack
	s.usable = ack.Usable
	r.answer()
	return nil
}

func (s *sender) run() {
	r := s.replica
	has := func() bool { return s.next >= r.Ring().Oldest(r.Head().Offset) }
	if r.primary() {
		s.logged = !s.asked.NeedsPass && has() && !s.stale
		s.acked = max(s.next, 0)
	}
	if !s.asked.NeedsPass {
		s.stream(func() bool { return has() && (s.logged || !r.primary()) })
	}
	if !s.alive() || !r.primary() {
		return
	}
	s.logged = false
	if s.isBunker() {
		s.sendEnd()
	} else {
		s.sendPass()
	}
}

// stream the log for as long as it has what the member lacks. It sends before this disk has it: L5.
func (s *sender) stream(has func() bool) {
	r := s.replica
	buffer := r.Loop.Alloc(int(r.unit))
	defer r.Loop.Free(buffer)
	batches := func() bool {
		inWindow := s.next-max(s.ack.GetWritten(), s.asked.From) < windowUnits*r.unit
		return s.next < r.Head().Offset && inWindow && s.next+r.unit <= s.sendLimit()
	}
	urgent := func() bool {
		return !has() || batches() || r.primary() && (s.flushIsUntold() || s.hasAllFlushes() != s.said.Listed)
	}
	news := func() bool {
		return urgent() || r.primary() && (r.Durable() > s.said.Durable || r.Head().Offset > s.said.End)
	}
	for s.waitTelling(news) {
		if !urgent() {
			r.waitFor(newsDelay, urgent)
		}
		if !s.waitTelling(news) || !has() {
			return
		}
		var data []byte
		if batches() {
			data = s.fetch(buffer)
			if data == nil {
				return
			}
		}
		if data != nil && r.primary() {
			s.foretell()
		}
		s.said = &replicapb.Batches{End: r.Head().Offset}
		if r.primary() {
			s.said.Durable = r.Durable()
			s.said.Flush = s.flushTo
			s.said.Listed = s.hasAllFlushes()
		}
		s.next += int64(len(data))
		s.say(&replicapb.Frame{Kind: &replicapb.Frame_Batches{Batches: s.said}}, data)
		if data != nil {
			s.gather()
		}
	}
}

// flushIsUntold reports whether somebody waits for a flush of which the member has not heard.
func (s *sender) flushIsUntold() bool { return s.flushTo > s.said.Flush }

// gather the next batches while no request waits for them. Each frame costs both sites system calls, and the member a
// write of its log, so a frame for each small write would slow the application down.
func (s *sender) gather() {
	r := s.replica
	enough := r.unit / 2
	if s.awaited {
		enough = r.unit / 8 // the next flush waits until that is sent
	}
	isUrgent := func() bool {
		return !r.primary() || !s.alive() || s.flushIsUntold() || r.appendHolds > 0 || r.Head().Offset-s.next >= enough
	}
	r.waitFor(gatherDelay, isUrgent)
}

// foretell the log's end before batches go. A slow link takes long over them, and the member would call itself up to
// date meanwhile. A synchronous member that is close is spared the frame, which would delay each flush.
func (s *sender) foretell() {
	r := s.replica
	isClose := s.awaited && r.Head().Offset-s.acked <= r.unit/16
	if r.Head().Offset > s.said.End && !isClose {
		s.tellEnd()
	}
}

// tellEnd of the log, and whether the member is on the list.
func (s *sender) tellEnd() {
	s.said = &replicapb.Batches{
		Durable: s.said.Durable, End: s.replica.Head().Offset, Flush: s.said.Flush, Listed: s.hasAllFlushes(),
	}
	s.say(&replicapb.Frame{Kind: &replicapb.Frame_Batches{Batches: s.said}}, nil)
}

// fetch returns whole batches from the next one on, or nil if the log has overwritten or damaged that one.
func (s *sender) fetch(buffer []byte) []byte {
	r, n := s.replica, 0
	if cached := r.Cached(s.next); cached != nil {
		if len(cached) == 1 || len(cached[0].Data) > len(buffer)/2 { // copying would cost more than another frame
			return cached[0].Data
		}
		for i := 0; i < len(cached) && n+len(cached[i].Data) <= len(buffer); i++ {
			n += copy(buffer[n:], cached[i].Data)
		}
		return buffer[:n]
	}
	data := buffer[:min(r.unit, max(0, r.Written()-s.next))]
	salt := r.Ring().Salt
	defer func() { r.noteRead(s.next, n) }()
	if r.ReadChosen(s.next, data) != nil {
		return nil
	}
	var entries []logformat.Entry
	for h := logformat.BatchHeader(data); h.At(s.next+int64(n), salt); h = data[n:] {
		var err error
		if entries, err = logformat.DecodeEntries(h, entries[:0]); err != nil {
			break
		}
		n += int(h.Length())
	}
	if n == 0 {
		return nil
	}
	return data[:n]
}
