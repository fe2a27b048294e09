package replica

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// maxLost blocks fit the header twice. As many more are remembered that merely can't be read.
	maxLost = 1024
	// maxSuspects ranges wait to be read.
	maxSuspects = 1024
	// mendAgain is the pause between two attempts at blocks that no member has given.
	mendAgain = 2 * time.Second
)

var errLost = fmt.Errorf("%w: this copy lacks a block, and no other site could supply it", block.ErrIO)

// A blockAddress names a block of 4 KiB.
type blockAddress struct {
	volume uint32
	offset int64
}

// A mender is the part of a replica that gets bad blocks from other members: L13.
type mender struct {
	// bad has the blocks that are known to be bad. A true value says that the block is lost: the volume lacks a write
	// there, whatever it reads as.
	bad map[blockAddress]bool
	// lostChanged is true if the lost blocks differ from those in the header, so that a checkpoint is due.
	lostChanged bool
	// freshlyLost is true if a block was lost that nobody has tried to fetch yet.
	freshlyLost bool
	// suspects are ranges that somebody wants to be read.
	suspects []*replicapb.Range
	// loans are the requests for blocks that wait for an answer, by their numbers.
	loans map[uint64]*loan
	// mending counts the blocks in work, which are at most mendsAtOnce.
	mending int
	// haltAt is the offset beyond which nothing is applied now, or 0 if there is no such limit.
	haltAt int64
	// halting is held by the fiber that sets haltAt.
	halting fiber.Lock
	// toldUntil has, by event code, when it may be announced again.
	toldUntil map[string]time.Duration
}

// applyLimit is the offset beyond which nothing is applied now.
func (r *replica) applyLimit() int64 { return cmp.Or(r.haltAt, maxOffset) }

func (r *replica) badPlaces() []blockAddress {
	if len(r.bad) == 0 {
		return nil
	}
	return slices.SortedFunc(maps.Keys(r.bad), func(a, b blockAddress) int {
		return cmp.Or(cmp.Compare(a.volume, b.volume), cmp.Compare(a.offset, b.offset))
	})
}

func (r *replica) badRanges() (all []*replicapb.Range) {
	for _, p := range r.badPlaces() {
		if n := len(all) - 1; n >= 0 && all[n].Volume == p.volume && all[n].Offset+all[n].Length == p.offset {
			all[n].Length += page
		} else {
			all = append(all, &replicapb.Range{Volume: p.volume, Offset: p.offset, Length: page})
		}
	}
	return all
}

// primaryLacks reports whether this member's Primary could not read a block either, when it last spoke.
func (r *replica) primaryLacks(p blockAddress) bool {
	l := r.link(r.header.Primary)
	return l != nil && slices.ContainsFunc(l.condition.GetBad(), func(x *replicapb.Range) bool {
		return x.GetVolume() == p.volume && x.GetOffset() <= p.offset && p.offset-x.GetOffset() < x.GetLength()
	})
}

// blockFlaws name the first bad block of each volume. A Secondary that is no worse than its Primary has none: the
// block reads as an error, whichever of them has the role.
func (r *replica) blockFlaws() (all []*replicapb.Flaw) {
	if len(r.bad) == 0 {
		return nil
	}
	for _, v := range r.head.config.GetVolumes() {
		count, first := 0, int64(maxOffset)
		for p := range r.bad {
			if p.volume == v.Number && !r.primaryLacks(p) {
				count++
				first = min(first, p.offset)
			}
		}
		if count > 0 {
			all = append(all, flaw(replicapb.Flaw_KIND_BAD_BLOCKS, "volume %s has bad blocks that no other site could "+
				"supply (%d, from byte %d on); to repair one, overwrite all 4 KiB of it at the Primary",
				v.Name, count, first))
		}
	}
	return all
}

func (r *replica) lostBlocks() (all []*replicapb.Cursor) {
	for _, p := range r.badPlaces() {
		if r.bad[p] {
			all = append(all, &replicapb.Cursor{Volume: p.volume, Offset: p.offset})
		}
	}
	return all
}

// EachLost tells the blocks of the volume that lack a write, whatever they read as below the replica.
func (v *Volume) EachLost(f func(offset int64)) {
	if r := v.owner; r != nil && r.open {
		for _, c := range r.lostBlocks() {
			if c.Volume == v.number() {
				f(c.Offset)
			}
		}
	}
}

