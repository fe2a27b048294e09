package replica

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A rot is the bad blocks of a world. They can't be read, and take no write to a part of them, as below checksums.
// Their disks keep the right bytes, so that the judge notices whatever else is written back.
type rot struct {
	*world
	bad map[spot]bool
	// checksums: the volumes know what a bad block had.
	checksums bool
	mended    int
}

type spot struct {
	site   *site
	volume int
	offset int64
}

// rotting is a volume of such a world.
type rotting struct {
	Body
	rot    *rot
	site   *site
	volume int
}

func newRot(w *world, checksums bool) *rot {
	x := &rot{world: w, bad: map[spot]bool{}, checksums: checksums}
	wrap := func() {
		for _, s := range w.sites {
			for n := 1; s.host != nil && n < len(s.volumes); n++ {
				if _, wrapped := s.volumes[n].body.(rotting); !wrapped {
					s.volumes[n].body = rotting{s.volumes[n].body, x, s, n}
				}
			}
		}
	}
	wrap()
	w.every(ms, wrap)
	return x
}

func (b rotting) Submit(q *block.Request) {
	for at := q.Offset / page * page; at < q.End() && q.Op != block.Status; at += page {
		whole := at >= q.Offset && min(at+page, b.site.lengths[b.volume]) <= q.End()
		if b.rot.bad[spot{b.site, b.volume, at}] && (q.Op == block.Read || !whole) {
			if q.Op != block.Read {
				data := make([]byte, q.Length)
				copy(data, q.Data)
				b.site.disks[b.volume].Put(data, q.Offset)
			}
			b.site.loop.Complete(q, block.ErrIO)
			return
		}
	}
	for at := q.Offset / page * page; at < q.End() && q.Op != block.Status; at += page {
		if here := (spot{b.site, b.volume, at}); b.rot.bad[here] {
			delete(b.rot.bad, here)
			b.rot.mended++
		}
	}
	b.Body.Submit(q)
}

func (b rotting) Offer(q *block.Request) {
	here := spot{b.site, b.volume, q.Offset}
	if b.rot.checksums && b.rot.bad[here] && bytes.Equal(q.Data, b.site.disks[b.volume].Bytes()[q.Offset:q.End()]) {
		delete(b.rot.bad, here)
		b.rot.mended++
	}
	b.Submit(q)
}

func (x *rot) spoil(s *site, offset int64) { x.bad[spot{s, 1, offset}] = true }

func (x *rot) awaitSound() {
	x.t.Helper()
	x.await("no block is bad", func() bool {
		return len(x.bad) == 0 && !slices.ContainsFunc(x.sites, func(s *site) bool { return len(s.state().Bad) > 0 })
	})
}

// get the first blocks of volume 1.
func (s *site) get(blocks int) (data []byte, err error) {
	data, err = make([]byte, blocks*page), errWaits
	s.submit(1, transfer.Request(block.Read, 0, 0, data), func(e error) { err = e })
	s.w.await("a read ends", func() bool { return err != errWaits })
	return data, err
}

func (s *site) putAt(offset, length int64) {
	s.w.t.Helper()
	q := transfer.Request(block.Write, block.FUA, offset, make([]byte, length))
	if err := s.outcome(func(then func(error)) { s.write(1, q, then) }); err != nil {
		s.w.t.Fatal(err)
	}
}

// overflow the log with writes beside the first 16 KiB.
func (s *site) overflow() {
	for n := range 30 {
		s.putAt(int64(1+n%8)*16<<10, 16<<10)
	}
}

func mendAll(volume uint32) *replicapb.Order {
	return &replicapb.Order{Kind: &replicapb.Order_Mend{Mend: &replicapb.Range{Volume: volume, Length: diskSize}}}
}

// L13.
func TestReadMendsABadBlock(t *testing.T) {
	for i, name := range []string{"Primary", "Secondary"} {
		t.Run(name, func(t *testing.T) {
			w, a, _ := synchronised(t, options{})
			x, s := newRot(w, false), w.sites[i]
			a.puts(2)
			w.converge()
			want, _ := a.get(8)
			x.spoil(s, page)
			x.spoil(s, 5*page)
			if got, err := s.get(8); err != nil || !bytes.Equal(got, want) || len(x.bad) > 0 {
				t.Fatalf("the read: %v; %d blocks are still bad", err, len(x.bad))
			}
			w.converge()
		})
	}
}

func TestOutdatedBlockIsNotTaken(t *testing.T) {
	for _, checksums := range []bool{false, true} {
		w, a, b := synchronised(t, options{})
		x := newRot(w, checksums)
		a.puts(1)
		w.converge()
		b.table.Paused = true
		b.retable()
		a.putAt(0, page)
		w.runFor(time.Second)
		x.spoil(a, 0)
		if _, err := a.get(1); !errors.Is(err, block.ErrIO) || len(a.state().Bad) != 1 {
			t.Fatalf("UNSAFE: the read answers %v, and the state has %v", err, a.state().Bad)
		}
		b.table.Paused = false
		b.retable()
		x.awaitSound()
		w.converge()
	}
}

