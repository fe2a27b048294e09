package snapshot

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// Limits of the formats.
const (
	maxMoments       = 128 // of a source
	maxMomentRecords = 250 // with those that are undecided, or being replaced
	maxRows          = 500 // moments in a cache
	minLog           = 256 << 10
	minCache         = 512 << 10
	maxCache         = 1 << 40
)

// Body is what a volume's table makes of disks.
type Body interface {
	// SubmitBelow takes a request of the layer.
	SubmitBelow(r *block.Request)
	// Bypassed reports whether requests are under way that began before the volume had a layer.
	Bypassed() bool
}

// A Volume of a set. Its table gives it any of three roles, or none.
type Volume struct {
	// Above is needed for a table that asks for a rewrite.
	Above Above
	// EachDamaged tells the blocks that the body is known to have lost. It may be nil.
	EachDamaged func(func(offset int64))

	set    *Set
	id     ID
	body   Body
	table  *tablepb.Table
	source *source
	view   *view
	cache  *cache
	// writer is the source that has last used this volume as its log, or nil.
	writer *source
	scrub  *scrub
	closed error
}

// Add a volume that has no table yet.
func (s *Set) Add(id ID, body Body) *Volume {
	s.volumes[id] = &Volume{set: s, id: id, body: body}
	return s.volumes[id]
}

func (v *Volume) length() int64 { return v.table.GetRoot().GetLength() }

// Needs lists the volumes that one with this table uses.
func Needs(t *tablepb.Table) [][]byte {
	s := t.GetSnapshots()
	all := [][]byte{t.GetRoot().GetView().GetVolume(), s.GetLog(), s.GetCache(), s.GetFill().GetFrom().GetVolume()}
	all = append(all, s.GetRewrite().GetFrom().GetVolume())
	return slices.DeleteFunc(all, func(id []byte) bool { return len(id) == 0 || bytes.Equal(id, t.Volume) })
}

// Check whether a table may follow the one in force.
func (v *Volume) Check(t *tablepb.Table) error {
	if err := checkTable(t); err != nil {
		return err
	}
	length := t.GetRoot().GetLength()
	c := v.cache
	shrinksTooEarly := c != nil && length < v.length() && (!c.fits || length < c.goal) // S13
	if c != nil && t.Cache == nil || shrinksTooEarly {
		return errors.New("a cache must remain a cache, and can't shrink before it has moved its blocks")
	}
	if t.Snapshots.GetRewrite() != nil && (v.Above == nil || t.Snapshots.Rewrite.From == nil) {
		return errors.New("a rewrite needs a volume to read from and a layer to write through")
	}
	if v.source == nil {
		return nil
	}
	s := v.source
	was := v.table.Snapshots
	next := t.Snapshots
	if !bytes.Equal(was.Log, next.GetLog()) && !s.idle() {
		return errors.New("its log is still in use: try again")
	}
	if !proto.Equal(v.table.Root.GetView(), t.GetRoot().GetView()) && !s.idle() {
		return errors.New("it has snapshots of its own: delete them first")
	}
	if length < v.length() && !s.idle() {
		return errors.New("it can't shrink while it has snapshots: delete them first")
	}
	for _, m := range next.GetMoments() {
		if m.Saved && named(was, m.Id) != nil && !bytes.Equal(was.Cache, next.Cache) {
			return errors.New("its snapshots are in another cache: delete them first")
		}
	}
	return nil
}

