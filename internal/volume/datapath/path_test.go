package datapath

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// opened is a disk as a driver has it.
type opened struct {
	*volsim.Disk
	loop    *volsim.Loop
	common  bool
	revoked bool
	closed  bool
	gone    bool
}

func (o *opened) Path() string             { return "/dev/" + o.Name }
func (o *opened) Gone() bool               { return o.gone }
func (o *opened) Common() bool             { return o.common }
func (o *opened) Counters() block.Counters { return block.Counters{} }
func (o *opened) Revoke()                  { o.revoked = true }
func (o *opened) Close(done func())        { o.closed = true; done() }
func (o *opened) Submit(r *block.Request) {
	if o.revoked {
		o.loop.Complete(r, block.ErrFenced)
		return
	}
	o.Disk.Submit(r)
}

type bench struct {
	*Path
	t     *testing.T
	loop  *volsim.Loop
	disks []*opened
	noted []string
	// opening are devices that a driver has not opened yet.
	opening []func(Disk, error)
}

func diskID(n int) target.ID   { return target.ID{0: 0xd1, 15: byte(n)} }
func volumeID(n int) target.ID { return target.ID{0: 0xaa, 15: byte(n)} }

func newBench(t *testing.T, disks int) *bench {
	b := &bench{t: t, loop: volsim.NewLoop(time.Hour)}
	b.Path = New(Config{
		Loop: b.loop, Note: func(text string, args ...any) { b.noted = append(b.noted, fmt.Sprint(text, args)) },
		Target:   func(target.ID) target.Config { return target.Config{} },
		OpenDisk: func(asked *iodpb.Disk, done func(Disk, error)) { b.opening = append(b.opening, done) },
	})
	for i := range disks {
		b.disks = append(b.disks, b.disk(i))
		b.Disks[diskID(i)] = b.disks[i]
	}
	return b
}

func (b *bench) disk(n int) *opened {
	return &opened{loop: b.loop,
		Disk: volsim.NewDisk(b.loop, rand.New(rand.NewPCG(1, uint64(n))), fmt.Sprint(n), 1<<20, 512)}
}

// table of a volume that is a part of a disk.
func table(volume, disk int, generation uint64, length int64) *tablepb.Table {
	v, d := volumeID(volume), diskID(disk)
	return &tablepb.Table{Volume: v[:], Name: fmt.Sprintf("dg/v%d", volume), Generation: generation, BlockSize: 512,
		Root: &tablepb.Target{Length: length, Kind: &tablepb.Target_Extent{Extent: &tablepb.Extent{Disk: d[:]}}}}
}

func (b *bench) prepare(asker int, tables ...*tablepb.Table) error {
	b.t.Helper()
	err := errors.New("not answered")
	if refused := b.Prepare(&iodpb.PrepareRequest{Tables: tables}, asker, func(e error) { err = e }); refused != nil {
		return refused
	}
	b.loop.RunFor(100 * time.Millisecond)
	return err
}

func (b *bench) load(tables ...*tablepb.Table) {
	b.t.Helper()
	if err := b.prepare(0, tables...); err != nil {
		b.t.Fatal(err)
	}
	q := &iodpb.ResumeRequest{}
	for _, t := range tables {
		q.Volumes = append(q.Volumes, t.Volume)
	}
	if all, err := b.Resume(q); err != nil || len(all) != len(tables) {
		b.t.Fatalf("%d volumes go on: %v", len(all), err)
	}
}

// ask a volume for something. The answer may come later.
func (b *bench) ask(volume int, op block.Op) *answer {
	b.t.Helper()
	id := volumeID(volume)
	v, err := b.Find(id[:])
	if err != nil {
		b.t.Fatal(err)
	}
	a := &answer{Request: block.Request{Op: op}}
	if a.Owner = a; op != block.Flush {
		a.Length, a.Data = 4096, make([]byte, 4096)
	}
	v.Submit(&a.Request)
	b.loop.RunFor(10 * time.Millisecond)
	return a
}

