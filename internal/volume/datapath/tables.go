package datapath

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replica"
	"github.com/holdfast-ha/holdfast/internal/volume/snapshot"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

const (
	// holdLimit of tables that nobody decides about, unless their asker names one.
	holdLimit = 2 * time.Second
	// renewLimit is how long volumes are held at most for a disk that is back.
	renewLimit = 2 * time.Second
	// renewAgain is the pause before it is tried again.
	renewAgain = time.Second
	// atOnce volumes of a batch get ready: each reads its maps and journals, and a data path has little memory.
	atOnce = 16
)

// batch is the volumes of one Prepare: P2. It ends with Resume for each of them, or after the limit for all.
type batch struct {
	p          *Path
	volumes    []*Volume
	waiting    []*Volume // those whose turn to get ready has not come
	left       int       // not ready yet
	limit      block.Timer
	done       func(error) // nil: told
	asker      int         // process
	taking     *snapshot.Taking
	quiescence *replica.Quiescence
}

// Prepare new tables. It fails at once if they can't be meant; done is told when all are ready, or why one is not. A
// process that asks is to decide: see [Path.Died].
func (p *Path) Prepare(q *iodpb.PrepareRequest, asker int, done func(error)) error {
	limit := holdLimit
	if q.HoldLimit > 0 {
		limit = time.Duration(q.HoldLimit) * time.Millisecond
	}
	var ids []target.ID
	for _, t := range q.Tables {
		id, err := IDOf(t.GetVolume())
		if err != nil {
			return err
		}
		if slices.Contains(ids, id) {
			return refuse(Invalid, "there are two tables for volume %s", t.Name)
		}
		if v := p.volumes[id]; v != nil && v.leaving {
			return refuse(Impossible, "volume %s is being removed", v.Name())
		}
		ids = append(ids, id)
	}
	if len(ids) == 0 {
		done(nil)
		return nil
	}
	b := &batch{p: p, left: len(ids), done: done, asker: asker}
	b.limit.Fire = func() {
		if b.left > 0 {
			b.end(fmt.Errorf("disks have not answered within %v", limit))
			return
		}
		p.Note("volumes keep their old tables: the new ones were not committed in time", "volumes", b.names(), "limit",
			limit)
		b.end(nil)
	}
	p.Loop.Set(&b.limit, p.Loop.Now()+limit)
	for i, id := range ids {
		v := p.volumes[id]
		if v != nil && v.batch != nil { // whoever prepared that has not heard of it, or has changed its mind
			v.batch.abort(v)
			v = p.volumes[id]
		}
		if v == nil {
			v = p.begin(id)
		}
		v.batch, v.next = b, q.Tables[i]
		v.SetAwaited(true)
		v.ExpectMaps(q.MappedMirrors)
		b.volumes = append(b.volumes, v)
	}
	b.waiting = slices.Clone(b.volumes)
	b.takeMoments(q, func() {
		for range atOnce {
			b.ready()
		}
	})
	return nil
}

// ready the next volume, and after it another one.
func (b *batch) ready() {
	if b.done == nil || len(b.waiting) == 0 { // one was refused, or all have begun
		return
	}
	v := b.waiting[0]
	if b.waiting = b.waiting[1:]; v.batch != b {
		return // somebody else has it, and this batch fails
	}
	v.Prepare(v.next, func(err error) {
		if v.batch != b {
			return
		}
		if err != nil {
			b.end(err)
		} else if b.left--; b.left == 0 {
			b.tell(nil)
		} else {
			b.ready()
		}
	})
}

func (b *batch) tell(err error) {
	if b.done != nil {
		done := b.done
		b.done = nil
		done(err)
	}
}

// end all with their old tables.
func (b *batch) end(err error) {
	b.tell(err)
	for len(b.volumes) > 0 {
		b.abort(b.volumes[0])
	}
}

// abort what was prepared for a volume. One that has no table yet is forgotten.
func (b *batch) abort(v *Volume) {
	b.release(v)
	v.Resume(true)
	if v.Table == nil {
		b.p.end(v)
	}
}

