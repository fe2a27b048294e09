package main

import (
	"context"
	"fmt"
	"log"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

const (
	// small regions of a mirror's maps, bytes: the volume has many times more of them than may be dirty at a time.
	small = 16 << 10
	// usual ones are those of volumes that vold makes.
	usual = 1 << 20
)

type mirrorOptions struct {
	first int // of its files
	// maps say after a crash what may differ; sums find silent damage.
	maps, sums bool
	region     uint32
}

// mirror of two files, as a table makes it. What its maps say of an earlier run counts.
func mirror(ctx context.Context, loop *ring.Loop, o options, with mirrorOptions) (*target.Volume, error) {
	disks := map[target.ID]block.Device{}
	for i := range 2 {
		disk, err := loop.Open(ctx, filepath.Join(o.dir, fmt.Sprintf("mirror-%d.img", with.first+i)), ring.DiskOptions{})
		if err != nil {
			return nil, err
		}
		disks[target.ID{0: byte(i + 1)}] = disk
	}
	var v *target.Volume
	if err := loop.Call(func() {
		disk := func(id target.ID) block.Device { return disks[id] }
		v = target.New(target.Config{Loop: loop, Disk: disk, Event: exitIfPlexFails})
	}); err != nil {
		return nil, err
	}
	return v, load(loop, v, mirrorTable(o, with, 1, tablepb.PlexState_PLEX_STATE_ACTIVE))
}

// exitIfPlexFails, since writes would wait for ever: no vold detaches the plex here.
func exitIfPlexFails(e target.Event) {
	if failed, ok := e.(target.PlexFailed); ok {
		log.Fatalf("plex %d has failed: %v; remove the files mirror-*.img, and try again", failed.Plex, failed.Err)
	}
}

// mirrorTable with the second plex in a state.
func mirrorTable(o options, with mirrorOptions, generation uint64, second tablepb.PlexState) *tablepb.Table {
	length := int64(o.used()) << 20
	m := &tablepb.Mirror{Id: make([]byte, 16), Region: with.region, Checksums: with.sums, ReadPolicy: tablepb.ReadPolicy_READ_POLICY_SELECT}
	m.Id[0] = 1
	for i, state := range []tablepb.PlexState{tablepb.PlexState_PLEX_STATE_ACTIVE, second} {
		id := target.ID{0: byte(i + 1)}
		extent := func(offset, length int64) *tablepb.Target {
			return &tablepb.Target{Length: length, Kind: &tablepb.Target_Extent{Extent: &tablepb.Extent{Disk: id[:], Offset: offset}}}
		}
		p := &tablepb.Plex{Number: uint32(i), State: state, Data: extent(0, length)}
		if i == 1 {
			p.Begun = generation &^ 1 // copies begin with even ones, and end with the next
		}
		if with.maps {
			p.Map = extent(length, target.MapLength(length, with.region))
		}
		if with.sums {
			p.Sums = extent(length+target.MapLength(length, with.region), target.SumsLength(length))
		}
		m.Plexes = append(m.Plexes, p)
	}
	return &tablepb.Table{Volume: m.Id, Name: "bench/mirror", Generation: generation, BlockSize: 4096,
		Root: &tablepb.Target{Length: length, Kind: &tablepb.Target_Mirror{Mirror: m}}}
}

func load(loop *ring.Loop, v *target.Volume, table *tablepb.Table) error {
	ready := make(chan error, 1)
	if err := loop.Do(func() {
		v.Prepare(table, func(err error) {
			if err == nil {
				v.Resume(false)
			}
			ready <- err
		})
	}); err != nil {
		return err
	}
	return <-ready
}