func TestNewerBlockIsNotTaken(t *testing.T) {
	w, a, b := synchronised(t, options{})
	x := newRot(w, false)
	a.puts(1)
	w.converge()
	b.table.Paused = true
	b.retable()
	a.putAt(0, page)
	w.runFor(time.Second)
	x.spoil(b, 0)
	if _, err := b.get(1); !errors.Is(err, block.ErrIO) {
		t.Fatalf("UNSAFE: a Secondary shows a block from its future: %v", err)
	}
}

func TestBlockOfAnotherHistoryIsNotTaken(t *testing.T) {
	w, a, b := synchronised(t, options{})
	x := newRot(w, false)
	w.disconnect(a, b)
	a.putAt(0, page)
	b.must(takeover(false))
	b.reigns()
	b.putAt(0, page)
	w.runFor(time.Second)
	x.spoil(b, 0)
	a.absent, w.wire(a, b).cut = true, false // it keeps its branch, and waits for snapshots
	w.await("the old Primary has stepped down", func() bool { return a.state().Need != nil })
	if _, err := b.get(1); !errors.Is(err, block.ErrIO) {
		t.Fatalf("UNSAFE: the read answers %v", err)
	}
}

func TestWriteToAPartOfABadBlock(t *testing.T) {
	for i, name := range []string{"Primary", "Secondary"} {
		t.Run(name, func(t *testing.T) {
			w, a, _ := synchronised(t, options{})
			x := newRot(w, true)
			a.puts(1)
			w.converge()
			x.spoil(w.sites[i], 0)
			for range 50 {
				a.putAt(page-sector, 2*sector)
				w.runFor(20 * ms)
			}
			if x.awaitSound(); w.sites[i].saw("replica.failed") {
				t.Error("the block has held up the volume")
			}
			w.converge()
		})
	}
}

func TestPassGetsABadBlockFromTheMemberThatItServes(t *testing.T) {
	w, a, b := synchronised(t, options{log: 128 << 10})
	x := newRot(w, true)
	a.puts(1)
	w.converge()
	w.disconnect(a, b)
	a.core().Changes().Note(testVolume(1), 0, page, a.core().Head().Offset+page) // as a write to its region does
	a.overflow()
	x.spoil(a, 0)
	w.wire(a, b).cut = false
	if w.converge(); len(x.bad) > 0 || len(b.state().Bad) > 0 {
		t.Errorf("bad blocks: %d, and at the Secondary %v", len(x.bad), b.state().Bad)
	}
}

func TestPassEndsWithoutABlockThatNobodyHas(t *testing.T) {
	w, a, b := synchronised(t, options{log: 128 << 10})
	x := newRot(w, true)
	w.disconnect(a, b)
	a.putAt(0, page)
	a.overflow()
	w.runFor(time.Second)
	x.spoil(a, 0)
	w.wire(a, b).cut = false
	w.await("the Secondary follows the log", w.agreed)
	b.crash(true)
	b.start()
	w.await("it is back", w.agreed)
	if _, err := b.get(1); !errors.Is(err, block.ErrIO) || len(b.state().Bad) != 1 {
		t.Fatalf("UNSAFE: the Secondary shows an older block: %v", err)
	}
	if b.state().Fitness.Verdict == fit && len(a.state().Bad) == 0 {
		t.Error("UNSAFE: it is called fit, and the Primary is not known to lack the block")
	}
	if version := binary.LittleEndian.Uint32(b.disks[0].Bytes()[12:]); version == logformat.FormatVersion {
		t.Error("UNSAFE: an older program would show it")
	}
	b.snapshot("", func([]byte) { t.Error("UNSAFE: a snapshot shows it") })
	w.await("the snapshot is refused", func() bool { return !b.busy })
	a.must(&replicapb.Order{Kind: &replicapb.Order_Send{Send: &replicapb.Message{Snapshot: "nightly"}}})
	w.await("so is that of a message", func() bool { return b.saw("replica.message-dropped") })
	a.putAt(0, page)
	x.awaitSound()
	w.converge()
	w.await("older programs read the log again", func() bool {
		return binary.LittleEndian.Uint32(b.disks[0].Bytes()[12:]) == logformat.FormatVersion
	})
}

