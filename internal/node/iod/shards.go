//go:build linux

package iod

import (
	"cmp"
	"runtime/debug"
	"slices"
	"sync"

	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// shards returns those that run, by their numbers. None ever ends.
func (d *daemon) shards() []*shard { return *d.running.Load() }

// each calls f for all shards at once, so that none waits for another one's disks. It returns the first error.
func (d *daemon) each(f func(*shard) error) error {
	all := d.shards()
	faults := make([]error, len(all))
	var called sync.WaitGroup
	for i, s := range all {
		called.Go(func() { faults[i] = f(s) })
	}
	called.Wait()
	return cmp.Or(faults...)
}

// inAll calls f within each loop, one after the other.
func (d *daemon) inAll(f func(*shard)) error {
	for _, s := range d.shards() {
		if err := s.in(func() error { f(s); return nil }); err != nil {
			return err
		}
	}
	return nil
}

// withVolume returns the shard that has a volume. If none has, the first one can say so.
func (d *daemon) withVolume(id []byte) *shard {
	return d.search(func(s *shard) bool { return s.hasVolume(id) })
}

// withDisk is withVolume for a disk.
func (d *daemon) withDisk(b []byte) *shard {
	id, _ := datapath.IDOf(b)
	return d.search(func(s *shard) bool { return s.Disks[id] != nil })
}

func (d *daemon) search(has func(*shard) bool) *shard {
	all := d.shards()
	for _, s := range all[1:] {
		found := false
		_ = s.loop.Call(func() { found = has(s) })
		if found {
			return s
		}
	}
	return all[0]
}

// lockPlacement returns when the placement is current, and has enough loops for some items. The caller hands the items
// to their shards before it unlocks, so that the next one finds them there. Nothing waits for a disk meanwhile.
func (d *daemon) lockPlacement(items []datapath.Item) (unlock func()) {
	for {
		d.placing.Lock()
		all := d.shards()
		for i, s := range all {
			_ = s.loop.Call(func() { d.placement.Keep(i, s.Has) })
		}
		if !d.placement.Crowded(items) {
			return d.placing.Unlock
		}
		d.placing.Unlock()
		d.startShard(len(all))
	}
}

// startShard with this number, unless somebody else has. It needs memory, and that may wait for a volume whose next
// table is being placed. So it does not hold the placement meanwhile.
func (d *daemon) startShard(number int) {
	d.starting.Lock()
	defer d.starting.Unlock()
	if len(d.shards()) > number {
		return
	}
	options := d.options.Loop
	options.Late = true
	loop, err := ring.Start(options)
	if err != nil {
		d.log.Warn("iod can't start another loop, so further disk groups share those that run", "error", err)
		d.placing.Lock()
		defer d.placing.Unlock()
		d.placement.Limit()
		return
	}
	d.addShard(loop)
}

func (d *daemon) addShard(loop *ring.Loop) {
	s := d.newShard(loop)
	d.placing.Lock()
	defer d.placing.Unlock()
	d.diskServers.Lock()
	defer d.diskServers.Unlock()
	for _, server := range d.diskServers.byAddress {
		server.Join(s.diskServerConfig())
	}
	all := append(slices.Clone(d.shards()), s)
	d.running.Store(&all)
	d.placement.AddLoop()
	debug.SetMemoryLimit(int64(d.memory.heap * len(all)))
}
