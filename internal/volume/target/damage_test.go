package target

import (
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// TestDamageIsCountedOnce, with the copies that were wrong, until somebody writes the blocks, over restarts.
func TestDamageIsCountedOnce(t *testing.T) {
	b := newBench(t, 3, 2, 8<<20, 512)
	table := summedOf(region, lackSize, 0, 1)
	b.load(table)
	want := b.fill(t, 1<<40)
	for i := range 2 {
		for _, at := range []int64{5, 6, 40} {
			b.disks[diskID(i)].Rot(at * page)
		}
	}
	b.disks[diskID(1)].Rot(70 * page) // the other one has it
	damaged := []Damaged{{5 * page, 2 * page, 0b11}, {40 * page, page, 0b11}}
	check := func(when string, want []Damaged, lost, healed int64) {
		t.Helper()
		if s := b.volume.State().Mirrors[0]; s.Lost != lost || s.Healed != healed ||
			!reflect.DeepEqual(s.Damaged, want) {
			t.Errorf("%s: %d lost, %d healed, %+v", when, s.Lost, s.Healed, s.Damaged)
		}
	}
	scrub := func() {
		if err := b.volume.Scrub(false, 0); err != nil {
			t.Fatal(err)
		}
		b.loop.RunFor(time.Minute)
	}
	all := make([]byte, lackSize)
	for range 3 {
		if err := b.do(block.Read, 0, lackSize, all); !errors.Is(err, errChecksum) {
			t.Fatal(err)
		}
		scrub()
	}
	check("after reads and scrubs", damaged, 3, 1)
	told := 0
	for _, e := range b.events {
		if e, is := e.(Healed); is {
			if told++; e.Offset != 70*page || e.Length != page || e.Plex != 1 {
				t.Errorf("healed: %+v", e)
			}
		}
	}
	if told != 1 {
		t.Errorf("told %d times", told)
	}
	b.crash(true)
	b.load(table)
	check("after a restart", damaged, 3, 0)
	if err := b.do(block.Write, 6*page, page, want[:page]); err != nil {
		t.Fatal(err)
	}
	damaged[0].Length = page
	check("after a write", damaged, 2, 0)
	b.loop.RunFor(time.Minute)
	b.crash(true)
	b.load(table)
	check("after another restart", damaged, 2, 0)
	if err := b.do(block.Write, 0, lackSize, want); err != nil {
		t.Fatal(err)
	}
	check("after all is written", nil, 0, 0)
}

// TestScrubAskedFor while another one ends, or is stopped, is not swallowed, and finds what is there then.
func TestScrubAskedFor(t *testing.T) {
	for _, stopped := range []bool{false, true} {
		b := newBench(t, 3, 2, 8<<20, 512)
		b.load(summedOf(region, lackSize, 0, 1))
		b.fill(t, 1<<40)
		s := &b.volume.mirrors[0].scrub
		scrub := func(stop bool) {
			if err := b.volume.Scrub(stop, 0); err != nil {
				t.Fatal(err)
			}
		}
		scrub(false)
		if !b.loop.RunUntil(func() bool { return s.busy && (s.to == lackSize || stopped && s.from > 0) }, time.Minute) {
			t.Fatal("the scrub does not end")
		}
		if stopped {
			scrub(true)
		}
		b.disks[diskID(1)].Rot(0)
		scrub(false)
		if state := b.volume.State().Mirrors[0].Scrub; !state.Running || state.Done != 0 {
			t.Errorf("stopped %t: asked for, and %+v", stopped, state)
		}
		b.loop.RunFor(time.Minute)
		if state := b.volume.State().Mirrors[0].Scrub; state.Running || state.Done != lackSize ||
			state.Mismatches != 1 {
			t.Errorf("stopped %t: %+v", stopped, state)
		}
		for n, p := range b.volume.mirrors[0].sums.pages {
			if p.pins != 0 {
				t.Errorf("stopped %t: page %d of checksums has %d users", stopped, n, p.pins)
			}
		}
	}
}