func (b *bench) kind(err error, want Kind) {
	b.t.Helper()
	var r *Refusal
	if !errors.As(err, &r) || r.Kind != want {
		b.t.Errorf("answer %v, want kind %d", err, want)
	}
}

func withdraw(v *Volume, done func(error)) { v.Recall(); done(nil) }

// TestBatch: P2.
func TestBatch(t *testing.T) {
	b := newBench(t, 2)
	b.load(table(0, 0, 1, 64<<10), table(1, 0, 1, 64<<10))
	generation := func() (all []uint64) {
		for _, v := range b.All() {
			all = append(all, v.Table.Generation)
		}
		return all
	}

	// One can't be: the other goes on with its old table.
	if err := b.prepare(0, table(0, 0, 2, 64<<10), table(1, 7, 2, 64<<10)); err == nil {
		t.Error("a table of a disk that is not here")
	}
	if a := b.ask(0, block.Write); !a.done || a.Err != nil || !slices.Equal(generation(), []uint64{1, 1}) {
		t.Errorf("after a refusal: %t, %v, tables %v", a.done, a.Err, generation())
	}

	// Nobody decides, in time or because he has died.
	for _, end := range []func(){func() { b.loop.RunFor(holdLimit) }, func() {
		if names := b.Died(7); !slices.Equal(names, []string{"dg/v0", "dg/v1"}) {
			t.Errorf("volumes that have waited: %v", names)
		}
	}} {
		if err := b.prepare(7, table(0, 0, 2, 64<<10), table(1, 0, 2, 64<<10)); err != nil {
			t.Fatal(err)
		}
		a := b.ask(1, block.Write)
		if a.done {
			t.Error("a write was not held")
		}
		end()
		if b.loop.RunFor(10 * time.Millisecond); !a.done || a.Err != nil ||
			!slices.Equal(generation(), []uint64{1, 1}) {
			t.Errorf("nobody has decided: %t, %v, tables %v", a.done, a.Err, generation())
		}
	}

	// What is not ready can be given up.
	b.disks[1].Hung = true
	if err := b.prepare(0, mirror(2, 1)); err == nil {
		t.Error("a disk that hangs is ready")
	}
	id := volumeID(2)
	if _, err := b.Resume(&iodpb.ResumeRequest{Volumes: [][]byte{id[:]}, Abort: true}); err != nil ||
		len(b.All()) != 2 {
		t.Errorf("%d volumes, %v", len(b.All()), err)
	}
	_, err := b.Find(id[:])
	b.kind(err, Missing)
	b.kind(b.prepare(0, table(0, 0, 3, 64<<10), table(0, 0, 3, 64<<10)), Invalid)
}

// mirror of one plex, whose map is read first.
func mirror(volume, disk int) *tablepb.Table {
	const region, length = 4096, 64 << 10
	t, d := table(volume, disk, 1, length), diskID(disk)
	extent := func(at, length int64) *tablepb.Target {
		return &tablepb.Target{Length: length,
			Kind: &tablepb.Target_Extent{Extent: &tablepb.Extent{Disk: d[:], Offset: at}}}
	}
	t.Root.Kind = &tablepb.Target_Mirror{Mirror: &tablepb.Mirror{Id: t.Volume, Region: region, Plexes: []*tablepb.Plex{{
		State: tablepb.PlexState_PLEX_STATE_ACTIVE, Data: extent(0, length),
		Map: extent(length, target.MapLength(length, region))}}}}
	return t
}

