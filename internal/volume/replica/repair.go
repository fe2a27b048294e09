package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/badblocks"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/mending"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// passReceiver is the part of a session that takes a pass.
type passReceiver struct {
	// announced is the pass that the Primary has announced, or nil.
	announced *replicapb.Pass
	// ready is true once the member has kept its old state and may take patches (L9).
	ready bool
	// patches counts the patches that are written.
	patches int64
	// done counts the bytes of the chunks that these patches cover.
	done int64
	// copied counts the bytes of data that they have brought.
	copied int64
}

// repair the volumes by a pass, which is next in the inbox.
func (s *session) repair() error {
	s.announced = s.inbox[0].frame.GetPass()
	s.lastUpdate = nil
	if s.announced.GetMark() == nil || s.announced.Base < -1 || !logformat.SaneOffset(s.announced.Mark.Offset) {
		return errors.New("it has sent a part of a pass that it has not announced")
	}
	if err := s.checkForeign(s.announced.Mark.Config); err != nil {
		return err
	}
	s.free(s.inbox[0])
	s.inbox = s.inbox[1:]
	if s.isBunker() {
		s.beginAnew()
		return nil
	}
	if !s.beginRepair() {
		return nil
	}
	if s.retryWrites(s.alive, func() error { return s.clearSurplus(s.Applied().Config, s.alive) }) != nil {
		return nil
	}
	s.link.rate = meter{} // the time before says nothing about this pass
	for s.ready = true; s.await(func() bool { return len(s.inbox) > 0 && s.applyPauses == 0 }); {
		if end := s.inbox[0].frame.GetPassEnd(); end != nil {
			s.endRepair(end.Until)
			return nil
		}
		n := 1
		for n < min(len(s.inbox), readsAtOnce) && s.inbox[n].frame.GetPassEnd() == nil {
			n++
		}
		chunks := slices.Clone(s.inbox[:n])
		answered := map[*replicapb.Frame]bool{}
		if err := s.retryWrites(s.alive, func() error { return s.takeChunks(chunks, answered) }); err != nil {
			s.waitFor(retry, func() bool { return !s.alive() })
			return err
		}
		for _, d := range s.inbox[:n] {
			s.free(d)
		}
		s.inbox = s.inbox[n:]
	}
	return nil
}

// beginRepair applies the whole log, keeps that state in snapshots, and notes that the volumes are no longer it: L9.
func (s *session) beginRepair() bool {
	was, p := s.Header().Repair, s.announced
	repair := &replicapb.Repair{
		Base: p.Base, Term: s.hello.Term, Primary: s.hello.Primary, Label: was.GetLabel(), Kept: was.GetKept(),
		KeptLost: was.GetKeptLost(), Damage: was.GetDamage(),
	}
	if p.Base == s.asked.From {
		repair.Since = s.asked.Since
		repair.Cursor = s.asked.Cursor
	}
	if was == nil || was.Until > 0 { // after this no checkpoint ends the earlier repair behind its back
		s.draining++
		s.primaryDurable = s.Head().Offset
		drained := s.MakeDurable(s.Head().Offset) && s.await(func() bool {
			return s.Applied().Offset == s.Head().Offset
		})
		s.draining--
		if !drained || !s.checkpoint(nil) {
			return false
		}
		if s.unusable && s.usable() { // its snapshots go, and what it has asked for no longer fits
			return false
		}
	}
	var branch *replicapb.Branch
	if was == nil {
		s.patched = nil
		s.patchedUnknown = false
		branch = s.branch()
		if !s.keepState(repair, branch) {
			return false
		}
	}
	if was.GetUnique() && !s.keepBeforeRepair() {
		return false
	}
	if repair.Label != "" && repair.Label == s.waived {
		forgetKept(repair)
		branch = nil
	}
	at := s.Applied()
	at.Context = logformat.MarkOf(p.Mark).Context
	saved := s.restart(at, func(h *replicapb.Header) {
		h.Repair, h.Offer = repair, nil
		if branch != nil {
			h.Branch = branch
		}
		if was != nil && was.Term == 0 { // its volumes began as a copy, whose history it does not know
			h.Horizon = max(0, p.Base)
		}
	})
	s.needs.Clear()
	if saved && branch != nil {
		s.announce("replica.branch-kept", "writes to %d KiB never reached the new Primary; snapshots %s keep them",
			branch.Bytes>>10, branch.Label)
	}
	return saved && s.await(func() bool { return s.wantedConfig() == nil && s.absent(at.Config) == "" })
}

// branch describes the writes that only this member has, or nil if there are none.
func (s *session) branch() *replicapb.Branch {
	if !s.diverged {
		return nil
	}
	b := &replicapb.Branch{From: s.asked.From, To: s.Head().Offset, Time: s.Head().Time}
	b.Uncopied = s.copier.UnsentContent()
	b.Bytes = s.Changes().BytesSince(s.Head().Config, b.From) + b.Uncopied
	if b.Bytes == 0 {
		return nil
	}
	return b
}

