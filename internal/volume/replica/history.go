package replica

import (
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// maxEpochs that a member remembers. One that has missed more compares everything.
const maxEpochs = 256

// A logContext is what the notes up to some batch have said: the epochs and the configuration. It never changes.
type logContext struct {
	epochs []*replicapb.Epoch
	config *replicapb.Config
}

func (e *logContext) after(n *replicapb.Note) *logContext {
	switch kind := n.Kind.(type) {
	case *replicapb.Note_Epoch:
		return &logContext{append(slices.Clone(e.epochs[max(0, len(e.epochs)+1-maxEpochs):]), kind.Epoch), e.config}
	case *replicapb.Note_Config:
		return &logContext{e.epochs, kind.Config}
	}
	return e
}

// epoch is the newest, or nil if there is none.
func (e *logContext) epoch() *replicapb.Epoch { return lastEpoch(e.epochs) }

func lastEpoch(epochs []*replicapb.Epoch) *replicapb.Epoch {
	if len(epochs) == 0 {
		return nil
	}
	return epochs[len(epochs)-1]
}

// outlived reports whether the last of these epochs has ended here. Who still speaks for it is a node that has lost its
// disk group.
func (e *logContext) outlived(epochs []*replicapb.Epoch) bool {
	if len(epochs) == 0 {
		return true
	}
	return e.hasEnded(lastEpoch(epochs).GetId())
}

// hasEnded reports whether an epoch is an earlier one of this history.
func (e *logContext) hasEnded(id uint64) bool {
	index, _ := history{epochs: e.epochs}.find(id)
	return index >= 0 && index < len(e.epochs)-1
}

// A mark is the end of a batch, with all that the log needs to go on from there.
type mark struct {
	offset, writes, time int64
	sum                  uint32
	*logContext
}

func markOf(m *replicapb.Mark) mark {
	return mark{m.GetOffset(), m.GetWrites(), m.GetTime(), m.GetSum(), &logContext{m.GetEpochs(), m.GetConfig()}}
}

func (m mark) proto() *replicapb.Mark {
	return &replicapb.Mark{
		Offset: m.offset, Sum: m.sum, Writes: m.writes, Time: m.time, Epochs: m.epochs, Config: m.config,
	}
}

func (m mark) position() *replicapb.Position {
	return &replicapb.Position{Epoch: m.epoch().GetId(), Offset: m.offset}
}

func samePosition(a, b *replicapb.Position) bool {
	return a.GetEpoch() == b.GetEpoch() && a.GetOffset() == b.GetOffset()
}

// A history is the epochs of a member and the end of its log.
type history struct {
	epochs []*replicapb.Epoch
	end    int64
}

const (
	maxOffset = 1<<63 - 1
	// maxSane bounds the numbers of other members, so that adding to them can't overflow.
	maxSane = 1 << 62
)

func saneOffset(offset int64) bool { return offset >= 0 && offset <= maxSane && offset%page == 0 }

// historyOf another member. The last epoch of a Primary goes on after its hello, and has all that anybody has of it.
func historyOf(hello *replicapb.Hello) history {
	if hello.Role == primary {
		return history{hello.Epochs, maxOffset}
	}
	return history{hello.Epochs, hello.End}
}

// find returns the index of an epoch, and where it ends in this history. The index is -1 if it is not there.
func (h history) find(id uint64) (index int, end int64) {
	index = slices.IndexFunc(h.epochs, func(e *replicapb.Epoch) bool { return e.GetId() == id })
	if index >= 0 && index+1 < len(h.epochs) {
		return index, h.epochs[index+1].GetFrom()
	}
	return index, h.end
}

// common returns the offset up to which two histories are the same, or -1 if they share no epoch. tentative says that
// what h has beyond it is only what its Primary has lost in a crash, before that was durable there: L5.
func (h history) common(other history) (offset int64, tentative bool) {
	for _, e := range slices.Backward(h.epochs) {
		there, theirs := other.find(e.Id)
		if there < 0 {
			continue
		}
		_, ours := h.find(e.Id)
		restarted := there+1 < len(other.epochs) && other.epochs[there+1].GetTerm() == e.Term
		return min(ours, theirs), restarted && h.epochs[len(h.epochs)-1].Term == e.Term
	}
	return -1, false
}

// has reports whether a position lies in the history.
func (h history) has(p *replicapb.Position) bool {
	index, end := h.find(p.Epoch)
	return p.Epoch == 0 && p.Offset == 0 || index >= 0 && p.Offset <= end
}
