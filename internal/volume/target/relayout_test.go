package target

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

const movedSize = 4 * copyPiece

// moving from disk 0 to disk 1, one piece in a second.
func moving(border, goal int64) *tablepb.Table {
	return tableOf(&tablepb.Target{Length: movedSize, Kind: &tablepb.Target_Relayout{Relayout: &tablepb.Relayout{
		From: extentOf(0, 0, movedSize), To: extentOf(1, 0, movedSize), Border: border, Goal: goal, CopyRate: copyPiece,
	}}})
}

func TestRelayoutRefusesTables(t *testing.T) {
	b := newBench(t, 1, 2, movedSize, 512)
	refuses := func(table *tablepb.Table, want string) {
		t.Helper()
		if err := b.prepare(table); err == nil || !strings.Contains(err.Error(), want) {
			t.Fatalf("got %v, want %q", err, want)
		}
	}
	b.load(tableOf(extentOf(0, 0, movedSize)))
	refuses(moving(page, movedSize), "must begin at byte 0")
	refuses(moving(0, movedSize+page), "can't step")
	refuses(moving(0, 512), "can't step")
	paused := moving(0, movedSize)
	paused.Root.GetRelayout().CopyPaused = true
	b.load(paused)
	b.loop.RunFor(time.Minute)
	b.load(moving(0, movedSize))
	b.loop.RunFor(1500 * time.Millisecond)
	if s := b.volume.State().Relayout; s.Copied != 2*copyPiece {
		t.Errorf("after a pause and 1.5 s: %+v", s)
	}
	refuses(moving(movedSize, movedSize), "has not copied")
	b.loop.RunFor(time.Minute)
	refuses(tableOf(extentOf(1, 0, movedSize)), "still uses both")
	b.load(moving(movedSize, movedSize))
	refuses(moving(movedSize, 0), "has finished")
	b.load(tableOf(extentOf(1, 0, movedSize)))
}

// TestRelayoutRepeatsWhatFailed: no step is ready while its copy may lack something.
func TestRelayoutRepeatsWhatFailed(t *testing.T) {
	for name, x := range map[string]struct {
		disk int
		op   block.Op
		user bool
	}{
		"read": {0, block.Read, false}, "write": {1, block.Write, false}, "flush": {1, block.Flush, false},
		"a user's write": {1, block.Zero, true}, "a user's flush": {1, block.Flush, true},
	} {
		b := newBench(t, 1, 2, movedSize, 512)
		from, to, bad := b.disks[diskID(0)], b.disks[diskID(1)], b.disks[diskID(x.disk)]
		from.Garbage()
		b.load(moving(0, movedSize))
		b.loop.RunFor(1500 * time.Millisecond)
		bad.Fault = func(r *block.Request) error { return map[block.Op]error{x.op: block.ErrIO}[r.Op] }
		if !x.user {
			b.loop.RunFor(20 * time.Second)
		} else if b.do(x.op, 0, 8*page, nil) == nil {
			t.Errorf("%s: the user is not told", name)
		}
		if s := b.volume.State().Relayout; s.Ready || s.Err == nil {
			t.Errorf("%s fails: %+v", name, s)
		}
		bad.Fault = nil
		b.loop.RunFor(time.Minute)
		if s := b.volume.State().Relayout; !s.Ready || s.Err != nil || !bytes.Equal(from.Bytes(), to.Save()) {
			t.Errorf("%s works again: %+v, or the copy differs", name, s)
		}
	}
}

// TestMovesLeaveUsersHalfOfTheTime on a disk that does one thing at a time.
func TestMovesLeaveUsersHalfOfTheTime(t *testing.T) {
	relayout, evacuation := moving(0, movedSize), tableOf(mirrorOf(1, copyPiece, movedSize, 0, 1))
	relayout.Root.GetRelayout().CopyRate = 0
	m := evacuation.Root.GetMirror()
	m.CopyGently, m.Plexes[1].State = true, tablepb.PlexState_PLEX_STATE_NEW
	for _, table := range []*tablepb.Table{relayout, evacuation} {
		const alone = 100 * time.Microsecond
		b := newBench(t, 1, 2, 2*movedSize, 512)
		d := b.disks[diskID(0)]
		b.load(table)
		d.Channels, d.Log = 1, func(r *block.Request) { d.Latency = alone * time.Duration(1+r.Length/(8*page)) }
		began, reads := b.loop.Now(), time.Duration(0)
		for ; b.disks[diskID(1)].Written < movedSize; reads++ {
			if err := b.do(block.Read, movedSize-page, page, make([]byte, page)); err != nil {
				t.Fatal(err)
			}
		}
		if mean := (b.loop.Now() - began) / reads; mean > 5*alone/2 { // no rest follows the last piece
			t.Errorf("%T: a read takes %v, and %v without the copy", table.Root.Kind, mean, alone)
		}
	}
}
