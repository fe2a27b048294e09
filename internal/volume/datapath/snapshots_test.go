package datapath

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// twoSources serves volumes 0 and 1 with the logs 2 and 3 and the cache 4. The request adds their snapshots, 5 and 6.
func twoSources(t *testing.T) (*bench, *iodpb.PrepareRequest) {
	b, q := newBench(t, 5), &iodpb.PrepareRequest{}
	t.Cleanup(b.Kill)
	for i := range 5 {
		q.Tables = append(q.Tables, table(i, i, 1, 1<<20))
	}
	q.Tables[4].Cache = &tablepb.Cache{}
	for i := range 2 {
		q.Tables[i].Snapshots = &tablepb.Snapshots{Log: q.Tables[2+i].Volume, Cache: q.Tables[4].Volume}
	}
	b.load(proto.CloneOf(q).Tables...)
	for i := range 2 {
		id, view := uint64(1+i), table(5+i, 0, 1, 1<<20)
		view.Root.Kind = &tablepb.Target_View{View: &tablepb.Point{Volume: q.Tables[i].Volume, Moment: id}}
		q.Tables[i].Snapshots.Moments = []*tablepb.Moment{{Id: id, Saved: true}}
		q.Tables[4].Cache.Kept = append(q.Tables[4].Cache.Kept, &tablepb.Kept{Moment: id})
		q.Tables, q.Moments = append(q.Tables, view), append(q.Moments, id)
	}
	return b, q
}

func volumesOf(q *iodpb.PrepareRequest) (ids [][]byte) {
	for _, t := range q.Tables {
		ids = append(ids, t.Volume)
	}
	return ids
}

// await what begin has begun.
func (b *bench) await(begin func(done func(error)) error) (err error) {
	b.t.Helper()
	over := false
	if err := begin(func(e error) { err, over = e, true }); err != nil {
		return err
	}
	if !b.loop.RunUntil(func() bool { return over }, time.Minute) {
		b.t.Fatal("no answer")
	}
	return err
}

func (b *bench) decide(q *iodpb.PrepareRequest) error {
	err := b.await(func(done func(error)) error { return b.Prepare(q, 0, done) })
	if err == nil {
		_, err = b.Resume(&iodpb.ResumeRequest{Volumes: volumesOf(q)})
	}
	return err
}

// counter writes 1 to volume 1, then 2 to volume 0, 3 to volume 1, and so on.
type counter struct {
	b           *bench
	count, last uint32
}

func (c *counter) Completed(r *block.Request) {
	if r.Err != nil {
		c.b.t.Errorf("write %d: %v", c.count, r.Err)
	}
	if c.count < c.last {
		c.count++
		*r = block.Request{Op: block.Write, Length: 4096, Data: make([]byte, 4096), Owner: c}
		r.Data[0] = byte(c.count)
		c.b.volumes[volumeID(int(c.count%2))].Submit(r)
	}
}

func (b *bench) count(last uint32) { (&counter{b: b, last: last}).Completed(&block.Request{}) }

func (b *bench) counted(volume int) int { return int(b.ask(volume, block.Read).Data[0]) }

// R 5.13.
func TestSnapshotsHaveOneInstant(t *testing.T) {
	b, q := twoSources(t)
	b.disks[3].Latency = time.Millisecond
	b.loop.RunFor(time.Second)
	b.count(250)
	b.loop.RunFor(2 * time.Millisecond)
	if err := b.decide(q); err != nil {
		t.Fatal(err)
	}
	b.loop.RunFor(time.Minute)
	if even, odd := b.counted(5), b.counted(6); even == 0 || even > 100 || (even-odd)*(even-odd) != 1 {
		t.Errorf("the snapshots have writes %d and %d", even, odd)
	}
	if c := b.volumes[volumeID(0)].State().Counters; c.Writes != 125 || c.Reads != 0 || c.InFlight != 0 {
		t.Errorf("the counters have more than the user's requests: %+v", c)
	}
}

// R 5.13.
func TestNoSnapshotIfOneSourceHangs(t *testing.T) {
	b, q := twoSources(t)
	b.loop.RunFor(time.Second)
	b.disks[3].Hung = true
	if b.decide(q) == nil || len(b.volumes) != 5 {
		t.Fatal("there are snapshots")
	}
	b.count(10)
	if b.loop.RunFor(time.Second); b.counted(0) != 10 {
		t.Error("the sources are still held")
	}
}

func TestHungCacheHoldsNoSource(t *testing.T) {
	b, q := twoSources(t)
	b.loop.RunFor(time.Second)
	b.disks[4].Hung = true
	if err := b.Prepare(q, 0, func(error) {}); err != nil {
		t.Fatal(err)
	}
	b.count(250)
	if b.loop.RunFor(time.Second); b.counted(0) != 250 {
		t.Error("the sources are held")
	}
}

func TestTablesDoNotWaitForTheCache(t *testing.T) {
	b, q := twoSources(t)
	if err := b.decide(q); err != nil {
		t.Fatal(err)
	}
	b.disks[4].Hung = true
	b.count(10)
	b.loop.RunFor(time.Second)
	b.load(q.Tables[:4]...)
}

func TestLogStopsAfterItsSource(t *testing.T) {
	b, q := twoSources(t)
	if err := b.decide(q); err != nil {
		t.Fatal(err)
	}
	b.count(1)
	unused := func(*Volume) error { return nil }
	err := b.await(func(done func(error)) error { return b.Remove(volumesOf(q), unused, withdraw, done) })
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range b.disks {
		d.Crash(true, b.loop)
	}
	q.Tables[1].ReadOnly = true // its log goes home all the same
	for _, table := range q.Tables {
		b.load(table)
	}
	if b.loop.RunFor(time.Second); b.disks[1].Bytes()[0] != 1 || b.counted(6) != 0 {
		t.Error("the last write is lost, or in the snapshot")
	}
	b.Revoke([]target.ID{diskID(1)}, withdraw, func() {})
	if b.loop.RunFor(time.Second); b.volumes[volumeID(6)] != nil {
		t.Error("a snapshot outlives the disks of its source")
	}
}
