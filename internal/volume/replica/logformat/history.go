package logformat

import (
	"cmp"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// maxEpochs that a member remembers. One that has missed more compares everything.
const maxEpochs = 256

// A Context is what the notes up to some batch have said: the epochs and the configuration. It never changes.
type Context struct {
	Epochs []*replicapb.Epoch
	Config *replicapb.Config
}

// After returns the context that a note leaves.
func (e *Context) After(n *replicapb.Note) *Context {
	switch kind := n.Kind.(type) {
	case *replicapb.Note_Epoch:
		return &Context{append(slices.Clone(e.Epochs[max(0, len(e.Epochs)+1-maxEpochs):]), kind.Epoch), e.Config}
	case *replicapb.Note_Config:
		return &Context{e.Epochs, kind.Config}
	}
	return e
}

// Epoch is the newest, or nil if there is none.
func (e *Context) Epoch() *replicapb.Epoch { return LastEpoch(e.Epochs) }

func LastEpoch(epochs []*replicapb.Epoch) *replicapb.Epoch {
	if len(epochs) == 0 {
		return nil
	}
	return epochs[len(epochs)-1]
}

// Outlived reports whether the last of these epochs has ended here. Who still speaks for it is a node that has lost its
// disk group.
func (e *Context) Outlived(epochs []*replicapb.Epoch) bool {
	if len(epochs) == 0 {
		return true
	}
	return e.HasEnded(LastEpoch(epochs).GetId())
}

// HasEnded reports whether an epoch is an earlier one of this history.
func (e *Context) HasEnded(id uint64) bool {
	index, _ := History{Epochs: e.Epochs}.Find(id)
	return index >= 0 && index < len(e.Epochs)-1
}

// A Mark is the end of a batch, with all that the log needs to go on from there.
type Mark struct {
	Offset, Writes, Time int64
	Sum                  uint32
	*Context
}

func MarkOf(m *replicapb.Mark) Mark {
	return Mark{m.GetOffset(), m.GetWrites(), m.GetTime(), m.GetSum(), &Context{m.GetEpochs(), m.GetConfig()}}
}

func (m Mark) Proto() *replicapb.Mark {
	return &replicapb.Mark{
		Offset: m.Offset, Sum: m.Sum, Writes: m.Writes, Time: m.Time, Epochs: m.Epochs, Config: m.Config,
	}
}

func (m Mark) Position() *replicapb.Position {
	return &replicapb.Position{Epoch: m.Epoch().GetId(), Offset: m.Offset}
}

func SamePosition(a, b *replicapb.Position) bool {
	return a.GetEpoch() == b.GetEpoch() && a.GetOffset() == b.GetOffset()
}

// A History is the epochs of a member and the end of its log.
type History struct {
	Epochs []*replicapb.Epoch
	End    int64
}

const (
	MaxOffset = 1<<63 - 1
	// MaxSane bounds the numbers of other members, so that adding to them can't overflow.
	MaxSane = 1 << 62
)

// SaneOffset reports whether a batch could begin there.
func SaneOffset(offset int64) bool { return offset >= 0 && offset <= MaxSane && offset%Page == 0 }

// HistoryOf another member. The last epoch of a Primary goes on after its hello, and has all that anybody has of it.
func HistoryOf(hello *replicapb.Hello) History {
	if hello.Role == replicapb.Role_ROLE_PRIMARY {
		return History{hello.Epochs, MaxOffset}
	}
	return History{hello.Epochs, hello.End}
}

// Find returns the index of an epoch, and where it ends in this history. The index is -1 if it is not there.
func (h History) Find(id uint64) (index int, end int64) {
	index = slices.IndexFunc(h.Epochs, func(e *replicapb.Epoch) bool { return e.GetId() == id })
	if index >= 0 && index+1 < len(h.Epochs) {
		return index, h.Epochs[index+1].GetFrom()
	}
	return index, h.End
}

// Common returns the offset up to which two histories are the same, or -1 if they share no epoch. tentative says that
// what h has beyond it is only what its Primary has lost in a crash, before that was durable there: L5.
func (h History) Common(other History) (offset int64, tentative bool) {
	for _, e := range slices.Backward(h.Epochs) {
		there, theirs := other.Find(e.Id)
		if there < 0 {
			continue
		}
		_, ours := h.Find(e.Id)
		restarted := there+1 < len(other.Epochs) && other.Epochs[there+1].GetTerm() == e.Term
		return min(ours, theirs), restarted && h.Epochs[len(h.Epochs)-1].Term == e.Term
	}
	return -1, false
}

// Has reports whether a position lies in the history.
func (h History) Has(p *replicapb.Position) bool {
	index, end := h.Find(p.Epoch)
	return p.Epoch == 0 && p.Offset == 0 || index >= 0 && p.Offset <= end
}

// VolumeIn a configuration, or nil.
func VolumeIn(c *replicapb.Config, number uint32) *replicapb.Volume {
	i, found := slices.BinarySearchFunc(c.GetVolumes(), number, func(v *replicapb.Volume, n uint32) int {
		return cmp.Compare(v.Number, n)
	})
	if !found {
		return nil
	}
	return c.Volumes[i]
}

// IsSource reports whether a member that has reached this context has all of a volume that is being added.
func (e *Context) IsSource(member string, v *replicapb.Volume) bool {
	return e.Epoch().GetPrimary() == member && (v.Source == member || v.Source == "")
}
