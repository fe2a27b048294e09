package datapath

import (
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// Disk is open here: one of this machine, or of another node.
type Disk interface {
	block.Device
	Path() string
	// Gone for good: it can be opened anew.
	Gone() bool
	Counters() block.Counters
	// Revoke the disk: it is another host's, and nothing more reaches it.
	Revoke()
	Close(done func())
}

// Own is a disk of this machine. With a gate other nodes may use it, and this one does as they do.
type Own struct {
	Disk
	loop block.Loop
	last remote.Import
	gate *remote.Gate
	user *remote.User
	// Returned so many times as another device.
	Returned int
	// replaced by another device. The kernel would answer with I/O errors, which would count against the disk.
	replaced bool
	// unshared: the gate stays, but the disk is no longer kept open for other nodes.
	unshared bool
}

// NewOwn disk, on which an import stood last.
func NewOwn(loop block.Loop, disk Disk, last remote.Import) *Own {
	return &Own{Disk: disk, loop: loop, last: last}
}

// OwnOf is a disk as one of this machine; nil: it is none.
func OwnOf(disk Disk) *Own {
	if o, ok := disk.(interface{ own() *Own }); ok {
		return o.own()
	}
	return nil
}

func (o *Own) own() *Own { return o }

// Submit implements [block.Device].
func (o *Own) Submit(r *block.Request) {
	switch {
	case o.replaced:
		o.loop.Complete(r, block.ErrGone)
	case o.user != nil:
		o.user.Submit(r)
	case o.gate != nil:
		o.loop.Complete(r, block.ErrFenced) // it is for others, at present
	default:
		o.Disk.Submit(r)
	}
}

// Revoke the disk from this node. Others may go on.
func (o *Own) Revoke() {
	if o.gate == nil {
		o.Disk.Revoke()
		return
	}
	o.Leave()
}

// Gate before the disk; nil: it is this node's alone.
func (o *Own) Gate() *remote.Gate { return o.gate }

// Share the disk with other nodes.
func (o *Own) Share() {
	o.unshared = false
	if o.gate == nil {
		o.gate = remote.NewGate(o.loop, o.Disk, o.last)
	}
}

// Leave the disk to others.
func (o *Own) Leave() {
	if o.user != nil {
		o.user.Leave()
		o.user = nil
	}
}

// Enter the disk for an import: others are kept out from then on.
func (o *Own) Enter(by remote.Import) error {
	if o.user != nil && o.gate.Last() == by {
		return nil
	}
	o.Share()
	user, err := o.gate.Enter(by, "here")
	if err != nil {
		return refuse(Impossible, "%s: %w", o.Path(), err)
	}
	o.user = user
	return nil
}

// ImportOf a disk that is asked for.
func ImportOf(asked *iodpb.Disk) (by remote.Import, err error) {
	if asked.Epoch == 0 || len(asked.Importer) != len(by.Host) {
		return by, refuse(Invalid, "a disk that is shared is opened by an import")
	}
	return remote.Import{Epoch: asked.Epoch, Host: [16]byte(asked.Importer)}, nil
}

// Enter a disk for who asks: one of this machine that is shared keeps others out from then on.
func Enter(disk Disk, asked *iodpb.Disk) error {
	own := OwnOf(disk)
	if own == nil || asked.Epoch == 0 {
		return nil
	}
	by, err := ImportOf(asked)
	if err != nil {
		return err
	}
	return own.Enter(by)
}

// Shared disks of this machine stay open for other nodes.
func Shared(disk Disk) bool {
	own := OwnOf(disk)
	return own != nil && own.gate != nil && !own.unshared
}

// common disks, and volumes, are there for as long as the node has its lease.
func common(disk Disk) bool {
	if own := OwnOf(disk); own != nil {
		return own.user != nil
	}
	c, ok := disk.(interface{ Common() bool })
	return ok && c.Common()
}

// Common says whether the volume ends with the node's lease.
func (p *Path) Common(v *Volume) bool {
	for id, disk := range p.Disks {
		if common(disk) && p.restsOn(v, id) {
			return true
		}
	}
	return false
}

func (p *Path) device(id target.ID) block.Device {
	if disk := p.Disks[id]; disk != nil {
		return disk
	}
	return nil
}

// User returns a volume that uses a disk, or is to; nil: none.
func (p *Path) User(id target.ID) *Volume {
	for _, v := range p.All() {
		if Names(v.Table, id) || Names(v.next, id) {
			return v
		}
	}
	return nil
}

// Tidy up disks that were replaced and that no table uses any more.
func (p *Path) Tidy() {
	p.replaced = slices.DeleteFunc(p.replaced, func(disk Disk) bool {
		for _, v := range p.volumes {
			if v.Uses(disk) {
				return false
			}
		}
		p.holeMaps.Drop(disk)
		disk.Close(func() {})
		return true
	})
}

// Names says whether a table names a disk.
func Names(t *tablepb.Table, disk target.ID) bool { return uses(t.GetRoot(), disk) }

func uses(t *tablepb.Target, disk target.ID) bool {
	any := func(all []*tablepb.Target) bool {
		return slices.ContainsFunc(all, func(t *tablepb.Target) bool { return uses(t, disk) })
	}
	switch kind := t.GetKind().(type) {
	case *tablepb.Target_Extent:
		return string(kind.Extent.GetDisk()) == string(disk[:])
	case *tablepb.Target_Shift:
		return string(kind.Shift.GetFrom().GetDisk()) == string(disk[:]) ||
			string(kind.Shift.GetTo().GetDisk()) == string(disk[:])
	case *tablepb.Target_Concat:
		return any(kind.Concat.GetParts())
	case *tablepb.Target_Stripe:
		return any(kind.Stripe.GetColumns())
	case *tablepb.Target_Relayout:
		return uses(kind.Relayout.GetFrom(), disk) || uses(kind.Relayout.GetTo(), disk)
	case *tablepb.Target_Mirror:
		for _, p := range kind.Mirror.GetPlexes() {
			if any([]*tablepb.Target{p.GetData(), p.GetSums(), p.GetMap()}) {
				return true
			}
		}
	}
	return false
}

// Lend a volume to nodes, as a device: those that are named, and no others any more. leased says whether this node may
// act for others.
func (p *Path) Lend(v *Volume, as block.Device, q *iodpb.Lending, leased func() bool) error {
	if v.leaving || v.Table == nil {
		return refuse(Impossible, "volume %s is not served", v.Name())
	}
	l := v.Lent
	if l == nil {
		l = &remote.Lent{Gate: remote.NewGate(p.Loop, as, remote.Import{}), Leased: leased}
		v.Lent = l
	}
	if l.Epoch != q.Epoch {
		l.Gate.Keep(func(string) bool { return false }) // they come again, and know by then who serves them
	}
	l.Epoch, l.Nodes = q.Epoch, map[string]bool{}
	for _, n := range q.Readers {
		l.Nodes[n] = true
	}
	for _, n := range q.Writers {
		l.Nodes[n] = false
	}
	l.Gate.Keep(func(node string) bool { _, ok := l.Nodes[node]; return ok })
	for _, disk := range p.Disks { // this node's own way is open now
		if f, ok := disk.(*Followed); ok && f.seeks(v.ID) {
			f.Retry()
		}
	}
	return nil
}

// Recall a volume that was lent.
func (v *Volume) Recall() {
	if v.Lent != nil {
		v.Lent.Gate.Keep(func(string) bool { return false })
		v.Lent = nil
	}
}

// openWay implements [OpenWay]: this node's own ones are found here.
func (p *Path) openWay(asked *iodpb.Disk, again bool, done func(Way, error)) (giveUp func()) {
	if len(asked.Addresses) > 0 {
		return p.OpenWay(asked, again, done)
	}
	soon := &block.Timer{Fire: func() { done(p.ownWay([16]byte(asked.Way.Volume), asked.Way.Epoch)) }}
	p.Loop.Set(soon, p.Loop.Now())
	return func() { p.Loop.Stop(soon) }
}

func (p *Path) ownWay(volume [16]byte, epoch uint64) (Way, error) {
	l := p.Lent(volume)
	if l == nil {
		return nil, fmt.Errorf("volume %v is not served here yet", target.ID(volume))
	}
	u, readOnly, err := l.Let(p.Node(), epoch)
	return ownWay{u, readOnly}, err
}

// Lent is a volume that nodes may use; nil: it is served to none.
func (p *Path) Lent(volume [16]byte) *remote.Lent {
	if v := p.volumes[volume]; v != nil {
		return v.Lent
	}
	return nil
}

func (p *Path) noteDamagedHoleMap(device block.Device, covers block.Span, lost bool) {
	text := "one copy of a page of a disk's hole map is damaged; the next write or flush repairs it"
	if lost {
		text = "a page of a disk's hole map is lost, so all requests for its part of the disk fail; replace the disk"
	}
	p.Note(text, "disk", device.(Disk).Path(), "from", covers.From, "to", covers.To)
}
