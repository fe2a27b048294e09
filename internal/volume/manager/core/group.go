// Package core declares what the core of the volume manager offers to packages snapshotting, replication and freezing.
// Package manager implements it, and has the invariants V1 to V25. Methods with a context may make the fiber wait.
package core

import (
	"context"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/zeroing"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A Group is a disk group that is imported here.
type Group struct {
	Records
	Observed
	Node *Node
	// Life ends when the group is given back or given up.
	Life   context.Context
	Space  Space
	Zeroes *zeroing.Space
	Disks  Disks
	Tables Tables
	Users  Users
	Keys   Keys
}

// Records are what the group has decided. Each edit runs under the group's lock for changes (V2), so it must not begin
// another one.
type Records interface {
	// Config returns the records in force. Nobody may change them.
	Config() *recordpb.Group
	// Shared reports whether any node of the cluster may import the group.
	Shared() bool
	// Draft tries an edit on a copy. It returns nil if the edit changes nothing or is refused.
	Draft(f records.Edit) (*records.Draft, error)
	// Edit decides a change: V1. Volumes that it ends must not be in use, unless force. f may run more than once.
	Edit(ctx context.Context, why records.Cause, force bool, f records.Edit) error
	// EditOnce returns a [*zeroing.Pending] where Edit would wait for new space to be zeroed.
	EditOnce(ctx context.Context, why records.Cause, force bool, f records.Edit) error
	// Upkeep is an edit by the manager's own decision. One that changes nothing does not disturb iod.
	Upkeep(ctx context.Context, action string, f records.Edit) error
	// AwaitChange that is under way.
	AwaitChange()
}

// Space is where volumes may be put. It is zeroed before they get it: V20.
type Space interface {
	// Allocatable returns a copy of the records in which missing disks count as removed, except those of v.
	Allocatable(c *recordpb.Group, v *recordpb.Volume) *recordpb.Group
	// AvoidFull takes the disks that are full out of such a copy.
	AvoidFull(free *recordpb.Group) *recordpb.Group
	// Blank the space that a volume gets, as the last step of an edit. old is nil for a new volume.
	Blank(ctx context.Context, next *recordpb.Group, old, v *recordpb.Volume) error
	// BlankAhead of an edit. It returns [calls.AwaitsZeroing] while that goes on in the background.
	BlankAhead(ctx context.Context, volumes []*recordpb.Volume) error
	// ShowsLeftovers reports whether v would have space that is neither zeroed nor has the data of old.
	ShowsLeftovers(old, v *recordpb.Volume) bool
	// ReclaimDeleted discards the space of a volume, if it is deleted for good.
	ReclaimDeleted(ctx context.Context, v *recordpb.Volume)
	// ReclaimFreed discards what an earlier record of a volume names, and the group no longer uses.
	ReclaimFreed(ctx context.Context, v *recordpb.Volume)
}

// Disks says which disks of the group can't be used now.
type Disks interface {
	// Missing reports whether the last scan has not found a disk.
	Missing(id []byte) bool
	// WhyMissing says that to people.
	WhyMissing(name string) string
	// MissingSoleDisk names a missing disk without which the volume has no complete copy, or returns "".
	MissingSoleDisk(c *recordpb.Group, v *recordpb.Volume) string
	// UnopenedDiskOf names a disk of a plex that iod does not have open, or returns "".
	UnopenedDiskOf(c *recordpb.Group, p *recordpb.Plex) string
	// LostToCut reports whether disks have shrunk below all complete copies of some part of a volume.
	LostToCut(c *recordpb.Group, v *recordpb.Volume) bool
	// TestWrites finds out whether some disks take writes, and IsUnwritable has the outcome.
	TestWrites(ctx context.Context, disks []*recordpb.Disk)
	IsUnwritable(d *recordpb.Disk) bool
}

// Tables are what iod serves of the records.
type Tables interface {
	// Unservable says why iod can't serve a volume that it should serve, or returns nil.
	Unservable(volume []byte) error
	MarkUnservable(volume []byte, why error)
	// StaleTables is not nil while iod may serve a former table. Free space may still be in use then.
	StaleTables() error
	// AlignedWith is the last incarnation of iod that has got all that it could take.
	AlignedWith() uint64
	// AlignSoon has the core compare iod with the records.
	AlignSoon()
	// StartVolume is a step of an edit. force makes a complete copy where there is none.
	StartVolume(next *recordpb.Group, v *recordpb.Volume, force bool) error
	// Abandon volumes whose disks have failed: iod ends them, although it can't flush them.
	Abandon(ctx context.Context, volumes []*recordpb.Volume) error
}

// Users are the programs, nodes and cluster file systems that have volumes of the group.
type Users interface {
	// OpenUses describes who has some volumes open.
	OpenUses(ctx context.Context, volumes []*recordpb.Volume) []string
	// OtherUsers are the other nodes that have a block device of a volume.
	OtherUsers(v *recordpb.Volume) []string
	// Evict ends all ways to a volume, as a step of an edit: V15.
	Evict(ctx context.Context, id []byte, force bool) error
	// Withdraw the way to a volume at one address.
	Withdraw(ctx context.Context, v *recordpb.Volume, address string, force bool) error
	IsClusterFS(v *recordpb.Volume) bool
	// CheckNoClusterFS refuses to take their names from volumes that have a cluster file system.
	CheckNoClusterFS(ctx context.Context, volumes ...*recordpb.Volume) error
}

// Keys are those of encrypted volumes. Both methods may run key commands, so no edit may call them.
type Keys interface {
	// OpenKey returns the key of a volume.
	OpenKey(ctx context.Context, v *recordpb.Volume) (*keywrap.Key, error)
	// WrapKey for some ways, which the group's nodes have tried then. Without a key it is a dry run.
	WrapKey(ctx context.Context, key *keywrap.Key, ways []string) ([]*recordpb.Wrapping, error)
}

// Observed is what [Groups] waits for before it shows a group.
type Observed interface {
	// AwaitsTables reports whether an iod that has just started has yet to get the group's tables.
	AwaitsTables() bool
	// AwaitsDevice reports whether a volume that is starting has yet to get its block device.
	AwaitsDevice(state *iodpb.StateResponse) bool
	// ChangesEnded counts the changes that have ended, for MissesChange.
	ChangesEnded() uint64
	// MissesChange reports whether a state lacks a volume or its new content, and a change may be the reason.
	// endedBefore is what ChangesEnded was before iod was asked.
	MissesChange(state *iodpb.StateResponse, endedBefore uint64) bool
}
