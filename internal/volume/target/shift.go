package target

import (
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

const (
	copying  = tablepb.ShiftPhase_SHIFT_PHASE_COPYING
	paired   = tablepb.ShiftPhase_SHIFT_PHASE_PAIRED
	switched = tablepb.ShiftPhase_SHIFT_PHASE_SWITCHED
)

// A shifting takes some extents of a volume to other places. It lies below mirrors, maps and checksums, which notice
// nothing. It outlives tables, and keeps nothing on disks. docs/design/tiers.md has the argument.
//
//	S1  Each byte is read from one place, which the table alone names.
//	S2  All that is written to a new place is durable at once. So no flush goes there, and none can hide a loss.
//	S3  While it is PAIRED, a write fails unless both places have it: the next table may be decided already.
//	S4  A table may switch only if both places have the same. After any error they never count as alike again.
//	S5  Copies and writes that overlap take turns.
type shifting struct {
	volume *Volume
	conf   *tablepb.Shifting
	// shifts of the table in force, in the order in which they are copied.
	shifts []*shift
	// The shifts lie end to end here. copied bytes are alike, and the job has those up to taken.
	copied, taken, total int64
	lock                 lock
	job                  shiftJob
	// possibleLosses is the volume's when the copy began. An old place that has forgotten something differs.
	possibleLosses uint64
	err            error
	spare          *shiftWrite
}

// A shift is the place of a moving extent in one table.
type shift struct {
	s        *shifting
	conf     *tablepb.Shift
	from, to block.Device
	// live is the one of the two that this table reads: S1.
	live block.Device
	// start is its offset among all shifts.
	start int64
}

// shiftingPlan is a shifting as the next table wants it.
type shiftingPlan struct {
	s      *shifting
	conf   *tablepb.Shifting
	shifts []*shift
	total  int64
}

// ShiftingState is how far the shifts are copied.
type ShiftingState struct {
	// Copied bytes, and bytes per second lately.
	Copied, Rate int64
	// Ready is true if the next table may switch.
	Ready bool
	// Err is why no table ever may.
	Err error
}

func (b *builder) shift(conf *tablepb.Shift, info block.Info) (block.Device, error) {
	plan := b.plan.shifting
	if plan == nil {
		return nil, errors.New("a shift needs the phase of its table")
	}
	x := &shift{conf: conf, start: plan.total}
	var fromErr, toErr error
	x.from, fromErr = b.extentOrMissing(conf.GetFrom(), info)
	x.to, toErr = b.extentOrMissing(conf.GetTo(), info)
	err := fromErr
	x.live = x.from
	if plan.conf.Phase == switched {
		x.live, err = x.to, toErr
	}
	plan.shifts = append(plan.shifts, x)
	plan.total += info.Size
	return x, err
}

// extentOrMissing lets a volume be served without the place that it does not read.
func (b *builder) extentOrMissing(e *tablepb.Extent, info block.Info) (block.Device, error) {
	d, err := b.extent(e, info)
	if err != nil {
		gone := errtag.Of(err).Errorf("%w: %v", block.ErrGone, err)
		return &missing{core: &b.volume.core, info: info, err: gone}, err
	}
	return d, nil
}

// planShifting returns nil for a table without shifts.
func planShifting(conf *tablepb.Shifting) (*shiftingPlan, error) {
	switch {
	case conf == nil:
		return nil, nil
	case conf.Phase < copying || conf.Phase > switched:
		return nil, fmt.Errorf("shifts have the invalid phase %s", conf.Phase)
	}
	return &shiftingPlan{conf: conf}, nil
}

// join a built plan to the shifting in force, or to a new one.
func (p *shiftingPlan) join(v *Volume) {
	if p == nil {
		return
	}
	same := func(a, b *shift) bool {
		return a.start == b.start && sameExtent(a.conf.From, b.conf.From) && sameExtent(a.conf.To, b.conf.To)
	}
	p.s = v.shifting
	if p.s == nil || p.s.conf.Id != p.conf.Id || p.s.total != p.total || !slices.EqualFunc(p.s.shifts, p.shifts, same) {
		p.s = &shifting{volume: v, conf: p.conf, total: p.total, possibleLosses: v.possibleLosses}
		p.s.job.init(p.s)
	}
	for _, x := range p.shifts {
		x.s = p.s
	}
}

func sameExtent(a, b *tablepb.Extent) bool {
	return string(a.GetDisk()) == string(b.GetDisk()) && a.GetOffset() == b.GetOffset()
}

var errShiftLeft = errors.New("a table without the move was prepared")

// checkShifts of the next table, while nothing is in flight: S4.
func (v *Volume) checkShifts(next *shiftingPlan) error {
	s := v.shifting
	if s != nil && (next == nil || next.s != s) {
		s.fail(errShiftLeft) // that table writes its maps to one place only, even if it is then given up
	}
	switch {
	case next == nil || next.conf.Phase != switched || v.table == nil:
		return nil
	case next.s != s || s.conf.Phase == copying || s.conf.Phase == paired && !s.ready():
		return errors.New("the new places of its data are not complete")
	}
	return nil
}

// adopt puts the plan in force. It returns nil if the table has no shifts.
func (p *shiftingPlan) adopt() *shifting {
	if p == nil {
		return nil
	}
	p.s.conf, p.s.shifts = p.conf, p.shifts
	return p.s
}

func (s *shifting) failure() error {
	if s.possibleLosses != s.volume.possibleLosses {
		s.fail(errors.New("a disk may have lost writes meanwhile"))
	}
	return s.err
}

func (s *shifting) fail(err error) {
	if s.err == nil && s.conf.Phase != switched {
		s.err = err
		s.volume.Event(RelayoutReady{})
	}
}

func (s *shifting) ready() bool { return s.copied == s.total && s.failure() == nil }

func (s *shifting) state() *ShiftingState {
	if s == nil {
		return nil
	}
	return &ShiftingState{Copied: s.copied, Rate: s.job.rate(s.volume.Loop.Now()), Ready: s.ready(), Err: s.failure()}
}

func (x *shift) Info() block.Info { return x.live.Info() }

// Submit goes by the phase in force. So the maps that a switching table writes while it is prepared reach both places.
func (x *shift) Submit(r *block.Request) {
	s := x.s
	if r.Op != block.Write && r.Op != block.Zero || s.conf.Phase == switched {
		x.live.Submit(r)
		return
	}
	w := s.spare
	if w == nil {
		w = &shiftWrite{}
	}
	s.spare = w.next
	*w = shiftWrite{x: x, user: r}
	if s.lock.acquire(x.start+r.Offset, x.start+r.End(), w, false) {
		w.locked()
	}
}