func TestMemberThatIsNoWorseTakesTheRole(t *testing.T) {
	w, a, b := synchronised(t, options{log: 128 << 10})
	x := newRot(w, true)
	w.disconnect(a, b)
	a.putAt(0, page)
	a.overflow()
	w.runFor(time.Second)
	x.spoil(a, 0) // b's disk has an older block there, and reads it well
	w.wire(a, b).cut = false
	w.await("the Secondary follows the log", w.agreed)
	a.must(migrateTo(b))
	b.crash(true)
	b.start()
	w.await("it is back", w.agreed)
	if _, err := b.get(1); !errors.Is(err, block.ErrIO) || !b.leads() {
		t.Fatalf("UNSAFE: the new Primary answers %v", err)
	}
}

func TestMemberWithAnotherBadBlockIsUnfit(t *testing.T) {
	w, a, b := synchronised(t, options{})
	x := newRot(w, false)
	a.puts(1)
	w.converge()
	x.spoil(a, 0)
	x.spoil(b, 0)
	_, _ = b.get(1) // only b reads it
	w.await("b is no worse", func() bool { return len(a.state().Bad) == 1 && b.state().Fitness.Verdict == fit })
	w.disconnect(a, b)
	b.must(foresee(false))
	x.spoil(b, page)
	_, _ = b.get(2)
	b.refuses(takeover(false), "(1, from byte 4096 on)")
}

func TestOlderMembersGetNoNewFrames(t *testing.T) {
	w, a, b := synchronised(t, options{log: 128 << 10})
	x := newRot(w, true)
	w.disconnect(a, b)
	w.wire(a, b).tamper = func(f *replicapb.Frame, _ []byte) {
		if hello := f.GetHello(); hello != nil {
			hello.Mends = false
		}
		if f.GetBorrow() != nil || f.GetLend() != nil || len(f.GetPatch().GetLost()) > 0 {
			t.Errorf("UNSAFE: %v", f)
		}
	}
	a.putAt(0, page)
	a.overflow()
	w.runFor(time.Second)
	x.spoil(a, 0)
	w.wire(a, b).cut = false
	if w.runFor(5 * time.Second); b.state().Usable {
		t.Fatal("UNSAFE: the Secondary is usable without the block")
	}
	a.putAt(0, page)
	w.converge()
}

// TestRotInSimulation adds data disks that rot to the faults of TestSimulation. The judge sees every block that is
// written back, in reads, in snapshots and at the end.
func TestRotInSimulation(t *testing.T) {
	mended := 0
	for seed := range testkit.Seeds(1, usualSeeds/2) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			for _, s := range simulateRot(t, seed).sites {
				if s.saw("replica.block-mended") {
					mended++
				}
			}
		})
	}
	if testkit.SeedCount(usualSeeds) >= usualSeeds && mended < 10 {
		t.Errorf("only %d sites have got a block from another one", mended)
	}
}

func simulateRot(t *testing.T, seed uint64) *world {
	w := newWorld(t, seed, options{sites: 2 + int(seed%2), log: 128 << 10 << (seed / 2 % 4)})
	m, x := &mischief{world: w, planned: seed%3 == 0}, newRot(w, seed/8%2 == 0)
	for _, wire := range w.wires {
		wire.latency = w.between(0, 5*ms)
		wire.tamper = func(f *replicapb.Frame, _ []byte) {
			if len(f.GetPatch().GetLost()) > 0 { // the judge knows no copy with a gap, so the disk recovers instead
				x.recover()
				wire.sever()
			}
		}
	}
	w.sites[0].reigns()
	w.sites[0].edit(m.settings)
	working := true
	w.every(w.between(2*ms, 30*ms), func() {
		for _, s := range w.sites {
			if working {
				s.use()
			}
		}
	})
	for range 30 {
		w.runFor(w.between(0, 400*ms))
		if s := w.sites[w.rand.IntN(len(w.sites))]; w.rand.IntN(3) == 0 {
			m.strike(s)
		} else if s.whole() {
			x.strike(m, s)
		}
	}
	w.runFor(3 * time.Second)
	working = false
	m.repair()
	x.recover()
	m.repair()
	w.converge()
	return w
}

// recover all blocks, which the disks have right. Those that a pass has called lost never got that far.
func (x *rot) recover() {
	clear(x.bad)
	for _, s := range x.sites {
		if s.host != nil {
			for _, p := range s.core().mender.Bad.Sorted() {
				s.core().mender.Bad.NoteSound(p)
			}
		}
	}
}

// strike a block, and have it looked for.
func (x *rot) strike(m *mischief, s *site) {
	volume, offset := 1+x.rand.IntN(2), x.rand.Int64N([]int64{4, volumeSize / page}[x.rand.IntN(2)])*page
	x.say("%s: the block at %d of volume %d rots", s.name, offset, volume)
	x.bad[spot{s, volume, offset}] = true
	if x.rand.IntN(2) == 0 {
		m.tell(s, mendAll(uint32(volume)), nil)
	}
}