func (r *replica) setLost(all []*replicapb.Cursor) {
	r.bad = map[blockAddress]bool{}
	for _, c := range all {
		r.bad[blockAddress{c.Volume, c.Offset}] = true
	}
}

// noteLost reports whether there is room to remember the block.
func (r *replica) noteLost(v *Volume, offset int64) bool {
	p := blockAddress{v.number(), offset}
	if r.bad[p] {
		return true
	}
	if len(r.lostBlocks()) >= maxLost {
		return false
	}
	r.bad[p] = true
	r.lostChanged, r.freshlyLost = true, true
	return true
}

// noteUnmended records that no member has given a block.
func (r *replica) noteUnmended(v *Volume, offset int64) {
	p := blockAddress{v.number(), offset}
	if _, known := r.bad[p]; !known && len(r.bad) < maxLost {
		r.bad[p] = false
	}
	r.announceRarely("replica.block-lost", time.Hour,
		"the block at byte %d of volume %s is bad, and no other site could supply it", offset, v.table.Name)
}

func (r *replica) noteSound(p blockAddress) {
	r.lostChanged = r.lostChanged || r.bad[p]
	delete(r.bad, p)
}

// announceRarely spares people an event for each block of a bad disk.
func (r *replica) announceRarely(code string, pause time.Duration, format string, args ...any) {
	if r.Loop.Now() < r.toldUntil[code] {
		return
	}
	if r.toldUntil == nil {
		r.toldUntil = map[string]time.Duration{}
	}
	r.toldUntil[code] = r.Loop.Now() + pause
	r.announce(code, format, args...)
}

// blockLength is 4 KiB, but for the last block of some volumes.
func (v *Volume) blockLength(offset int64) int64 { return min(page, v.length()-offset) }

// overwritten records that the whole blocks of a range are sound again.
func (r *replica) overwritten(v *Volume, from, to int64) {
	for at := roundUpToPage(from); len(r.bad) > 0 && at < to && at+v.blockLength(at) <= to; at += page {
		r.noteSound(blockAddress{v.number(), at})
	}
}

// lacks reports whether a request needs a lost block. It does not where the log has all that it wants of it.
func (r *replica) lacks(v *Volume, q *block.Request, visible int64) bool {
	for p, lost := range r.bad {
		from := max(p.offset, q.Offset)
		to := min(p.offset+page, q.End())
		if !lost || p.volume != v.number() || from >= to {
			continue
		}
		if _, covered := r.index.find(p.volume, from, to, visible); !covered {
			return true
		}
	}
	return false
}

// ComparisonLabel begins the label of snapshots that are only compared between members.
const ComparisonLabel = "~verify"

// wouldMislead reports whether people would find older data in these snapshots, where a block is lost.
func (r *replica) wouldMislead(label string) bool {
	forPeople := label == "" || r.need.GetPurpose() == replicapb.Purpose_PURPOSE_MESSAGE
	return forPeople && !strings.HasPrefix(label, ComparisonLabel) && len(r.lostBlocks()) > 0
}

// readBelow reads one block of the volume itself, and drops it.
func (r *replica) readBelow(v *Volume, offset int64) error {
	buffer := r.Loop.Alloc(int(v.blockLength(offset)))
	defer r.Loop.Free(buffer)
	return r.do(v.below, request(block.Read, 0, offset, buffer))
}

// responds tells bad blocks from a disk that fails as a whole, perhaps only for a moment.
func (r *replica) responds(v *Volume) bool {
	last := (v.length() - 1) / page
	return slices.ContainsFunc([]int64{0, last / 2, last}, func(n int64) bool { return r.readBelow(v, n*page) == nil })
}

// writeAround does a write that has failed because it has a part of a bad block. That block is lost from then on, and
// comes from another member later. So it holds up no other write, nor the one that would replace it.
func (r *replica) writeAround(v *Volume, q *block.Request) bool {
	from, to := q.Offset, q.End()
	var skipped []int64
	for _, at := range slices.Compact([]int64{from / page * page, (to - 1) / page * page}) {
		end := at + v.blockLength(at)
		if at >= q.Offset && end <= q.End() || !r.isBadBlock(v, at) {
			continue
		}
		skipped = append(skipped, at)
		if at <= from {
			from = end
		} else {
			to = at
		}
	}
	if len(skipped) == 0 {
		return false
	}
	if from < to {
		rest := &block.Request{Op: q.Op, Flags: q.Flags, Offset: from, Length: to - from}
		if q.Data != nil {
			rest.Data = r.Loop.Alloc(int(to - from)) // disks need aligned memory
			defer r.Loop.Free(rest.Data)
			copy(rest.Data, q.Data[from-q.Offset:])
		}
		if r.do(v.below, rest) != nil {
			return false
		}
	}
	return !slices.ContainsFunc(skipped, func(at int64) bool { return !r.noteLost(v, at) })
}

