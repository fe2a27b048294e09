package datapath

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/crypt"
	"github.com/holdfast-ha/holdfast/internal/volume/fair"
	"github.com/holdfast-ha/holdfast/internal/volume/holemap"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/replica"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/snapshot"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// Config of a path.
type Config struct {
	Loop block.Loop
	// Target configures a volume; its loop and its disks are the path's.
	Target func(target.ID) target.Config
	// OpenDisk opens devices, OpenWay the ways to volumes that other nodes serve.
	OpenDisk OpenDisk
	OpenWay  OpenWay
	// Node is the name of this one.
	Node func() string
	// Returned is told of the gate before a shared disk that is back as another device: connections through it are to
	// end; nil: nobody.
	Returned func(*remote.Gate)
	// Begun and Ended are told of each volume that is made and forgotten; nil: nobody.
	Begun, Ended func(*Volume)
	// Memory that the loop has for requests, in bytes. 0: as on a large machine.
	Memory int
	// Reserve tells the loop of memory that will be needed beyond that, or no longer; nil: nobody.
	Reserve func(bytes int)
	// Random and Date serve replicas. nil: numbers from a fixed seed, and 1970 as the loop's start.
	Random func() uint64
	Date   func() time.Time
	// Expired is that of [replica.Config].
	Expired func(ticket string) bool
	// ReplicaChanged gets each new table of a replica, and nil when that has ended here; nil: nobody.
	ReplicaChanged func(log replica.ID, t *replicapb.Table)
	// Note is for the log: what people should look at.
	Note func(text string, args ...any)
}

// Path is the disks that a node has open, and the volumes that it serves.
type Path struct {
	Config
	Disks map[target.ID]Disk
	// replaced disks are closed when no volume uses them any more.
	replaced []Disk
	shared   []target.ID
	turns    map[target.ID]*turn // of disks that are being opened or closed
	volumes  map[target.ID]*Volume
	watch    block.Timer         // see reportGone
	noSpace  map[target.ID]int64 // see ReportFull
	queues   *fair.Disks
	holeMaps *holemap.Set
	layers   *snapshot.Set
	Replicas *replica.Host
	unlocked int // volumes
}

// New path of a node, with nothing on it.
func New(c Config) *Path {
	p := &Path{Config: c, Disks: map[target.ID]Disk{}, turns: map[target.ID]*turn{}, volumes: map[target.ID]*Volume{}}
	p.queues, p.holeMaps = fair.NewDisks(c.Loop), holemap.NewSet(c.Loop)
	p.holeMaps.Damaged = p.noteDamagedHoleMap
	p.layers = snapshot.NewSet(snapshot.Config{Loop: c.Loop, Memory: c.Memory, Changed: p.snapshotsChanged})
	p.Replicas, p.watch.Fire = p.newReplicas(), p.reportGone
	return p
}

// Volume that is served, or will be.
type Volume struct {
	*target.Volume
	ID target.ID
	// Table in force; nil: none yet.
	Table *tablepb.Table
	// Lent to nodes of the cluster; nil: it is not.
	Lent *remote.Lent

	next       *tablepb.Table // being prepared, or prepared
	batch      *batch
	leaving    bool   // it is being removed
	damages    int64  // that the layer knows of
	moments    uint32 // that it had when it heard of them
	layer      *snapshot.Volume
	replicated *replica.Volume // above layer
	plain      *crypt.Device   // above all; nil: it is not encrypted, or is locked
	quiet      bool            // its layer has stopped
}

// Name of the volume, for people.
func (v *Volume) Name() string {
	if v.Table != nil {
		return v.Table.Name
	}
	return v.next.GetName()
}

// Served says whether the volume has a table and will keep one; else why not.
func (v *Volume) Served() error {
	switch {
	case v.leaving:
		return refuse(Impossible, "volume %s is being removed", v.Name())
	case v.Table == nil:
		return refuse(Impossible, "the volume has no table yet")
	}
	return nil
}

// IDOf what is named by so many bytes.
func IDOf(b []byte) (id target.ID, err error) {
	if len(b) != len(id) {
		return id, refuse(Invalid, "an identity has %d bytes, this one %d", len(id), len(b))
	}
	return target.ID(b), nil
}

func compare(a, b target.ID) int { return bytes.Compare(a[:], b[:]) }

// All volumes, in the order of their identities.
func (p *Path) All() []*Volume {
	return slices.SortedFunc(maps.Values(p.volumes), func(a, b *Volume) int { return compare(a.ID, b.ID) })
}

// Find a volume.
func (p *Path) Find(b []byte) (*Volume, error) {
	id, err := IDOf(b)
	if err != nil {
		return nil, err
	}
	v := p.volumes[id]
	if v == nil {
		return nil, refuse(Missing, "there is no volume %v here", id)
	}
	return v, nil
}

func (p *Path) begin(id target.ID) *Volume {
	v := &Volume{ID: id}
	c := p.Target(id)
	c.Loop, c.Disk = p.Loop, p.device
	c.Queues, c.HoleMaps = p.queues, p.holeMaps
	c.Review = v.review
	v.Volume = target.New(c)
	v.layer = p.layers.Add(id, v.Volume)
	v.layer.Above = above{p, v}
	v.layer.EachDamaged = v.EachDamaged
	v.replicated = p.Replicas.Add(id, unreplicated{v})
	p.volumes[id] = v
	if p.Begun != nil {
		p.Begun(v)
	}
	return v
}

func (p *Path) end(v *Volume) {
	delete(p.volumes, v.ID)
	p.lock(v)
	v.closeLayers()
	if p.Ended != nil {
		p.Ended(v)
	}
}

