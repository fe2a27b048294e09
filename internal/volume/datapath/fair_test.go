package datapath

import (
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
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