// isBadBlock reports whether a block is lost, or fails to read both before and after other blocks could be read.
func (r *replica) isBadBlock(v *Volume, offset int64) bool {
	fails := func() bool { return errors.Is(r.readBelow(v, offset), block.ErrIO) }
	return r.bad[blockAddress{v.number(), offset}] || fails() && r.responds(v) && fails()
}

// suspectBlock that this member could not lend. So it learns that it lacks the block, too, and tells the others.
func (r *replica) suspectBlock(v *Volume, offset int64) {
	_, known := r.bad[blockAddress{v.number(), offset}]
	if !known && r.usable() && len(r.bad) < maxLost { // else two members would ask each other without a pause
		_ = r.suspect(&replicapb.Range{Volume: v.number(), Offset: offset, Length: page}) // the other one asks again
	}
}

// suspect a range of having bad blocks.
func (r *replica) suspect(x *replicapb.Range) error {
	same := func(y *replicapb.Range) bool {
		return x.Volume == y.Volume && x.Offset == y.Offset && x.Length == y.Length
	}
	switch {
	case x.GetOffset() < 0 || x.GetOffset()%page != 0 || x.GetLength() <= 0 || x.Length > maxVolume ||
		x.Offset > maxVolume:
		return errors.New("the range must begin at a multiple of 4 KiB, not be empty, and fit in a volume")
	case slices.ContainsFunc(r.suspects, same):
	case len(r.suspects) == maxSuspects:
		return errors.New("too many ranges are waiting to be read: try again")
	default:
		r.suspects = append(r.suspects, x)
	}
	return nil
}

// keepMending reads the ranges that are suspected, and tries the bad blocks again and again.
func (r *replica) keepMending() {
	pressing := func() bool { return len(r.suspects) > 0 || r.freshlyLost }
	for r.wait(func() bool { return pressing() || len(r.bad) > 0 }) {
		r.waitFor(mendAgain, pressing)
		if len(r.suspects) > 0 {
			r.mendRange(r.suspects[0])
			r.suspects = r.suspects[1:]
			continue
		}
		r.freshlyLost = false
		for some := range slices.Chunk(r.badPlaces(), mendsAtOnce) {
			_ = together(r.Host, some, r.mendKnown) // what fails stays in r.bad
		}
	}
}

func (r *replica) mendKnown(p blockAddress) error {
	switch v := r.volume(p.volume); {
	case r.closing():
	case r.usable() && volumeIn(r.applied.config, p.volume) == nil:
		r.noteSound(p) // it has left the replica
	case v != nil && p.offset < v.length():
		buffer := r.Loop.Alloc(int(v.blockLength(p.offset)))
		defer r.Loop.Free(buffer)
		_, err := r.mend(v, p.offset, buffer)
		return err
	}
	return nil
}

// mendRange reads a range of the volume itself, and mends what is bad. It gives up on a volume that fails as a whole.
func (r *replica) mendRange(x *replicapb.Range) {
	v := r.volume(x.Volume)
	if v == nil {
		return
	}
	buffer := r.Loop.Alloc(int(r.chunkSize()))
	defer r.Loop.Free(buffer)
	end := min(roundUpToPage(x.Offset+x.Length), v.length())
	for at := x.Offset; at < end && !r.closing() && r.volume(x.Volume) == v; at += r.chunkSize() {
		data := buffer[:min(r.chunkSize(), end-at)]
		if r.do(v.below, request(block.Read, 0, at, data)) == nil {
			continue
		}
		failed, err := r.eachBlock(at, at+int64(len(data)), func(offset int64) error {
			_, err := r.mend(v, offset, data[offset-at:][:v.blockLength(offset)])
			return err
		})
		if err != nil || len(failed) > 0 && !r.responds(v) {
			return
		}
	}
}
