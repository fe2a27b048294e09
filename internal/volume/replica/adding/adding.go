// Package adding copies what a volume had before it was added to a replica, and the new space of one that has grown.
// It notes in the log's configuration how far that has come, and which volumes a takeover has left damaged.
package adding

import (
	"errors"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/mending"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/reading"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A Writer appends to the log of a Primary.
type Writer interface {
	// Starting is true while the Primary answers no request yet.
	Starting() bool
	// EpochEnd is the end of the first batch of its epoch.
	EpochEnd() int64
	// Crowded reports whether appends are held, or a protected member is far behind.
	Crowded() bool
	// Note appends a note, and waits for its batch. NotesWait reports whether any note has none yet.
	Note(n *replicapb.Note) *replicapb.Position
	NotesWait() bool
	// WriteFirst puts a write before those of users.
	WriteFirst(volume uint32, q *block.Request)
	// Holes are those that a user would be told.
	Holes(v parts.Volume, from, to int64) (holes block.Spans, end int64)
}

// A Copier lasts while the log is open.
type Copier struct {
	*parts.Base
	writer  Writer
	reader  *reading.Reader
	copying logformat.Span
	// additions counts the volumes that this member has added as a Primary.
	additions int
}

// New returns a copier that does nothing before [Copier.Run].
func New(b *parts.Base, w Writer, r *reading.Reader) Copier {
	return Copier{Base: b, writer: w, reader: r}
}

// Copying is the range that is being read and logged. No user's write that overlaps it may be sealed meanwhile.
func (c *Copier) Copying() logformat.Span { return c.copying }

// Carry returns the volume manager's new configuration with the progress and the marks that the log has.
func (c *Copier) Carry(edited *replicapb.Config) *replicapb.Config {
	next := proto.CloneOf(edited)
	for _, v := range next.Volumes {
		was := logformat.VolumeIn(c.Head().Config, v.Number)
		if was == nil {
			c.additions++
		}
		c.carryProgress(v, was)
		c.carryDamageMarks(v, was)
	}
	return next
}

// loggedHoleUnits of an added volume are zeroed through the log at a time.
const loggedHoleUnits = 1 << 10

// progressUnits of an added range are copied between two notes that say so.
const progressUnits = 256

var errWritten = errors.New("the hole has been written to")

// UnsentContent counts the bytes of added volumes that only this member has.
func (c *Copier) UnsentContent() (bytes int64) {
	for _, v := range c.Head().Config.GetVolumes() {
		if logformat.BeingAdded(v) && c.Usable() && c.Head().IsSource(c.Table().Member, v) {
			bytes += v.Uncopied
		}
	}
	return bytes
}

// LacksContent reports whether a Secondary's volume is still waiting for what it had before it was added.
func (c *Copier) LacksContent(number uint32) bool {
	if c.Primary() {
		return false
	}
	if v := logformat.VolumeIn(c.Applied().Config, number); v != nil {
		return logformat.BeingAdded(v) && !c.Applied().IsSource(c.Table().Member, v)
	}
	// The volumes have not reached the note that adds it.
	v := logformat.VolumeIn(c.Head().Config, number)
	return v != nil && !c.Head().IsSource(c.Table().Member, v)
}

// DroppedByRevert names the volumes that were added after the state which a takeover goes back to.
func (c *Copier) DroppedByRevert() (names []string) {
	kept := c.Fallback().Config
	for _, v := range c.Head().Config.GetVolumes() {
		if logformat.VolumeIn(kept, v.Number) == nil {
			names = append(names, v.Name)
		}
	}
	return names
}

// carryProgress notes in a volume of a new configuration how far it is copied. was is the volume in the configuration
// before, or nil if the volume is new.
func (c *Copier) carryProgress(v, was *replicapb.Volume) {
	v.Uncopied = min(v.Length, max(0, was.GetUncopied()+v.Length-was.GetLength()))
	v.Grown = v.Uncopied > 0 && was != nil && !logformat.BeingAdded(was)
	v.Source = was.GetSource()
	if was == nil {
		v.Source = c.Table().Member
	}
}

// Run writes ranges that were added through the log, as they are. So the other volumes' copies stay
// consistent meanwhile, and members that are away need nothing special.
func (c *Copier) Run() {
	var v *replicapb.Volume
	due := func() bool {
		if !c.Primary() || c.writer.Starting() || c.Table().Leaving || c.writer.NotesWait() {
			return false
		}
		for _, v = range c.Head().Config.GetVolumes() {
			if v.Uncopied > 0 && c.Volume(v.Number) != nil {
				return true
			}
		}
		return false
	}
	for c.Wait(due) {
		if logformat.BeingAdded(v) && !c.Head().IsSource(c.Table().Member, v) {
			c.noteLacking(v.Number)
		} else {
			c.copySome(v)
		}
	}
}

// copySome of what a volume has left to copy, and note the progress.
func (c *Copier) copySome(v *replicapb.Volume) {
	epoch := c.writer.EpochEnd()
	additions := c.additions
	// A volume that was removed and added again meanwhile has the same number, and none of the progress.
	sameCopy := func() bool { return c.Primary() && c.writer.EpochEnd() == epoch && c.additions == additions }
	from := v.Length - v.Uncopied
	at := from
	for pieces := 0; pieces < 2*progressUnits && at < v.Length && sameCopy() && !c.Closing(); pieces++ {
		c.Wait(func() bool { return !sameCopy() || c.roomToCopy() })
		n, err := int64(0), mending.ErrStopped
		if !c.Closing() && sameCopy() {
			n, err = c.copyNext(v, at)
		}
		if err != nil {
			c.WaitFor(parts.Retry, parts.Never)
			break
		}
		at += n
	}
	if c.Wait(func() bool { return !c.writer.NotesWait() }) && at > from && sameCopy() {
		c.noteCopied(v.Number, at)
	}
}

// roomToCopy leaves users most of the log.
func (c *Copier) roomToCopy() bool {
	return c.Head().Offset-c.Applied().Offset < 4*c.Unit && !c.writer.Crowded()
}

// copyNext piece of an added or grown volume, and return its length.
func (c *Copier) copyNext(v *replicapb.Volume, at int64) (int64, error) {
	hole := logformat.Span{Volume: v, Offset: at, Length: min(v.Length-at, loggedHoleUnits*c.Unit)}
	hole.Length = c.holeAt(hole)
	if hole.Length > 0 {
		if err := c.copySpan(hole, true); err != errWritten {
			return hole.Length, err
		}
	}
	x := logformat.Span{Volume: v, Offset: at, Length: min(c.Unit/2, v.Length-at)}
	return x.Length, c.copySpan(x, false)
}

// holeAt returns the length of the hole at the beginning of a span, if that is longer than a piece that is copied.
func (c *Copier) holeAt(x logformat.Span) int64 {
	v := c.Volume(x.Volume.Number)
	if v == nil || !v.Info().Sparse || v.Length() < x.Offset+x.Length {
		return 0
	}
	holes, end := c.writer.Holes(v, x.Offset, x.Offset+x.Length)
	if to, hole := holes.Run(x.Offset, end); hole && to-x.Offset >= c.Unit/2 {
		return to - x.Offset
	}
	return 0
}

// copySpan through the log. One that was a hole fails with errWritten if it is none any more.
func (c *Copier) copySpan(x logformat.Span, wasHole bool) error {
	v := c.Volume(x.Volume.Number)
	sealed := c.Head().Offset
	if v == nil || c.Table().Leaving || logformat.VolumeIn(c.Head().Config, x.Volume.Number) == nil {
		return mending.ErrStopped
	}
	c.copying = x
	defer func() { c.copying = logformat.Span{} }()
	if !c.Wait(func() bool { return c.Written() >= sealed }) {
		return mending.ErrStopped
	}
	q := &block.Request{Op: block.Zero, Flags: block.Unmap, Offset: x.Offset, Length: x.Length}
	if wasHole && c.holeAt(x) < x.Length {
		return errWritten
	}
	if !wasHole {
		buffer := c.Loop.Alloc(int(x.Length))
		defer c.Loop.Free(buffer)
		if err := c.reader.ReadNow(v, transfer.Request(block.Read, 0, x.Offset, buffer)); err != nil {
			return err
		}
		if slices.ContainsFunc(buffer, func(b byte) bool { return b != 0 }) {
			q = transfer.Request(block.Write, 0, x.Offset, buffer)
		}
	}
	if !c.Primary() || c.Closing() || c.Table().Leaving || logformat.VolumeIn(c.Head().Config, x.Volume.Number) == nil {
		return mending.ErrStopped
	}
	t := transfer.New(c.Fibers)
	t.Submit(func(*block.Request) { c.writer.WriteFirst(x.Volume.Number, q) }, q)
	if !c.Wait(func() bool { return t.Left() == 0 }) {
		return mending.ErrStopped
	}
	return t.Err()
}

func (c *Copier) noteCopied(number uint32, upTo int64) {
	c.noteVolume(number, func(v *replicapb.Volume) {
		v.Uncopied = v.Length - upTo
		if v.Uncopied == 0 {
			v.Grown = false
			v.Source = ""
		}
	})
}

func (c *Copier) noteVolume(number uint32, edit func(*replicapb.Volume)) {
	next := proto.CloneOf(c.Head().Config)
	if v := logformat.VolumeIn(next, number); v != nil && !c.Table().Leaving {
		edit(v)
		c.writer.Note(&replicapb.Note{Kind: &replicapb.Note_Config{Config: next}})
	}
}
