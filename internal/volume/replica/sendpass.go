package replica

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	sumSize = 16
	// chunksAtOnce may be on their way, and readsAtOnce be read together.
	chunksAtOnce = 4 * windowUnits
	readsAtOnce  = 8
)

var zeroPage [page]byte

// A pass brings the regions of a member that may differ up to a mark. The member sends hashes of what it has, and
// gets the blocks that differ. Then it follows the log from that mark: L9.
type pass struct {
	passing bool
	// jobs are the chunks that have no patch yet, in order.
	jobs []*job
	// issued counts all chunks so far. At most chunksAtOnce of them lack an acknowledgement.
	issued int64
	// total counts the bytes of all chunks.
	total int64
	// done counts the bytes of the chunks whose patches were sent.
	done int64
	// copied counts the bytes of data in these patches.
	copied int64
	ahead  knownHoles
}

type job struct {
	logformat.Span
	// sums are the member's hashes of the chunk, or nil until they arrive. A hole needs none.
	sums []byte
	hole bool
	// long is true for a hole of which the member zeroes only what it has to.
	long  bool
	patch *replicapb.Patch
	data  []byte
}

func (h *Host) chunkSize() int64 { return max(h.unit/4, page) }

// sumOf a block. That of zeroes is zeroes, which spares both sides the hashing of empty space.
func sumOf(block []byte) (sum [sumSize]byte) {
	if !isZero(block) {
		all := sha256.Sum256(block)
		copy(sum[:], all[:])
	}
	return sum
}

func isZero(block []byte) bool { return bytes.Equal(block, zeroPage[:len(block)]) }

func (s *sender) takeSums(c *replicapb.Chunk, sums []byte) error {
	i := slices.IndexFunc(s.jobs, func(j *job) bool { return j.Volume.Number == c.Volume && j.Offset == c.Offset })
	if i < 0 || int64(len(sums)) != logformat.WholePages(s.jobs[i].Length)/page*sumSize {
		return errors.New("checksums that were not requested")
	}
	s.jobs[i].sums = slices.Clone(sums)
	return nil
}

func (s *sender) sendPass() {
	r := s.replica
	if !s.wait(func() bool { return !r.HasRivalConfig(s.hello) || len(r.notes) == 0 && !r.edited() }) {
		return
	}
	if r.HasRivalConfig(s.hello) {
		next := proto.CloneOf(r.Head().Config)
		next.Term = r.Header().Term
		r.note(&replicapb.Note{Kind: &replicapb.Note_Config{Config: next}})
		if !s.alive() {
			return
		}
	}
	s.passing, s.ack = true, nil
	from, base := r.Head(), s.next
	if base < r.Header().Horizon {
		base = -1
	}
	pick := s.choose(base)
	for x := range r.Changes().Spans(from.Config, pick) {
		s.total += x.Length
	}
	if !r.MakeDurable(from.Offset) {
		return
	}
	announcement := &replicapb.Pass{Mark: from.Proto(), Base: base, Bytes: s.total}
	s.say(&replicapb.Frame{Kind: &replicapb.Frame_Pass{Pass: announcement}}, nil)
	if !s.wait(func() bool { return s.ack.GetReady() }) {
		return
	}
	s.rate = meter{} // the time before says nothing about this pass
	r.announce("replica.resync-started", "comparing %d MiB with %s", (s.total+1<<20-1)>>20, s.name)
	err := s.sendSpans(from.Config, pick)
	if until := r.Written(); err == nil && r.MakeDurable(until) {
		s.say(&replicapb.Frame{Kind: &replicapb.Frame_PassEnd{PassEnd: &replicapb.PassEnd{Until: until}}}, nil)
	} else if s.alive() {
		s.reason = fmt.Sprint(err)
		r.waitFor(retry, parts.Never)
		if s.alive() {
			s.greet() // the member asks again, from where it is
		}
	}
}

// choose the regions of a pass: those that have changed on either side since the base. Where an earlier pass has been,
// only what has changed here since that began.
func (s *sender) choose(base int64) func(*replicapb.Volume, int64) logformat.Selection {
	changes := s.replica.Changes()
	all := changes.Since(base)
	for i := range s.theirs {
		all[i] |= s.theirs[i]
	}
	cursor, recent := s.asked.Cursor, all
	if cursor != nil && base == s.asked.From && s.asked.Since >= s.replica.Header().Horizon {
		recent = changes.Since(s.asked.Since)
	}
	return func(v *replicapb.Volume, end int64) logformat.Selection {
		if v.Number < cursor.GetVolume() || v.Number == cursor.GetVolume() && end <= cursor.Offset {
			return recent
		}
		return all
	}
}

