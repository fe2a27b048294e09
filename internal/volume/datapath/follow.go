package datapath

import (
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

const (
	seekFirst = 5 * time.Millisecond
	seekMost  = 250 * time.Millisecond
)

// Followed is a volume of a shared group as a disk of this node, whichever node serves it. vold names the way; what
// comes of it is found here. Without one requests wait.
type Followed struct {
	*remote.Volume
	block.Meter
	loop  block.Loop
	open  OpenWay
	asked *iodpb.Disk

	way    Way // in use
	begun  time.Duration
	giveUp func() // the search for another one; nil: none goes on
	next   block.Timer
	pause  time.Duration // before the next try
	brief  time.Duration // pause after ways that ended as soon as they were taken
}

// Way to a volume.
type Way interface {
	block.Device
	Close(done func())
}

// OpenWay tries once. done is called within the loop, and not before OpenWay has returned; a way that it brings after
// giveUp is closed.
// again: the last one has ended as soon as it was taken.
type OpenWay func(asked *iodpb.Disk, again bool, done func(Way, error)) (giveUp func())

// ownWay is one that this node serves.
type ownWay struct {
	*remote.User
	readOnly bool
}

// Info implements [block.Device].
func (w ownWay) Info() block.Info {
	info := w.User.Info()
	info.ReadOnly = info.ReadOnly || w.readOnly
	return info
}

// Close implements [Way].
func (w ownWay) Close(done func()) { w.Leave(); done() }

// Follow a volume on the way that is asked for.
func Follow(loop block.Loop, asked *iodpb.Disk, open OpenWay) (*Followed, error) {
	if err := checkWay(asked); err != nil {
		return nil, err
	}
	w := asked.Way
	f := &Followed{loop: loop, open: open}
	f.next.Fire = f.try
	f.Volume = remote.NewVolume(loop, block.Info{Size: w.Size, BlockSize: int(w.BlockSize), ReadOnly: w.ReadOnly},
		f.lost)
	f.Through, f.Standby = w.Shared, w.Standby
	return f, f.Turn(asked)
}

func checkWay(asked *iodpb.Disk) error {
	if w := asked.GetWay(); len(w.GetVolume()) != 16 || w.Size <= 0 || w.BlockSize == 0 {
		return refuse(Invalid, "a route needs a volume and its size")
	}
	return nil
}

// Turn to the way that is asked for, from now on.
func (f *Followed) Turn(asked *iodpb.Disk) error {
	if err := checkWay(asked); err != nil || proto.Equal(f.asked, asked) {
		return err
	}
	f.asked = asked
	f.Resize(asked.Way.Size)
	f.Retry()
	return nil
}

// Retry at once: something has changed.
func (f *Followed) Retry() {
	f.leave()
	f.pause, f.brief = 0, 0
	f.try()
}

// seeks the way to a volume that this node serves, and has not found it.
func (f *Followed) seeks(volume [16]byte) bool {
	return f.way == nil && len(f.asked.Addresses) == 0 && [16]byte(f.asked.Way.Volume) == volume
}

// lost: the way has ended. One that was of no use is not taken again at once: P1.
func (f *Followed) lost() {
	if f.way == nil {
		return
	}
	f.leave()
	if f.pause = 0; f.loop.Now()-f.begun < seekMost {
		f.brief = min(max(2*f.brief, seekFirst), seekMost)
	} else {
		f.brief = 0
	}
	f.loop.Set(&f.next, f.loop.Now()+f.brief)
}

func (f *Followed) try() {
	over := false
	giveUp := f.open(f.asked, f.brief > 0, func(way Way, err error) {
		switch {
		case over && err == nil:
			way.Close(func() {})
		case over:
		case err != nil, f.tooEarly(way):
			if err == nil {
				way.Close(func() {})
			}
			f.giveUp = nil
			f.pause = min(max(2*f.pause, seekFirst), seekMost)
			f.loop.Set(&f.next, f.loop.Now()+f.pause)
		default:
			f.giveUp, f.way, f.begun = nil, way, f.loop.Now()
			f.Standby = f.asked.Way.Standby
			f.Go(way, f.asked.Way.Epoch)
		}
	})
	f.giveUp = func() { over = true; giveUp() }
}

// tooEarly: this node has read in the record that it is the writer now, before the master's iod has heard of it.
func (f *Followed) tooEarly(way Way) bool {
	return f.Standby && !f.asked.Way.Standby && !f.asked.Way.ReadOnly && way.Info().ReadOnly
}

func (f *Followed) leave() {
	f.loop.Stop(&f.next)
	if f.giveUp != nil {
		f.giveUp()
		f.giveUp = nil
	}
	if f.way != nil {
		f.way.Close(func() {})
		f.way = nil
	}
}

// Path of the volume, for people.
func (f *Followed) Path() string { return f.asked.Path }

// Gone is never so: requests wait for the next way.
func (f *Followed) Gone() bool { return false }

// Common is what the lease of the node allows.
func (f *Followed) Common() bool { return true }

// Submit implements [block.Device].
func (f *Followed) Submit(r *block.Request) { f.Meter.Submit(f.loop, f.Volume, r) }

// Revoke the volume from this node: what is asked fails. The way ends, too. It would repeat a write that has no answer
// when the master lets this node in again, on top of what others have written since.
func (f *Followed) Revoke() {
	f.Fail(block.ErrFenced)
	f.leave()
}

// Close the volume; done is called when nothing of it is on its way.
func (f *Followed) Close(done func()) {
	f.leave()
	f.Volume.Close(done)
}