// TestRevoke: P3, also while the old volume has not ended.
func TestRevoke(t *testing.T) {
	b := newBench(t, 2)
	b.load(table(0, 0, 1, 64<<10), table(1, 1, 1, 64<<10))
	b.disks[0].Hung = true
	a := b.ask(0, block.Write)
	over := false
	b.Revoke([]target.ID{diskID(0)}, withdraw, func() { over = true })
	if !b.disks[0].revoked || b.Disks[diskID(0)] != nil {
		t.Error("the disk is still in use")
	}
	if late := b.ask(0, block.Write); !late.done || !errors.Is(late.Err, block.ErrGone) {
		t.Errorf("a later write: %t, %v", late.done, late.Err)
	}
	if other := b.ask(1, block.Write); !other.done || other.Err != nil {
		t.Errorf("a volume on another disk: %t, %v", other.done, other.Err)
	}
	b.kind(b.prepare(0, table(0, 1, 2, 64<<10)), Impossible)

	next := b.disk(0)
	id := diskID(0)
	b.Open(&iodpb.Disk{Id: id[:]}, func(_ Disk, err error) {
		if err != nil {
			t.Error(err)
		}
	})
	b.opening[0](next, nil)
	if !b.loop.RunUntil(func() bool { return over }, stopPatience+time.Second) {
		t.Fatal("it waits for a disk that hangs")
	}
	if b.Disks[diskID(0)] != next || next.revoked || !b.disks[0].closed {
		t.Error("the next import has not got the disk")
	}
	if b.load(table(0, 0, 1, 64<<10)); a.done && a.Err == nil {
		t.Error("the first write has been acknowledged")
	}
}

// TestLapse: P6. What is this node's alone goes on.
func TestLapse(t *testing.T) {
	b := newBench(t, 3)
	if b.Lapse(withdraw, func() {}) {
		t.Error("there is nothing that the lease has allowed")
	}
	b.disks[0].common = true
	own := NewOwn(b.loop, b.disks[1], remote.Import{})
	b.Disks[diskID(1)] = own
	if err := own.Enter(remote.Import{Epoch: 1, Host: [16]byte{1}}); err != nil {
		t.Fatal(err)
	}
	b.load(table(0, 0, 1, 64<<10), table(1, 1, 1, 64<<10), table(2, 2, 1, 64<<10))
	for i, want := range []bool{true, true, false} {
		if is := b.Common(b.All()[i]); is != want {
			t.Errorf("volume %d ends with the lease: %t", i, is)
		}
	}
	b.disks[0].Hung, b.disks[1].Hung = true, true
	b.ask(0, block.Write)
	b.ask(1, block.Flush)
	over := false
	if !b.Lapse(withdraw, func() { over = true }) ||
		!b.loop.RunUntil(func() bool { return over }, stopPatience+time.Second) {
		t.Fatal("volumes of the cluster have not ended")
	}
	if a := b.ask(2, block.Write); !a.done || a.Err != nil || len(b.All()) != 1 {
		t.Errorf("what is this node's own: %t, %v; %d volumes", a.done, a.Err, len(b.All()))
	}
	if b.Disks[diskID(1)] != own {
		t.Error("other nodes have lost the disk of this one")
	}
	if b.Lapse(withdraw, func() {}) {
		t.Error("it ends again and again")
	}
}

// TestRemove: P4, P5.
func TestRemove(t *testing.T) {
	b := newBench(t, 1)
	b.load(table(0, 0, 1, 64<<10))
	id := volumeID(0)
	used := errors.New("in use")
	remove := func(by error, withdraw Withdraw) error {
		err := errors.New("not answered")
		if refused := b.Remove([][]byte{id[:]}, func(*Volume) error { return by }, withdraw,
			func(e error) { err = e }); refused != nil {
			return refused
		}
		b.loop.RunFor(stopPatience + time.Second)
		return err
	}
	if err := remove(used, withdraw); err != used {
		t.Errorf("in use: %v", err)
	}
	stays := func(v *Volume, done func(error)) {
		b.kind(b.prepare(0, table(0, 0, 2, 64<<10)), Impossible)
		b.kind(b.Lend(v, v.Volume, &iodpb.Lending{}, func() bool { return true }), Impossible)
		done(used)
	}
	if err := remove(nil, stays); err != used {
		t.Errorf("its users stay: %v", err)
	}
	if a := b.ask(0, block.Write); !a.done || a.Err != nil {
		t.Errorf("it stays: %t, %v", a.done, a.Err)
	}
	b.disks[0].Hung = true
	b.kind(remove(nil, withdraw), Lost)
	if len(b.All()) != 0 {
		t.Error("it is still here")
	}
	if err := remove(nil, withdraw); err != nil {
		t.Errorf("again: %v", err)
	}
}

