package datapath

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/volsim"
)

// flood a volume with writes, and return the last of them.
func (b *bench) flood(volume int) (last *answer) {
	for range 500 {
		last = &answer{Request: block.Request{Op: block.Write, Length: 64 << 10, Data: make([]byte, 64<<10)}}
		last.Owner = last
		b.volumes[volumeID(volume)].Submit(&last.Request)
	}
	return last
}

// TestVolumePassesItsNeighboursBacklog at a disk that both use.
func TestVolumePassesItsNeighboursBacklog(t *testing.T) {
	b := newBench(t, 1)
	b.disks[0].Channels, b.disks[0].Latency = 1, time.Millisecond
	quiet := table(0, 0, 1, 1<<20)
	quiet.Priority = 1
	b.load(quiet, table(1, 0, 1, 1<<20))
	b.ask(0, block.Read)
	last := b.flood(1)
	if a := b.ask(0, block.Read); !a.done || last.done {
		t.Errorf("the small read has ended: %t; the backlog: %t", a.done, last.done)
	}
}

// TestBacklogDoesNotDelayATable: a volume that gives way would need half a second for its requests.
func TestBacklogDoesNotDelayATable(t *testing.T) {
	b := newBench(t, 1)
	b.disks[0].Latency = 10 * time.Millisecond
	quiet := table(0, 0, 1, 1<<20)
	quiet.Priority = 1
	b.load(quiet, table(1, 0, 1, 1<<20))
	b.ask(0, block.Read)
	b.flood(1)
	b.load(table(1, 0, 2, 1<<20))
}

// TestVolumeDoesNotGiveWayToItsCache on the same disk: its long writes reach the disk whole.
func TestVolumeDoesNotGiveWayToItsCache(t *testing.T) {
	b := newBench(t, 1)
	t.Cleanup(b.Kill)
	b.disks[0].Disk = volsim.NewDisk(b.loop, rand.New(rand.NewPCG(1, 2)), "large", 3<<20, 512)
	var tables []*tablepb.Table
	for i := range 3 {
		tables = append(tables, table(i, 0, 1, 1<<20))
		tables[i].Root.GetExtent().Offset = int64(i) << 20
	}
	volume, log, cache := tables[0], tables[1], tables[2]
	volume.Snapshots = &tablepb.Snapshots{Log: log.Volume, Cache: cache.Volume}
	cache.Cache = &tablepb.Cache{}
	cache.Priority = 1 // a neighbour would give way to it at once
	b.load(tables...)
	b.loop.RunFor(time.Second)
	b.ask(0, block.Read)
	b.ask(2, block.Read)

	var longest int64
	b.disks[0].Log = func(r *block.Request) { longest = max(longest, r.Length) }
	write := &answer{Request: block.Request{Op: block.Write, Length: 512 << 10, Data: make([]byte, 512<<10)}}
	write.Owner = write
	b.volumes[volumeID(0)].Submit(&write.Request)
	b.loop.RunFor(100 * time.Millisecond)
	if !write.done || longest < write.Length {
		t.Errorf("the write has ended: %t; its longest piece has %d bytes", write.done, longest)
	}
}
