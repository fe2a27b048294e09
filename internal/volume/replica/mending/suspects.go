package mending

import (
	"errors"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/badblocks"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// maxSuspects ranges wait to be read.
	maxSuspects = 1024
	// mendAgain is the pause between two attempts at blocks that no member has given.
	mendAgain = 2 * time.Second
)

// SuspectBlock that this member could not lend. So it learns that it lacks the block, too, and tells the others.
func (m *Mender) SuspectBlock(v Volume, offset int64) {
	// Else two members would ask each other without a pause.
	if m.member.Usable() && m.Bad.WouldNote(BlockAt(v, offset)) {
		_ = m.Suspect(&replicapb.Range{Volume: v.Number(), Offset: offset, Length: page}) // the other one asks again
	}
}

// Suspect a range of having bad blocks.
func (m *Mender) Suspect(x *replicapb.Range) error {
	same := func(y *replicapb.Range) bool {
		return x.Volume == y.Volume && x.Offset == y.Offset && x.Length == y.Length
	}
	switch {
	case x.GetOffset() < 0 || x.GetOffset()%page != 0 || x.GetLength() <= 0 || x.Length > logformat.MaxVolume ||
		x.Offset > logformat.MaxVolume:
		return errors.New("the range must begin at a multiple of 4 KiB, not be empty, and fit in a volume")
	case slices.ContainsFunc(m.suspects, same):
	case len(m.suspects) == maxSuspects:
		return errors.New("too many ranges are waiting to be read: try again")
	default:
		m.suspects = append(m.suspects, x)
	}
	return nil
}

// Run reads the ranges that are suspected, and tries the bad blocks again and again.
func (m *Mender) Run() {
	pressing := func() bool { return len(m.suspects) > 0 || m.Bad.Untried() }
	for m.member.Wait(func() bool { return pressing() || m.Bad.Len() > 0 }) {
		m.member.WaitFor(mendAgain, pressing)
		if len(m.suspects) > 0 {
			m.mendRange(m.suspects[0])
			m.suspects = m.suspects[1:]
			continue
		}
		m.Bad.Trying()
		for some := range slices.Chunk(m.Bad.Sorted(), AtOnce) {
			_ = transfer.Each(m.fibers, some, m.mendKnown) // what fails stays in m.Bad
		}
	}
}

func (m *Mender) mendKnown(p badblocks.Address) error {
	switch v := m.member.Volume(p.Volume); {
	case m.member.Closing():
	case m.member.Usable() && logformat.VolumeIn(m.log.Applied().Config, p.Volume) == nil:
		m.Bad.NoteSound(p) // it has left the replica
	case v != nil && p.Offset < v.Length():
		buffer := m.loop.Alloc(int(BlockLength(v, p.Offset)))
		defer m.loop.Free(buffer)
		_, err := m.Mend(v, p.Offset, buffer)
		return err
	}
	return nil
}

// mendRange reads a range of the volume itself, and mends what is bad. It gives up on a volume that fails as a whole.
func (m *Mender) mendRange(x *replicapb.Range) {
	v := m.member.Volume(x.Volume)
	if v == nil {
		return
	}
	buffer := m.loop.Alloc(int(m.chunk))
	defer m.loop.Free(buffer)
	end := min(logformat.WholePages(x.Offset+x.Length), v.Length())
	for at := x.Offset; at < end && !m.member.Closing() && m.member.Volume(x.Volume) == v; at += m.chunk {
		data := buffer[:min(m.chunk, end-at)]
		if m.do(v.Submit, transfer.Request(block.Read, 0, at, data)) == nil {
			continue
		}
		failed, err := m.EachBlock(at, at+int64(len(data)), func(offset int64) error {
			_, err := m.Mend(v, offset, data[offset-at:][:BlockLength(v, offset)])
			return err
		})
		if err != nil || len(failed) > 0 && !m.Responds(v) {
			return
		}
	}
}