// keepState has snapshots taken. Their label names the position, so asking twice takes none twice.
func (s *session) keepState(repair *replicapb.Repair, branch *replicapb.Branch) bool {
	kind := "resync"
	purpose := replicapb.Purpose_PURPOSE_RESYNC
	if branch != nil {
		kind = "branch"
		purpose = replicapb.Purpose_PURPOSE_BRANCH
	}
	repair.Label = fmt.Sprintf("%s-%04x-%x", kind, s.Head().Epoch().GetId()>>48, s.Head().Offset/page)
	repair.KeptLost = s.mender.Bad.Lost()
	repair.Kept = s.Head().Proto()
	if branch != nil {
		branch.Label = repair.Label
	}
	if repair.Label == s.waived {
		return true
	}
	n := s.needs.Post(&replicapb.Need{Kind: &replicapb.Need_Snapshot{Snapshot: repair.Label}, Purpose: purpose})
	if !s.await(n.Met) {
		s.needs.Clear()
	}
	return s.needs.Posted() != nil
}

// BeforeRepairLabel begins the label of snapshots that keep volumes whose log was lost.
const BeforeRepairLabel = "before-repair"

// keepBeforeRepair has snapshots taken of volumes that may have newer writes than the Primary. They are for people: no
// takeover goes back to them.
func (s *session) keepBeforeRepair() bool {
	label := fmt.Sprintf("%s-%04x", BeforeRepairLabel, s.Ring().Salt>>16)
	n := s.needs.Post(&replicapb.Need{
		Kind: &replicapb.Need_Snapshot{Snapshot: label}, Purpose: replicapb.Purpose_PURPOSE_MESSAGE,
	})
	defer s.needs.Clear()
	return s.await(n.Met)
}

// waive the snapshots that keep the last usable state, because a person says so. The session begins again.
func (r *replica) waive(label string) error {
	defer r.Lock(&r.changing)()
	if !r.wait(func() bool { return r.session == nil }) {
		return errStopped
	}
	if r.primary() || r.Header().Repair.GetReverting() || label == "" {
		return errors.New("this site is not being resynchronised")
	}
	r.waived = label
	saved := r.save(func(h *replicapb.Header) {
		if h.Repair.GetLabel() == label {
			forgetKept(h.Repair)
		}
	})
	if !saved {
		return errStopped
	}
	return nil
}

func forgetKept(repair *replicapb.Repair) {
	repair.Label = ""
	repair.Kept = nil
	repair.KeptLost = nil
	repair.Damage = "it is being resynchronised without snapshots"
}

// hasBranch reports whether this member has writes that its Primary never had, and has not kept them yet.
func (r *replica) hasBranch() bool {
	l := r.link(r.Header().Primary)
	if l == nil || l.hello.GetRole() != primary || !r.usable() {
		return false
	}
	_, diverged := r.commonOffset(l.hello)
	return diverged
}

// endRepair goes on with the log from where the pass began. The volumes are consistent once it is applied up to until.
func (s *session) endRepair(until int64) {
	p := s.announced
	s.restart(logformat.MarkOf(p.Mark), func(h *replicapb.Header) {
		h.Repair.Until = max(until, p.Mark.Offset)
		h.Repair.Cursor = nil
		if p.Base < 0 {
			h.Horizon = max(h.Horizon, s.hello.Horizon)
		}
	})
}

// takeChunks answers comparisons and writes patches, side by side. It notes the comparisons that it has answered, so
// that another try leaves them out.
func (s *session) takeChunks(all []delivery, answered map[*replicapb.Frame]bool) error {
	if err := s.clearHoles(all); err != nil {
		return err
	}
	var bytes int64
	for _, d := range all {
		for _, run := range d.frame.GetPatch().GetRuns() {
			bytes += run.Length
		}
	}
	if !s.needs.AwaitRoom(bytes, s.alive) || s.absent(s.Applied().Config) != "" {
		return errors.New("its volumes are not served")
	}
	s.patching = true
	err := transfer.Each(s.Fibers, all, func(d delivery) error {
		if p := d.frame.GetPatch(); p != nil {
			return s.patch(p, d.data)
		}
		if answered[d.frame] {
			return nil
		}
		err := s.sendSums(d.frame.GetCompare())
		answered[d.frame] = err == nil
		return err
	})
	s.patching = false
	for i := 0; err == nil && i < len(all); i++ {
		if c := all[i].frame.GetPatch().GetChunk(); c != nil {
			s.patches = s.patches + 1
			s.done = s.done + c.Length
			s.copied = s.copied + int64(len(all[i].data))
			s.link.advance += c.Length
			cursor := &replicapb.Cursor{Volume: c.Volume, Offset: c.Offset + c.Length}
			s.progress = &replicapb.Repair{Since: s.announced.Mark.Offset, Cursor: cursor}
		}
	}
	return err
}

