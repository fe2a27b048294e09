// Package needs keeps what a replica waits for and only the volume manager can do: snapshots, restores, room in a
// cache, and volumes that fit a new configuration.
package needs

import (
	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// Volumes are those of the member.
type Volumes interface {
	// WantedConfig is the configuration that they have reached and the table has not, or nil.
	WantedConfig() *replicapb.Config
	// LackRoom reports whether so many overwritten bytes would break a snapshot of any.
	LackRoom(bytes int64) bool
}

// A Board lasts while the log is open.
type Board struct {
	*parts.Base
	volumes Volumes
	need    *Need
	// roomNeeded is how many bytes wait to be overwritten until the kept snapshots have room for them, or 0.
	roomNeeded int64
}

// New returns an empty board.
func New(b *parts.Base, v Volumes) Board { return Board{Base: b, volumes: v} }

// A Need is work that the replica waits for, and that only the volume manager can do.
type Need struct {
	*replicapb.Need
	met bool
}

// Post a need. Whoever does clears it again.
func (b *Board) Post(n *replicapb.Need) *Need {
	n.Id = b.NewID()
	b.need = &Need{Need: n}
	return b.need
}

// Proceed notes that the volume manager has met a need.
func (b *Board) Proceed(id uint64) {
	if b.need != nil && b.need.Id == id {
		b.need.met = true
	}
}

// Current returns what the volume manager is to do now, or nil if there is nothing to do.
func (b *Board) Current() *replicapb.Need {
	switch c := b.volumes.WantedConfig(); {
	case b.need != nil && !b.need.met:
		return b.need.Need
	case c != nil:
		return &replicapb.Need{Id: c.Term<<32 | c.Version, Kind: &replicapb.Need_Config{Config: c}}
	case b.roomNeeded > 0:
		return &replicapb.Need{Id: 1, Kind: &replicapb.Need_Room{Room: b.roomNeeded}}
	}
	return nil
}

// Kept is the label of the snapshots that a takeover would go back to, or soon will.
func (b *Board) Kept() string {
	if n := b.need; n != nil && n.met && n.Purpose != replicapb.Purpose_PURPOSE_MESSAGE && n.GetSnapshot() != "" {
		return n.GetSnapshot()
	}
	return b.Header().Repair.GetLabel()
}

// AwaitRoom waits until so many bytes can be overwritten without breaking the kept snapshots: L9.
func (b *Board) AwaitRoom(bytes int64, goesOn func() bool) bool {
	lacksRoom := func() bool { return b.Header().Repair.GetLabel() != "" && bytes > 0 && b.volumes.LackRoom(bytes) }
	for !b.Closing() && goesOn() && lacksRoom() {
		b.roomNeeded = bytes
		b.WaitFor(parts.Tick/5, func() bool { return !goesOn() })
	}
	b.roomNeeded = 0
	return goesOn() && !b.Closing()
}

// AwaitsRoom reports whether somebody is in [Board.AwaitRoom].
func (b *Board) AwaitsRoom() bool { return b.roomNeeded > 0 }

// Posted returns the need that was posted and not cleared, or nil. It may be met.
func (b *Board) Posted() *Need { return b.need }

// Clear the posted need.
func (b *Board) Clear() { b.need = nil }

// Met reports whether the volume manager has done it.
func (n *Need) Met() bool { return n.met }
