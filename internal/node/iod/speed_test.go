//go:build linux

package iod

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

const mirrorSize = 48 << 20

// mirrorOn two disks, with maps and checksums.
func (b *bench) mirrorOn(first int, id []byte) *tablepb.Table {
	const start, region = 8 << 20, 1 << 20
	mirror := &tablepb.Mirror{Id: id, Region: region, Checksums: true}
	maps := target.MapLength(mirrorSize, region)
	for n, disk := range b.disks[first:][:2] {
		extent := func(offset, length int64) *tablepb.Target {
			at := &tablepb.Extent{Disk: disk.Id, Offset: start + offset}
			return &tablepb.Target{Length: length, Kind: &tablepb.Target_Extent{Extent: at}}
		}
		mirror.Plexes = append(mirror.Plexes, &tablepb.Plex{
			Number: uint32(n), State: tablepb.PlexState_PLEX_STATE_ACTIVE, Data: extent(0, mirrorSize),
			Map: extent(mirrorSize, maps), Sums: extent(mirrorSize+maps, target.SumsLength(mirrorSize)),
		})
	}
	root := &tablepb.Target{Length: mirrorSize, Kind: &tablepb.Target_Mirror{Mirror: mirror}}
	return &tablepb.Table{Volume: id, Name: "dg/mirror", Generation: 1, BlockSize: 512, Root: root}
}

// twoGroups returns a mirror of each, in an iod that takes so many processors.
func twoGroups(tb *testing.B, processors int) (volumes []*volume) {
	defer func(before int) { ring.Processors = before }(ring.Processors)
	ring.Processors = processors
	b := newBench(tb, 4)
	ctx, stop := context.WithCancel(context.Background())
	started, ended := make(chan *daemon, 1), make(chan error)
	go func() {
		ended <- Run(ctx, Options{RunDir: b.dir, Log: slog.New(slog.DiscardHandler), started: started})
	}()
	tb.Cleanup(func() { stop(); <-ended })
	d := <-started
	for group := range 2 {
		id := idOf(byte(group + 1))
		b.openFor(id[0], 2*group)
		b.openFor(id[0], 2*group+1)
		do(b, b.Prepare, &iodpb.PrepareRequest{Tables: []*tablepb.Table{b.mirrorOn(2*group, id)}, Group: id})
		do(b, b.Resume, &iodpb.ResumeRequest{Volumes: [][]byte{id}})
		v, _ := d.present(ctx, id)
		v.presenting.give()
		volumes = append(volumes, v)
	}
	return volumes
}

// A loader asks for one request after the other, from within the loop. So it costs next to nothing.
type loader struct {
	block.Request
	volume *volume
	end    time.Duration
	count  int
	ended  *sync.WaitGroup
}

func (l *loader) Completed(*block.Request) {
	if l.Err != nil {
		panic(l.Err)
	}
	if loop := l.volume.shard.loop; loop.Now() > l.end {
		loop.Free(l.Data)
		l.ended.Done()
		return
	}
	l.count++
	l.Offset = rand.Int64N(mirrorSize/l.Length) * l.Length
	l.volume.Submit(&l.Request)
}

// rate of requests that some volumes serve together, each with eight at a time.
func rate(volumes []*volume, op block.Op, size int) float64 {
	const burst = 500 * time.Millisecond
	var ended sync.WaitGroup
	var all []*loader
	for _, v := range volumes {
		for range 8 {
			l := &loader{volume: v, ended: &ended}
			all = append(all, l)
			ended.Add(1)
			_ = v.shard.loop.Do(func() {
				l.Request = block.Request{Op: op, Length: int64(size), Data: v.shard.loop.Alloc(size), Owner: l}
				l.end = v.shard.loop.Now() + burst
				l.Completed(nil)
			})
		}
	}
	ended.Wait()
	total := 0
	for _, l := range all {
		total += l.count
	}
	return float64(total) / burst.Seconds()
}

// BenchmarkLoops compares an iod with all processors to one with a single loop and no workers. With TMPDIR=/dev/shm the
// processors are the bound.
func BenchmarkLoops(b *testing.B) {
	one, all := twoGroups(b, 1), twoGroups(b, ring.Processors)
	for _, busy := range []int{2, 1} {
		for _, size := range []int{4 << 10, 128 << 10, 1 << 20} {
			for _, op := range []block.Op{block.Write, block.Read} {
				b.Run(fmt.Sprintf("%d-groups/%d-KiB/%s", busy, size>>10, op), func(b *testing.B) {
					var ratios, rates []float64
					for b.Loop() {
						rates = append(rates, rate(one[:busy], op, size))
						ratios = append(ratios, rate(all[:busy], op, size)/rates[len(rates)-1])
					}
					b.ReportMetric(slices.Sorted(slices.Values(ratios))[len(ratios)/2], "×one-loop")
					b.ReportMetric(slices.Sorted(slices.Values(rates))[len(rates)/2], "one-loop/s")
				})
			}
		}
	}
}
