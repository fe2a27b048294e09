//go:build linux

package iod

import (
	"bytes"
	"context"
	"fmt"
	"math"
	"slices"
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
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		if over, err := d.lease.Over(); err == nil {
			d.lapse(ctx, over)
		}
		_ = d.in(func() error {
			d.ReportFull()
			d.stamps.forgetClosed(func(id ondisk.ID) bool { return d.Disks[target.ID(id)] != nil })
			for _, disk := range d.Disks {
				if own := owned(disk); own != nil && !own.looking {
					own.looking = true // one that hangs is not asked again
					go d.look(disk, own)
				}
			}
			return nil
		})
	}
}

// lapse: once the lease of this node is over nobody who uses a volume of the cluster may wait for it any more: I8. vold
// may not have noticed: with the next lease it is asked to give anew what it has decided.
func (d *daemon) lapse(ctx context.Context, over bool) {
	var left []keeper.Item
	_ = d.in(func() error {
		if !over {
			for w := range d.watchers {
				if d.lapsed {
					d.dismiss(w)
				}
			}
			d.lapsed = false
			return nil
		}
		withdraw := d.withdrawing(ctx, true)
		lose := func(v *datapath.Volume, done func(error)) {
			d.log.Error("the lease of this node is over: a volume ends here, and what was not flushed is lost",
				"volume", v.Name())
			withdraw(v, done)
		}
		if d.Lapse(lose, func() { d.log.Info("the lease is over: this node uses no disk of its cluster any more") }) {
			d.lapsed = true
		}
		d.left = slices.DeleteFunc(d.left, func(i keeper.Item) bool {
			common := attach.Attached(i).GetShared()
			if common {
				left = append(left, i)
			}
			return common
		})
		return nil
	})
	for _, i := range left {
		go func() {
			if err := d.devices.Abandon(ctx, i); err != nil {
				d.log.Error("a block device without a volume can't be removed", "was", i.Name, "error", err)
			}
		}()
	}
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
func (d *daemon) look(disk datapath.Disk, own *ownership) {
	header, err := ondisk.ReadIdentity(reader{d, disk}, math.MaxInt64) // its new owner may have grown it
	var gone []target.ID
	_ = d.in(func() error {
		if own.looking = false; err != nil {
			return nil // whoever uses the disk finds out
		}
		own.group = header.GroupID()
		if err = own.taken(header); err == nil {
			return nil
		}
		for id, disk := range d.Disks {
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
	d    *daemon
	disk datapath.Disk
}

// ReadAt implements [io.ReaderAt].
func (r reader) ReadAt(b []byte, at int64) (int, error) {
	w := &awaited{done: make(chan struct{})}
	w.Op, w.Offset, w.Length, w.Owner = block.Read, at, int64(len(b)), w
	if err := r.d.in(func() error {
		w.Data = r.d.loop.Alloc(len(b))
		r.disk.Submit(&w.Request)
		return nil
	}); err != nil {
		return 0, err
	}
	<-w.done
	copy(b, w.Data)
	if err := r.d.in(func() error { r.d.loop.Free(w.Data); return nil }); err != nil {
		return 0, err
	}
	return len(b), w.Err
}