func checkTable(t *tablepb.Table) error {
	s := t.Snapshots
	view := t.GetRoot().GetView()
	length := t.GetRoot().GetLength()
	another := func(id []byte) bool { return len(id) == len(ID{}) && !bytes.Equal(id, t.Volume) }
	switch {
	case t.Cache != nil && (s != nil || view != nil):
		return errors.New("a cache can't have snapshots or be a snapshot")
	case t.Cache != nil && (length < minCache || length > maxCache):
		return fmt.Errorf("the cache size must be between %d KiB and %d TiB", minCache>>10, maxCache>>40)
	case t.Cache.GetGoal() != 0 && t.Cache.Goal < minCache:
		return fmt.Errorf("a cache can't shrink below %d KiB", minCache>>10)
	case (s != nil || view != nil) && length%page != 0:
		return errors.New("snapshots need a length that is a multiple of 4 KiB: grow the volume")
	case view != nil && (!another(view.Volume) || view.Moment == 0):
		return errors.New("a view must name another volume and a moment")
	case s != nil && !another(s.Log):
		return errors.New("snapshots need another volume as their log")
	case len(s.GetMoments()) > maxMoments:
		return errTooMany
	case s.GetFill() != nil && s.Fill.Id == 0:
		return errors.New("a fill needs an identity")
	}
	for _, m := range s.GetMoments() {
		if m.Id == 0 || named(s, m.Id) != m || m.Saved && !another(s.Cache) {
			return errors.New("each moment needs a unique ID, and a saved moment needs a cache")
		}
	}
	return nil
}

var errTooMany = fmt.Errorf("a volume can have at most %d snapshots: delete one", maxMoments)

func named(s *tablepb.Snapshots, id uint64) *tablepb.Moment {
	for _, m := range s.GetMoments() {
		if m.Id == id {
			return m
		}
	}
	return nil
}

// Apply a table that was checked and is decided. It reports whether users' requests are to go to Submit.
func (v *Volume) Apply(t *tablepb.Table) (layered bool) {
	if v.source != nil && !bytes.Equal(v.source.wanted.Log, t.Snapshots.GetLog()) {
		defer v.source.close(errRetired) // last, since its requests begin again under the new table
		v.source = nil
	}
	v.table = t
	if point := t.Root.GetView(); point == nil {
		v.view = nil
	} else if v.view == nil || !proto.Equal(v.view.Point, point) {
		v.view = &view{Point: point, volume: v}
	}
	if t.Cache != nil && v.cache == nil {
		v.cache = newCache(v)
	}
	if t.Snapshots != nil {
		if v.source == nil {
			v.source = newSource(v)
		}
		v.source.apply(t.Snapshots)
	}
	if v.cache != nil {
		v.cache.needsReconcile = true
		v.cache.retable(t.Cache.Goal)
	}
	if len(v.set.sources) > 0 || v.cache != nil {
		v.set.Wake()
	}
	return v.source != nil || v.view != nil
}

// Submit a request of a user.
func (v *Volume) Submit(r *block.Request) {
	if v.view == nil {
		v.submit(r)
		return
	}
	c := &checked{Request: *r, user: r, view: v.view}
	c.Owner = c
	v.submit(&c.Request)
}

// submit a request to the volume as it is now.
func (v *Volume) submit(r *block.Request) {
	if v.source != nil {
		v.source.submit(r)
	} else {
		v.home(r)
	}
}

// home is the volume below its log.
func (v *Volume) home(r *block.Request) {
	switch {
	case v.closed != nil:
		v.set.Loop.Complete(r, v.closed)
	case v.view != nil:
		v.view.submit(r)
	default:
		v.body.SubmitBelow(r)
	}
}

// Stop holds new requests, finishes the others and flushes the log, which keeps what is not home yet.
func (v *Volume) Stop(done func(error)) {
	s, w := v.source, v.view
	if s == nil && w == nil {
		done(nil)
		return
	}
	v.set.Spawn(func() {
		var err error
		if s != nil {
			s.holds++
			s.Until(func() bool { return s.active == 0 })
			flushed := s.recordFlushResult(s.log.flush()) == nil
			if flushed && s.loaded && !s.log.empty() {
				s.edits++
				_ = s.writeHeader() // it only lets the next start tell damage from the log's end
			}
			err = s.flushErr
			s.stopped = true
		}
		v.set.Until(func() bool { return w == nil || w.active == 0 })
		done(err)
	})
}

// Close a volume for good: what waits in it fails.
func (v *Volume) Close(err error) {
	if v.closed != nil {
		return
	}
	v.closed = err
	delete(v.set.volumes, v.id)
	if v.source != nil {
		v.source.close(err)
	}
	if v.cache != nil {
		v.set.nodes.dropAll(v.cache)
	}
	if v.view != nil || v.cache != nil {
		v.set.Wake()
	}
}