// stopPatience with the disks of a volume at its end.
const stopPatience = 5 * time.Second

// Part with volumes, or not after all. Meanwhile they get no other tables and exports. Those that never had a table are
// forgotten; it returns the others.
func (p *Path) Part(all []*Volume, leaving bool) []*Volume {
	for _, v := range all {
		v.leaving = leaving
		if leaving && v.batch != nil { // nobody will end this hold
			v.batch.abort(v)
		}
	}
	return slices.DeleteFunc(all, func(v *Volume) bool { return p.volumes[v.ID] != v })
}

// Halt a volume: it is flushed, and held.
func (p *Path) Halt(v *Volume, done func(error)) {
	if v.batch != nil {
		v.batch.abort(v)
	}
	v.SetAwaited(true)
	limit := &block.Timer{}
	told := false
	tell := func(err error) {
		if !told {
			told = true
			p.Loop.Stop(limit)
			done(err)
		}
	}
	limit.Fire = func() { tell(errors.New("its disks do not answer")) }
	p.Loop.Set(limit, p.Loop.Now()+stopPatience)
	p.stopInOrder(v, tell)
}

// Forget a volume: what still waits in it fails.
func (p *Path) Forget(v *Volume) {
	if p.volumes[v.ID] != v {
		return // somebody else was faster
	}
	v.Refuse(block.ErrGone)
	v.Volume.Forget()
	p.end(v)
	p.Tidy()
}

// stop volumes for good; done gets what was lost.
func (p *Path) stop(all []*Volume, done func(error)) {
	faults, left := make([]error, len(all)), len(all)
	if left == 0 {
		done(nil)
	}
	for i, v := range all {
		p.Halt(v, func(err error) {
			if err != nil {
				faults[i] = refuse(Lost, "volume %s has stopped, and its last writes may be lost: %w", v.Name(), err)
			}
			p.Forget(v)
			if left--; left == 0 {
				done(errors.Join(faults...))
			}
		})
	}
}

// Withdraw ends all ways by which a volume is presented; done is called within the loop.
type Withdraw func(v *Volume, done func(error))

// Remove volumes. used says who has one; nil: nobody. It fails at once where it can't begin, and by done if something
// stays.
func (p *Path) Remove(ids [][]byte, used func(*Volume) error, withdraw Withdraw, done func(error)) error {
	var gone []*Volume
	for _, b := range ids {
		v, err := p.Find(b)
		var refused *Refusal
		switch {
		case errors.As(err, &refused) && refused.Kind == Missing:
			continue // it was removed before, or never came back
		case err != nil:
			return err
		case v.leaving:
			return refuse(Busy, "volume %s is being removed", v.Name())
		}
		if err := used(v); err != nil {
			return err
		}
		if !slices.Contains(gone, v) {
			gone = append(gone, v)
		}
	}
	gone = p.Part(gone, true)
	var next func(i int)
	next = func(i int) {
		if i == len(gone) {
			p.stop(gone, done)
			return
		}
		withdraw(gone[i], func(err error) {
			if err != nil {
				p.Part(gone, false)
				done(err)
				return
			}
			next(i + 1)
		})
	}
	next(0)
	return nil
}

// Silence volumes that are about to be removed: their requests fail, and they write nothing more.
func (p *Path) Silence(ids [][]byte) {
	for _, id := range ids {
		if v, err := p.Find(id); err == nil {
			v.Refuse(block.ErrGone)
		}
	}
}

// Revoke disks: another host writes there. They are cut off before anything else, and nothing can delay that; then all
// that uses them ends.
func (p *Path) Revoke(ids []target.ID, withdraw Withdraw, done func()) {
	for _, id := range ids {
		if t := p.turns[id]; t != nil {
			t.revoked = true
		}
		disk := p.Disks[id]
		if disk == nil {
			continue
		}
		if disk.Revoke(); !Shared(disk) { // else other nodes use it
			delete(p.Disks, id) // the next import opens it anew
			p.replaced = append(p.replaced, disk)
		}
	}
	var gone []*Volume
	for _, v := range p.All() {
		if !slices.ContainsFunc(ids, func(id target.ID) bool { return p.restsOn(v, id) }) {
			continue
		}
		for _, disk := range p.replaced {
			if v.Uses(disk) {
				disk.Revoke()
			}
		}
		if v.Lent != nil { // they go on elsewhere
			v.Lent.Gate.Keep(func(string) bool { return false })
		}
		v.Refuse(block.ErrGone)
		v.closeLayers()
		v.quiet = true
		gone = append(gone, v)
	}
	gone = p.Part(gone, true)
	left := 1
	end := func() {
		if left--; left == 0 {
			p.Tidy()
			done()
		}
	}
	for _, v := range gone {
		left++
		withdraw(v, func(err error) {
			if err != nil {
				p.Note("a volume whose disks are another host's is still presented; all its requests fail", "volume",
					v.Name(), "error", err)
			}
			p.Halt(v, func(error) { // it can't be flushed, and must not be
				p.Forget(v)
				end()
			})
		})
	}
	end()
}

// Lapse: the lease of this node is over, and all that it allowed ends: volumes on disks that a cluster shares, and
// volumes of other nodes. Nobody else is needed for that. false: there is nothing of the kind.
func (p *Path) Lapse(withdraw Withdraw, done func()) bool {
	var ids []target.ID
	for id, disk := range p.Disks {
		if common(disk) {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return false
	}
	slices.SortFunc(ids, compare)
	p.Revoke(ids, withdraw, done)
	return true
}
