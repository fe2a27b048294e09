package replica

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// progressUnits of an added range are copied between two notes that say so.
const progressUnits = 256

// beingAdded reports whether the volume has content that only its source has. The new space of a grown volume has none,
// since all writes to it pass the log.
func beingAdded(v *replicapb.Volume) bool { return v.GetUncopied() > 0 && !v.Grown }

// isSource reports whether a member that has reached this context has all of a volume that is being added.
func (e *logContext) isSource(member string, v *replicapb.Volume) bool {
	return e.epoch().GetPrimary() == member && (v.Source == member || v.Source == "")
}

// unsentContent counts the bytes of added volumes that only this member has.
func (r *replica) unsentContent() (bytes int64) {
	for _, v := range r.head.config.GetVolumes() {
		if beingAdded(v) && r.usable() && r.head.isSource(r.table.Member, v) {
			bytes += v.Uncopied
		}
	}
	return bytes
}

// lacksContent reports whether a Secondary's volume is still waiting for what it had before it was added.
func (r *replica) lacksContent(number uint32) bool {
	if r.primary() {
		return false
	}
	if v := volumeIn(r.applied.config, number); v != nil {
		return beingAdded(v) && !r.applied.isSource(r.table.Member, v)
	}
	// The volumes have not reached the note that adds it.
	v := volumeIn(r.head.config, number)
	return v != nil && !r.head.isSource(r.table.Member, v)
}

// noteUnfinished remembers whether a volume would be half copied if it left the replica now.
func (r *replica) noteUnfinished(v *Volume) {
	number := v.number()
	if volumeIn(r.applied.config, number) != nil {
		v.unfinished = r.lacksContent(number) || volumeIn(r.fallback().config, number) == nil && !r.usable()
	}
}

// droppedByRevert names the volumes that were added after the state which a takeover goes back to.
func (r *replica) droppedByRevert() (names []string) {
	kept := r.fallback().config
	for _, v := range r.head.config.GetVolumes() {
		if volumeIn(kept, v.Number) == nil {
			names = append(names, v.Name)
		}
	}
	return names
}

// carryProgress notes in a volume of a new configuration how far it is copied. was is the volume in the configuration
// before, or nil if the volume is new.
func (r *replica) carryProgress(v, was *replicapb.Volume) {
	v.Uncopied = min(v.Length, max(0, was.GetUncopied()+v.Length-was.GetLength()))
	v.Grown = v.Uncopied > 0 && was != nil && !beingAdded(was)
	v.Source = was.GetSource()
	if was == nil {
		v.Source = r.table.Member
	}
}

// keepCopying writes ranges that were added through the log, as they are. So the other volumes' copies stay
// consistent meanwhile, and members that are away need nothing special.
func (r *replica) keepCopying() {
	var v *replicapb.Volume
	due := func() bool {
		if !r.primary() || r.starting || r.table.Leaving || len(r.notes) > 0 {
			return false
		}
		for _, v = range r.head.config.GetVolumes() {
			if v.Uncopied > 0 && r.volume(v.Number) != nil {
				return true
			}
		}
		return false
	}
	for r.wait(due) {
		if beingAdded(v) && !r.head.isSource(r.table.Member, v) {
			r.noteLacking(v.Number)
		} else {
			r.copySome(v)
		}
	}
}

// copySome of what a volume has left to copy, and note the progress.
func (r *replica) copySome(v *replicapb.Volume) {
	epoch := r.epochEnd
	additions := r.additions
	// A volume that was removed and added again meanwhile has the same number, and none of the progress.
	sameCopy := func() bool { return r.primary() && r.epochEnd == epoch && r.additions == additions }
	from := v.Length - v.Uncopied
	at := from
	for pieces := 0; pieces < 2*progressUnits && at < v.Length && sameCopy() && !r.closing(); pieces++ {
		r.wait(func() bool { return !sameCopy() || r.roomToCopy() })
		n, err := int64(0), errStopped
		if !r.closing() && sameCopy() {
			n, err = r.copyNext(v, at)
		}
		if err != nil {
			r.waitFor(retry, never)
			break
		}
		at += n
	}
	if r.wait(func() bool { return len(r.notes) == 0 }) && at > from && sameCopy() {
		r.noteCopied(v.Number, at)
	}
}

// roomToCopy leaves users most of the log.
func (r *replica) roomToCopy() bool {
	crowded := func(l *link) bool {
		return l.protected() && l.reachable() && r.head.offset-l.acked > r.ring().Size/4
	}
	return r.appendHolds == 0 && r.head.offset-r.applied.offset < 4*r.unit && !slices.ContainsFunc(r.links, crowded)
}

// copySpan through the log. One that was a hole fails with errWritten if it is none any more.
func (r *replica) copySpan(x span, wasHole bool) error {
	v := r.volume(x.volume.Number)
	sealed := r.head.offset
	if v == nil || r.table.Leaving || volumeIn(r.head.config, x.volume.Number) == nil {
		return errStopped
	}
	r.copying = x
	defer func() { r.copying = span{} }()
	if !r.wait(func() bool { return r.written >= sealed }) {
		return errStopped
	}
	q := &block.Request{Op: block.Zero, Flags: block.Unmap, Offset: x.offset, Length: x.length}
	if wasHole && r.holeAt(x) < x.length {
		return errWritten
	}
	if !wasHole {
		buffer := r.Loop.Alloc(int(x.length))
		defer r.Loop.Free(buffer)
		if err := r.readNow(v, request(block.Read, 0, x.offset, buffer)); err != nil {
			return err
		}
		if slices.ContainsFunc(buffer, func(b byte) bool { return b != 0 }) {
			q = request(block.Write, 0, x.offset, buffer)
		}
	}
	if !r.primary() || r.closing() || r.table.Leaving || volumeIn(r.head.config, x.volume.Number) == nil {
		return errStopped
	}
	t := &transfer{host: r.Host}
	o := &op{user: q, number: x.volume.Number}
	t.submit(func(*block.Request) { r.queue = slices.Insert(r.queue, 0, o) }, q)
	if !r.wait(func() bool { return t.left == 0 }) {
		return errStopped
	}
	return t.err
}

func (r *replica) noteCopied(number uint32, upTo int64) {
	r.noteVolume(number, func(v *replicapb.Volume) {
		v.Uncopied = v.Length - upTo
		if v.Uncopied == 0 {
			v.Grown = false
			v.Source = ""
		}
	})
}

func (r *replica) noteVolume(number uint32, edit func(*replicapb.Volume)) {
	next := proto.CloneOf(r.head.config)
	if v := volumeIn(next, number); v != nil && !r.table.Leaving {
		edit(v)
		r.note(&replicapb.Note{Kind: &replicapb.Note_Config{Config: next}})
	}
}