// TestTurns: P7.
func TestTurns(t *testing.T) {
	b := newBench(t, 2)
	b.load(table(1, 1, 1, 64<<10))
	hangs, used, free := diskID(7), diskID(1), diskID(0)
	answers := map[string]error{}
	open := func(name string, id target.ID) {
		b.Open(&iodpb.Disk{Id: id[:], Path: name}, func(_ Disk, err error) { answers[name] = err })
	}
	open("first", hangs)
	open("second", hangs)
	open("another", free)
	if err, ok := answers["another"]; !ok || err != nil || len(b.opening) != 1 {
		t.Fatalf("an open disk waits for another one: %t, %v; %d are being opened", ok, err, len(b.opening))
	}
	closing := errors.New("not answered")
	shut := func(ids ...target.ID) error {
		closing = errors.New("not answered")
		var all [][]byte
		for _, id := range ids {
			all = append(all, id[:])
		}
		b.Close(all, func(err error) { closing = err })
		return closing
	}
	b.kind(shut(free, used), Impossible)
	if shut(free, hangs); len(b.Disks) != 2 {
		t.Error("a disk was closed before its turn")
	}
	b.loop.RunFor(DiskPatience)
	if b.kind(closing, Busy); answers["second"] == nil || answers["first"] != nil {
		t.Errorf("who waits for a disk that says nothing: %v", answers)
	}
	b.opening[0](b.disk(7), nil)
	if _, ok := answers["first"]; !ok {
		t.Error("the disk has answered, and nobody was told")
	}
	if err := shut(free, hangs); err != nil || len(b.Disks) != 1 {
		t.Errorf("%v; %d disks are open", err, len(b.Disks))
	}
	open("late", free)
	b.Revoke([]target.ID{free}, withdraw, func() {})
	late := b.disk(0)
	if b.opening[1](late, nil); answers["late"] == nil || b.Disks[free] != nil || !late.revoked || !late.closed {
		t.Errorf("a disk that was revoked while it was opened: %v", answers["late"])
	}
}

// A disk returns as another device. One of its volumes can't get ready, since its other disk hangs.
func TestOneVolumeDoesNotKeepOthersFromAReturnedDisk(t *testing.T) {
	b := newBench(t, 2)
	old := NewOwn(b.loop, b.disks[0], remote.Import{})
	b.Disks[diskID(0)] = old
	both := table(0, 0, 1, 128<<10)
	both.Root.Kind = &tablepb.Target_Concat{Concat: &tablepb.Concat{Parts: []*tablepb.Target{
		table(0, 1, 1, 64<<10).Root, table(0, 0, 1, 64<<10).Root}}}
	b.load(both, table(1, 0, 1, 64<<10))
	b.disks[1].Hung = true
	b.ask(0, block.Read)

	b.disks[0].Fault = func(*block.Request) error { return block.ErrIO } // the kernel's word for a device that has gone
	b.replace(diskID(0), NewOwn(b.loop, b.disk(0), remote.Import{}))
	b.loop.RunFor(renewLimit + 2*renewAgain)
	if a := b.ask(1, block.Read); !a.done || a.Err != nil {
		t.Errorf("a volume that needs only the disk that is back: answered %v, %v", a.done, a.Err)
	}
	late := &answer{Request: block.Request{Op: block.Read, Length: 4096, Data: make([]byte, 4096)}}
	late.Owner = late
	old.Submit(&late.Request)
	if b.loop.RunFor(time.Second); !errors.Is(late.Err, block.ErrGone) {
		t.Errorf("the old device answers %v, which would count against the disk", late.Err)
	}

	b.disks[1].Hung = false
	b.disks[1].Kick()
	if b.loop.RunFor(renewLimit + 2*renewAgain); !b.disks[0].closed {
		t.Error("both disks answer, and the old device is still in use")
	}
}