// release a volume from the batch.
func (b *batch) release(v *Volume) {
	v.batch, v.next = nil, nil
	v.SetAwaited(false)
	b.volumes = slices.DeleteFunc(b.volumes, func(x *Volume) bool { return x == v })
	if len(b.volumes) == 0 {
		b.p.Loop.Stop(&b.limit)
		if b.taking != nil {
			b.taking.Release()
		}
		if b.quiescence != nil {
			b.quiescence.Release()
		}
		b.tell(errors.New("the tables were given up"))
	}
}

func (b *batch) names() (names []string) {
	for _, v := range b.volumes {
		names = append(names, v.Name())
	}
	return names
}

// Resumed is a volume that has a new table, and the size that it had before.
type Resumed struct {
	*Volume
	Was int64
}

// Resume volumes with their new tables, or with the old ones.
func (p *Path) Resume(q *iodpb.ResumeRequest) (resumed []Resumed, err error) {
	var all []*Volume
	for _, b := range q.Volumes {
		v, err := p.Find(b)
		var refused *Refusal
		switch {
		case q.Abort && (errors.As(err, &refused) && refused.Kind == Missing || err == nil && v.batch == nil):
			continue // it was given up before
		case err != nil:
			return nil, err
		case v.batch == nil || v.batch.left > 0 && !q.Abort:
			return nil, refuse(Impossible, "volume %s has no new table: prepare it again", v.Name())
		}
		all = append(all, v)
	}
	for _, v := range all {
		if q.Abort {
			v.batch.abort(v)
			continue
		}
		resumed = append(resumed, Resumed{v, v.Info().Size})
		v.SetHelpers(p.helpersIn(v.next))
		v.resume()
	}
	p.Tidy()
	return resumed, nil
}

// helpersIn returns the logs and the cache that a table names.
func (p *Path) helpersIn(t *tablepb.Table) (helpers []*target.Volume) {
	for _, id := range [][]byte{t.GetSnapshots().GetLog(), t.GetSnapshots().GetCache(), t.GetBinding().GetLog()} {
		if len(id) == 0 {
			continue
		}
		if helper, err := p.Find(id); err == nil {
			helpers = append(helpers, helper.Volume)
		}
	}
	return helpers
}

// resume with the prepared table.
func (v *Volume) resume() {
	v.Table = v.next
	switch tracked, bound := v.layer.Apply(v.Table), v.replicated.Apply(v.Table); {
	case bound:
		v.SetLayer(v.replicated)
	case tracked:
		v.SetLayer(v.layer)
	default:
		v.SetLayer(nil)
	}
	v.batch.release(v)
	v.Volume.Resume(false)
}

// Died says that a process has: what it was to decide about is over, as nobody would before the limit. What it had
// decided its successor asks for again. It returns the names of volumes that go on with their old tables.
func (p *Path) Died(asker int) (names []string) {
	for _, v := range p.All() {
		if v.batch != nil && v.batch.asker == asker {
			names = append(names, v.batch.names()...)
			v.batch.end(fmt.Errorf("process %d has ended", asker))
		}
	}
	return names
}

// renew the tables of those volumes that use a disk which is back as another device: what has no other copy goes on
// with that one. A volume that vold is just changing is looked at again, as that change may be given up. After a
// failure each volume tries alone, so that one which lacks other disks does not hold up the rest.
func (p *Path) renew(old Disk, volumes []*Volume) {
	q := &iodpb.PrepareRequest{HoldLimit: uint32(renewLimit.Milliseconds())}
	var all []*Volume
	for _, v := range volumes {
		switch {
		case p.volumes[v.ID] != v || v.leaving || v.Table == nil || !v.Uses(old):
		case v.batch != nil:
			p.renewLater(old, v)
		default:
			q.Tables = append(q.Tables, v.Table)
			all = append(all, v)
		}
	}
	ready := func(err error) {
		if err != nil {
			p.Note("volumes can't use a returned disk yet", "path", old.Path(), "error", err)
			for _, v := range all {
				p.renewLater(old, v)
			}
			return
		}
		for _, v := range all {
			if v.batch != nil && v.batch.left == 0 && v.next == v.Table {
				v.resume()
			}
		}
		p.Tidy()
	}
	if err := p.Prepare(q, 0, ready); err != nil {
		ready(err)
	}
}

func (p *Path) renewLater(old Disk, v *Volume) {
	again := &block.Timer{Fire: func() { p.renew(old, []*Volume{v}) }}
	p.Loop.Set(again, p.Loop.Now()+renewAgain)
}
