package target

import (
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// TestOnePause of at most 30 s, whatever meets the disk that hangs, and however many requests follow.
func TestOnePause(t *testing.T) {
	for name, c := range map[string]struct {
		op     block.Op
		hung   int
		cached bool
	}{
		"writes":            {block.Write, 1, true},
		"checksums":         {block.Read, 0, false},
		"repair of a block": {block.Read, 1, true},
	} {
		t.Run(name, func(t *testing.T) {
			b, table, _ := summedBench(t)
			if !c.cached {
				b.crash(true)
				b.load(table)
			}
			b.loop.RunFor(time.Second)
			b.disks[diskID(0)].Rot(0)
			b.disks[diskID(c.hung)].Hung = true
			begun := b.loop.Now()
			var all []*request
			for i := int64(0); count[PlexFailed](b) == 0 && i < 100; i++ {
				all = append(all, b.submit(c.op, 0, i%16*region, page, make([]byte, page)))
				b.loop.RunFor(time.Second / 2)
			}
			table = next(table)
			table.Root.GetMirror().Plexes[c.hung].State = detached
			b.load(table)
			for _, r := range all {
				b.loop.RunUntil(func() bool { return r.done }, time.Minute)
			}
			if took := b.loop.Now() - begun; took > 30*time.Second {
				t.Errorf("the pause lasts %v", took)
			}
		})
	}
}

// TestReturningDiskHangs while its map is read: the volume goes on without it.
func TestReturningDiskHangs(t *testing.T) {
	b, table := mirrorBench(t)
	b.load(next(table, active, detached))
	b.disks[diskID(1)].Hung = true
	begun := b.loop.Now()
	b.load(next(table, active, returning))
	b.must(block.Write, 0, pattern(page, 9))
	if took := b.loop.Now() - begun; took > 30*time.Second || count[PlexFailed](b) != 1 {
		t.Errorf("after %v: %+v", took, b.events)
	}
}

// protected is a disk that says that it takes no writes.
type protected struct{ block.Device }

func (p protected) Info() block.Info {
	info := p.Device.Info()
	info.ReadOnly = true
	return info
}

// TestStartWithADiskThatRefusesWrites: its plex fails as it would a moment later, and the other one serves.
func TestStartWithADiskThatRefusesWrites(t *testing.T) {
	b, table, want := summedBench(t)
	b.crash(true)
	b.volume.Disk = func(id ID) block.Device {
		if id == diskID(0) {
			return protected{b.disks[id]}
		}
		return b.disks[id]
	}
	b.disk(0).fails(writes)
	b.disk(1).fails(writes)
	if b.prepare(table) == nil || len(b.events) > 0 {
		t.Fatalf("no disk takes writes, and the mirror starts or gives up a plex: %+v", b.events)
	}
	b.disk(1).fails(nil)
	b.load(table)
	copy(want, pattern(page, 9))
	write := b.submit(block.Write, block.FUA, 0, page, want[:page])
	if b.loop.RunFor(time.Minute); write.done || len(b.volume.Events()) != 1 {
		t.Fatalf("before the detach: done %t, %v; %+v", write.done, write.Err, b.volume.Events())
	}
	b.load(next(table, detached, active))
	b.loop.RunFor(time.Minute)
	b.alone(t, table, 1, want)
}

// TestForgottenAfterARestart: the disk forgets what the last process had acknowledged, and the next flush says so.
func TestForgottenAfterARestart(t *testing.T) {
	b, table := mirrorBench(t)
	table = next(table, active, detached)
	b.load(table)
	b.must(block.Write, 0, pattern(page, 9))
	b.crash(false)
	b.disk(0).fails(flushes)
	b.load(table)
	b.loop.RunFor(time.Second)
	if b.disk(0).fails(nil); b.do(block.Flush, 0, 0, nil) == nil {
		t.Error("the flush succeeds")
	}
}
