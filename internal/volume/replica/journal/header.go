package journal

import (
	"bytes"
	"errors"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// EmptyRing begins at an offset, and has all space of the volume.
func (l *Log) EmptyRing(from int64, salt uint32) *replicapb.Circle {
	return &replicapb.Circle{Lap: from, Size: l.Space(), Former: l.Space(), Floor: from, Salt: salt}
}

// WriteHeader writes one copy after the other. So a crash spoils one at most, and later damage to one does not bring an
// older header back.
func (l *Log) WriteHeader(h *replicapb.Header) error {
	b, err := logformat.EncodeHeader(l.id, h)
	if err != nil {
		return err
	}
	buffer := l.loop.Alloc(int(logformat.WholePages(int64(len(b)))))
	defer l.loop.Free(buffer)
	clear(buffer[copy(buffer, b):])
	for _, slot := range []int64{l.firstSlot, logformat.HeaderSlot - l.firstSlot} {
		if err := l.do(transfer.Request(block.Write, block.FUA, slot, buffer)); err != nil {
			return err
		}
	}
	l.header = h
	return nil
}

// LoadHeader takes the newer copy. If the log has none afterwards, torn says whether one is damaged.
func (l *Log) LoadHeader(replica []byte) (torn bool, _ error) {
	buffer := l.loop.Alloc(logformat.HeaderSlot)
	defer l.loop.Free(buffer)
	var unread error
	for _, slot := range []int64{0, logformat.HeaderSlot} {
		if _, err := l.checkedHeader(slot, buffer).Choose(); err != nil {
			unread = err
			continue
		}
		switch h, err := logformat.DecodeHeader(l.id, buffer); {
		case errors.Is(err, logformat.ErrTorn):
			torn = true
		case errors.Is(err, logformat.ErrBlank):
		case err != nil:
			return false, err
		case !bytes.Equal(h.Replica, replica):
			return false, errors.New("it belongs to another replica")
		case h.Serial >= l.header.GetSerial():
			l.header, l.firstSlot = h, logformat.HeaderSlot-slot
		}
	}
	if l.header != nil {
		return false, nil
	}
	return torn, unread
}

// Draft gives a header to a log that has none on its disk.
func (l *Log) Draft(h *replicapb.Header) { l.header = h }
