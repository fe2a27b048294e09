// Package rescue carries what memory has of a Primary's failed log into a new log.
package rescue

import (
	"bytes"
	"errors"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/journal"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/mending"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// Offers wait for their new logs, by token. The replicas of a host share them, since a new log is a new replica.
type Offers map[uint64]*contents

// A Member is the replica whose log has failed, or is new.
type Member interface {
	// Stopped reports whether it was told to stop for good.
	Stopped() bool
	// VolumesWhole reports whether all volumes are served, and none has failed a flush.
	VolumesWhole() bool
	// FlushVolumes reports whether that has worked.
	FlushVolumes() bool
	// UpdateLinks notes in some records how far the other members have come.
	UpdateLinks(records []*replicapb.LinkRecord)
	// EmptyRing with a new salt.
	EmptyRing(from int64) *replicapb.Circle
}

// A Keeper outlasts the failures of the log.
type Keeper struct {
	*parts.Base
	member Member
	mender *mending.Mender
	offers Offers
	// kept is nil unless the log has failed.
	kept *contents
}

// New returns a keeper that has nothing.
func New(b *parts.Base, m Member, mender *mending.Mender, offers Offers) *Keeper {
	return &Keeper{Base: b, member: m, mender: mender, offers: offers}
}

// Has reports whether there is something to offer.
func (k *Keeper) Has() bool { return k.kept != nil }

// Offer it to the log whose table will name the token.
func (k *Keeper) Offer() (token uint64) {
	k.offers[k.kept.token] = k.kept
	return k.kept.token
}

// rescueUnits of the log are rescued at most.
const rescueUnits = 2 * journal.CacheUnits

// contents are what a Primary's log had when it failed, taken from memory. A new log begins with it, and then starts
// as the old one would have: with the same history, and with every write that was acknowledged.
type contents struct {
	token   uint64
	header  *replicapb.Header
	changes []int64
	// batches follow header.Applied.
	batches [][]byte
}

// Keep saves what memory has of a log that has failed, if this is the Primary and nothing is missing.
func (k *Keeper) Keep() {
	staysPrimary := !k.member.Stopped() && k.Primary() && k.Header().Role == replicapb.Role_ROLE_PRIMARY &&
		!k.Table().Leaving
	if !staysPrimary {
		return
	}
	volumesWhole := k.member.VolumesWhole()
	backlogFits := k.Written()-k.Applied().Offset <= rescueUnits*k.Unit
	if !volumesWhole || !backlogFits {
		return
	}
	x := &contents{token: k.NewID(), header: proto.CloneOf(k.Header()), changes: slices.Clone(k.Changes().Entries)}
	before := k.Applied()
	for _, b := range k.Batches() {
		if b.End.Offset > k.Written() {
			break
		}
		data := k.copyOf(b, before)
		if data == nil {
			return
		}
		x.batches, before = append(x.batches, data), b.End
	}
	if !k.member.FlushVolumes() { // the new log begins behind what they have
		return
	}
	h := x.header
	h.Applied, h.Bound = k.Applied().Proto(), k.Written()
	h.Lost, h.Messages = k.mender.Bad.Lost(), nil
	k.member.UpdateLinks(h.Links)
	k.kept = x
}

// copyOf returns a batch's bytes from memory or from a log that can still be read, or nil if neither has them.
func (k *Keeper) copyOf(b *logformat.Batch, before logformat.Mark) []byte {
	if b.Data != nil {
		return bytes.Clone(b.Data)
	}
	buffer := k.Loop.Alloc(int(b.End.Offset - b.From))
	defer k.Loop.Free(buffer)
	if k.ReadChosen(b.From, buffer) != nil {
		return nil
	}
	if read, err := logformat.DecodeBatch(buffer, before); err != nil || read.End.Sum != b.End.Sum {
		return nil
	}
	return bytes.Clone(buffer)
}

// Forget drops what was kept of a failed log, because the log works and goes on beyond it.
func (k *Keeper) Forget() {
	maps.DeleteFunc(k.offers, func(_ uint64, x *contents) bool {
		return bytes.Equal(x.header.Replica, k.Header().Replica)
	})
	k.kept = nil
}

// Renew fills the header of a log that takes the place of another one. The caller writes the change map, and flushes.
func (k *Keeper) Renew() error {
	how := k.Table().Renewal
	x := k.offers[how.Rescue]
	if x == nil {
		k.Header().Role = replicapb.Role_ROLE_SECONDARY
		k.Header().Repair = &replicapb.Repair{Base: -1, Damage: how.Reason, Unique: how.Unique}
		return nil
	}
	k.Draft(proto.CloneOf(x.header))
	at := k.Header().Applied.Offset
	k.Header().Circle = k.member.EmptyRing(at)
	if k.Header().Bound > k.Ring().Limit(at) {
		return errors.New("it is too small for the contents of the old log")
	}
	copy(k.Changes().Entries, x.changes)
	buffer := k.Loop.Alloc(int(k.Unit))
	defer k.Loop.Free(buffer)
	for _, data := range x.batches {
		data = buffer[:copy(buffer, data)]
		logformat.BatchHeader(data).Stamp(k.Ring().Salt, 0)
		t := transfer.New(k.Fibers)
		for _, q := range k.Requests(block.Write, 0, at, data) {
			t.Submit(k.LogVolume.Submit, q)
		}
		if err := t.Drain(0); err != nil {
			return err
		}
		at += int64(len(data))
	}
	return nil
}
