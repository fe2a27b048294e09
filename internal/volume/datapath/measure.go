package datapath

import (
	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// resizable is a disk of this machine whose size may change while it is open.
type resizable interface {
	PresentSize() int64
	// Measure raises the size that Info shows to the present one.
	Measure()
}

// Measure an open disk again, so that tables and other nodes can use the space by which it has grown.
func (p *Path) Measure(q *iodpb.MeasureRequest, done func(*iodpb.MeasureResponse, error)) {
	id, err := IDOf(q.Disk)
	if err != nil {
		done(nil, err)
		return
	}
	disk := p.Disks[id]
	if disk == nil || disk.Gone() {
		done(&iodpb.MeasureResponse{}, nil)
		return
	}
	measured := func(err error) {
		if err != nil {
			done(nil, refuse(Impossible, "%s can't be measured: %w", disk.Path(), err))
			return
		}
		done(&iodpb.MeasureResponse{Size: disk.Info().Size}, nil)
	}
	if remote, ok := disk.(interface{ AskSize(done func(error)) }); ok {
		remote.AskSize(measured)
		return
	}
	if own := OwnOf(disk); own != nil {
		own.measure()
	}
	measured(nil)
}

// measure the device again, if it is of a kind that can grow.
func (o *Own) measure() {
	if device, ok := o.Disk.(resizable); ok {
		device.Measure()
	}
}

// forScans is the disk at its present size, so that other nodes see that it has grown or shrunk. Those that use it
// keep the size that they know until it is measured: an older release takes another size for another disk.
func (o *Own) forScans() block.Device {
	if device, ok := o.Disk.(resizable); ok {
		return sized{o.Disk, device.PresentSize()}
	}
	return o.Disk
}

type sized struct {
	block.Device
	size int64
}

func (s sized) Info() block.Info {
	info := s.Device.Info()
	info.Size = s.size
	return info
}
