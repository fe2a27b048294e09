//go:build linux

package iod

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"time"

	"github.com/holdfast-ha/holdfast/internal/node/attach"
	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/datapath"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// guardEvery is how often the header of each disk is read. Another host that takes a group by force waits three times as long before it
// writes to the disks.
const guardEvery = time.Second

// guard the disks of this machine: I7. What other nodes use has a gate, which keeps out whoever must not write.
func (d *daemon) guard(ctx context.Context) {
	tick := time.NewTicker(guardEvery)
	defer tick.Stop()
	lapsed := false // something has ended with the lease, and there is no other one yet
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		switch over, err := d.lease.Over(); {
		case err != nil:
		case over:
			lapsed = d.lapse(ctx) || lapsed
		case lapsed: // vold may not have noticed, so it is asked to give anew what it has decided
			lapsed = false
			d.watchers.dismiss()
		}
		_ = d.inAll((*shard).lookAtDisks)
		d.forgetStamps()
	}
}

func (s *shard) lookAtDisks() {
	s.ReportFull()
	for _, disk := range s.Disks {
		if own := owned(disk); own != nil && !own.looking {
			own.looking = true // one that hangs is not asked again
			go s.look(disk, own)
		}
	}
}

// forgetStamps of the disks that no shard has any more.
func (d *daemon) forgetStamps() {
	d.placing.Lock() // no disk begins to move meanwhile
	defer d.placing.Unlock()
	ids := d.stamps.disks()
	open, busy := map[ondisk.ID]bool{}, map[ondisk.ID]bool{}
	_ = d.inAll(func(s *shard) {
		for _, id := range ids {
			open[id] = open[id] || s.Disks[target.ID(id)] != nil
			busy[id] = busy[id] || s.Has(target.ID(id))
		}
	})
	for _, id := range ids {
		if open[id] || !busy[id] {
			d.stamps.noteOpen(id, open[id])
		}
	}
}

// lapse: once the lease of this node is over nobody who uses a volume of the cluster may wait for it any more: I8. It
// says whether anything has ended.
func (d *daemon) lapse(ctx context.Context) (lapsed bool) {
	_ = d.inAll(func(s *shard) {
		withdraw := s.withdrawing(ctx, true)
		lose := func(v *datapath.Volume, done func(error)) {
			d.log.Error("the lease of this node is over: a volume ends here, and what was not flushed is lost",
				"volume", v.Name())
			withdraw(v, done)
		}
		ended := func() { d.log.Info("the lease is over: this node uses no disk of its cluster any more") }
		lapsed = s.Lapse(lose, ended) || lapsed
	})
	for _, i := range d.left.take(func(i keeper.Item) bool { return attach.Attached(i).GetShared() }) {
		go d.abandon(ctx, i)
	}
	return lapsed
}

// ownership of a disk that this host alone has.
type ownership struct {
	// importer is this host, if it alone has imported the disk's group; group is that one, as last seen.
	importer []byte
	group    ondisk.ID
	looking  bool
}

// owned is what is known of who has a disk; nil: others may use it, too.
func owned(disk datapath.Disk) *ownership {
	switch disk := disk.(type) {
	case *local:
		if disk.Gate() == nil {
			return &disk.ownership
		}
	case *away:
		if len(disk.importer) > 0 {
			return &disk.ownership
		}
	}
	return nil
}

// look whether another host has taken a disk. Its whole group is that host's then.
func (s *shard) look(disk datapath.Disk, own *ownership) {
	d := s.daemon
	header, err := ondisk.ReadIdentity(reader{s, disk}, math.MaxInt64) // its new owner may have grown it
	var gone []target.ID
	_ = s.in(func() error {
		if own.looking = false; err != nil {
			return nil // whoever uses the disk finds out
		}
		own.group = header.GroupID()
		if err = own.taken(header); err == nil {
			return nil
		}
		for id, disk := range s.Disks {
			if other := owned(disk); other != nil && (other == own || other.group == own.group) {
				other.importer = nil // it is told once
				gone = append(gone, id)
			}
		}
		return nil
	})
	if len(gone) > 0 {
		d.log.Error("a disk group was taken: its volumes end here, and what was not flushed is lost", "disk", disk.Path(), "error", err)
		if err := d.revoke(context.Background(), gone); err != nil {
			d.log.Error("the disks of a group that was taken are cut off, and still in use", "error", err)
		}
	}
}

// taken says which other host has the disk; nil: none.
func (o *ownership) taken(h *ondisk.Header) error {
	lock := h.GetLock()
	if len(o.importer) == 0 || lock.GetState() != recordpb.LockState_LOCK_STATE_HELD || bytes.Equal(lock.GetHost(), o.importer) {
		return nil
	}
	return fmt.Errorf("host %s has imported its group", lock.GetHostName())
}

// reader reads a disk for whoever is not in the loop, so that the disk is not closed meanwhile.
type reader struct {
	shard *shard
	disk  datapath.Disk
}

// ReadAt implements [io.ReaderAt].
func (r reader) ReadAt(b []byte, at int64) (int, error) {
	w := &awaited{done: make(chan struct{})}
	w.Op, w.Offset, w.Length, w.Owner = block.Read, at, int64(len(b)), w
	if err := r.shard.in(func() error {
		w.Data = r.shard.loop.Alloc(len(b))
		r.disk.Submit(&w.Request)
		return nil
	}); err != nil {
		return 0, err
	}
	<-w.done
	copy(b, w.Data)
	if err := r.shard.in(func() error { r.shard.loop.Free(w.Data); return nil }); err != nil {
		return 0, err
	}
	return len(b), w.Err
}