func (s *sender) sendSpans(c *replicapb.Config, pick func(*replicapb.Volume, int64) logformat.Selection) error {
	r := s.replica
	for x := range r.Changes().Spans(c, pick) {
		for x.Length > 0 {
			if err := s.patchUntil(func() bool { return s.issued-s.ack.Patches < chunksAtOnce }); err != nil {
				return err
			}
			j := s.cut(x)
			if !j.hole {
				s.say(&replicapb.Frame{Kind: &replicapb.Frame_Compare{Compare: j.Chunk()}}, nil)
			}
			s.jobs, s.issued = append(s.jobs, j), s.issued+1
			x.Offset = x.Offset + j.Length
			x.Length = x.Length - j.Length
		}
	}
	return s.patchUntil(func() bool { return len(s.jobs) == 0 })
}

// patchUntil sends patches for the chunks whose sums have come, until a condition holds.
func (s *sender) patchUntil(holds func() bool) error {
	r := s.replica
	ready := func(i int) bool { return i < len(s.jobs) && (s.jobs[i].hole || s.jobs[i].sums != nil) }
	for s.wait(func() bool { return holds() || ready(0) }) {
		if holds() {
			return nil
		}
		n := 1
		for n < readsAtOnce && ready(n) {
			n++
		}
		jobs := s.jobs[:n]
		err := transfer.Each(r.Fibers, jobs, s.compare)
		// A crash may take back what is not durable, and then no map would know that the member has it.
		if err == nil && slices.ContainsFunc(jobs, func(j *job) bool { return j.patch.Changed > r.Durable() }) {
			r.MakeDurable(r.Written())
		}
		for _, j := range jobs {
			if err == nil {
				s.say(&replicapb.Frame{Kind: &replicapb.Frame_Patch{Patch: j.patch}}, j.data)
				s.done = s.done + j.Length
				s.copied = s.copied + int64(len(j.data))
				s.advance = s.advance + j.Length
			}
			if j.data != nil {
				r.Loop.Free(j.data[:j.Length])
			}
		}
		s.jobs = s.jobs[n:]
		if err != nil {
			return err
		}
	}
	return errStopped
}

// compare a chunk with the member's sums, and make its patch.
func (s *sender) compare(j *job) error {
	r := s.replica
	j.patch = &replicapb.Patch{Chunk: j.Chunk()}
	defer func() { j.patch.Changed = min(r.Changes().Last(j.Volume, j.Offset, j.Length), r.Written()) }()
	if j.hole && j.long {
		j.patch.Hole = true
		return nil
	}
	if j.hole {
		j.patch.Runs = []*replicapb.Run{{Length: j.Length, Zero: true}}
		return nil
	}
	v := r.volume(j.Volume.Number)
	if v == nil || v.length() < j.Offset+j.Length {
		return fmt.Errorf("volume %s is not served here", j.Volume.Name)
	}
	buffer := r.Loop.Alloc(int(j.Length))
	j.data = buffer[:0]
	if err := s.readChunk(v, j, buffer); err != nil {
		return fmt.Errorf("volume %s can't be read here: %w", j.Volume.Name, err)
	}
	var last *replicapb.Run
	for at := int64(0); at < j.Length; at += page {
		if slices.Contains(j.patch.Lost, at) {
			continue
		}
		ours := buffer[at:min(at+page, j.Length)]
		theirs := [sumSize]byte(j.sums[at/page*sumSize:])
		zero := isZero(ours)
		theirsZero := theirs == [sumSize]byte{}
		same := zero == theirsZero && (zero || sumOf(ours) == theirs)
		if same {
			continue
		}
		if last == nil || last.Zero != zero || last.Offset+last.Length != at {
			last = &replicapb.Run{Offset: at, Zero: zero}
			j.patch.Runs = append(j.patch.Runs, last)
		}
		last.Length += int64(len(ours))
		if !zero {
			j.data = append(j.data, ours...) // it moves down within the buffer
		}
	}
	return nil
}

// readChunk for its patch. A block that no member can give does not stop the pass: the member learns that it lacks it.
func (s *sender) readChunk(v *Volume, j *job, buffer []byte) error {
	r := s.replica
	err := r.reader.ReadOnce(v.bare(), transfer.Request(block.Read, 0, j.Offset, buffer), r.reader.Visible())
	if !errors.Is(err, block.ErrIO) {
		return err
	}
	failed, err := r.mender.ReadBlocks(v.bare(), j.Offset, buffer)
	if err != nil || len(failed) == 0 {
		return err
	}
	if !s.hello.GetMends() || !r.mender.Responds(v.bare()) {
		return fmt.Errorf("%w: no member has the block at byte %d", block.ErrIO, failed[0])
	}
	for _, at := range failed {
		j.patch.Lost = append(j.patch.Lost, at-j.Offset)
	}
	return nil
}