// locate a chunk that another member has named.
func (s *session) locate(c *replicapb.Chunk, longest int64) (*Volume, *replicapb.Volume, error) {
	v := s.volume(c.GetVolume())
	config := logformat.VolumeIn(s.Applied().Config, c.GetVolume())
	if v == nil || config == nil || c.Offset < 0 || c.Offset%page != 0 || c.Length <= 0 || c.Length > longest ||
		c.Length > config.Length-c.Offset || !v.has(c.Offset, c.Length) {
		return nil, nil, errors.New("it has named a range that is outside the volumes")
	}
	return v, config, nil
}

func (s *session) sendSums(c *replicapb.Chunk) error {
	v, config, err := s.locate(c, s.chunkSize())
	if err != nil {
		return err
	}
	buffer := s.Loop.Alloc(int(c.Length))
	defer s.Loop.Free(buffer)
	unreadable, err := s.readOwn(v, c.Offset, buffer)
	if err != nil {
		return fmt.Errorf("volume %s can't be read on the Secondary: %w", config.Name, err)
	}
	sums := make([]byte, 0, logformat.WholePages(c.Length)/page*sumSize)
	at := c.Offset
	for b := range slices.Chunk(buffer, page) {
		sum := noSum
		if !s.mender.Bad.IsLost(badblocks.Address{Volume: c.Volume, Offset: at}) && !slices.Contains(unreadable, at) {
			sum = sumOf(b)
		}
		sums = append(sums, sum[:]...)
		at += page
	}
	s.say(&replicapb.Frame{Kind: &replicapb.Frame_Sums{Sums: c}}, sums)
	return nil
}

// noSum is that of no block, so the Primary sends its own.
var noSum = [sumSize]byte(slices.Repeat([]byte{0xff}, sumSize))

// readOwn reads a chunk for its sums, and returns the blocks that it could not read. Where snapshots keep the old
// state, it mends bad blocks first: a patch would leave them in the snapshots for good.
func (s *session) readOwn(v *Volume, offset int64, data []byte) (unreadable []int64, _ error) {
	err := s.do(v.below, transfer.Request(block.Read, 0, offset, data))
	if !errors.Is(err, block.ErrIO) {
		return nil, err
	}
	kept := s.Header().Repair.GetLabel() != ""
	return s.mender.EachBlock(offset, offset+int64(len(data)), func(at int64) error {
		if !kept || !s.alive() {
			return err
		}
		_, err := s.mender.Mend(v.bare(), at, data[at-offset:min(at-offset+page, int64(len(data)))])
		return err
	})
}

func (s *session) patch(p *replicapb.Patch, data []byte) error {
	longest := parts.HoleUnits * s.unit
	if p.Hole && len(p.Runs) == 0 {
		longest = longHoleUnits * s.unit
	}
	v, config, err := s.locate(p.Chunk, longest)
	if err != nil {
		return err
	}
	s.notePatched(v)
	t := transfer.New(s.Fibers)
	for _, run := range p.Runs {
		if run.Offset < 0 || run.Offset%page != 0 || run.Length <= 0 || run.Length > p.Chunk.Length-run.Offset ||
			!run.Zero && run.Length > int64(len(data)) || !v.has(p.Chunk.Offset+run.Offset, run.Length) {
			_ = t.Drain(0) // the link ends anyway
			v.dirty = true
			return errors.New("a patch does not fit its chunk")
		}
		q := &block.Request{Op: block.Zero, Flags: block.Unmap, Offset: p.Chunk.Offset + run.Offset, Length: run.Length}
		if !run.Zero {
			q = transfer.Request(block.Write, 0, q.Offset, data[:run.Length])
			data = data[run.Length:]
		}
		t.Submit(v.below, q)
	}
	err = t.Drain(0)
	v.dirty = v.dirty || len(p.Runs) > 0
	if err != nil {
		return fmt.Errorf("volume %s %w on the Secondary: %w", config.Name, errUnwritable, err)
	}
	for _, run := range p.Runs {
		s.mender.Overwritten(v.bare(), p.Chunk.Offset+run.Offset, p.Chunk.Offset+run.Offset+run.Length)
	}
	for _, at := range p.Lost {
		if at < 0 || at%page != 0 || at >= p.Chunk.Length {
			return errors.New("a patch does not fit its chunk")
		}
		if !s.mender.Bad.NoteLost(mending.BlockAt(v.bare(), p.Chunk.Offset+at)) {
			return fmt.Errorf("the Primary can't read more than %d blocks", badblocks.MaxLost)
		}
	}
	s.Changes().Note(config, p.Chunk.Offset, p.Chunk.Length, min(p.Changed, s.announced.Mark.Offset))
	return nil
}
