package journal

import (
	"errors"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/transfer"
)

// The log may lie on a mirror that can't tell which copy is right. The log's checksums can.

// readPlace reads bytes of the log's volume.
func (l *Log) readPlace(at int64, data []byte, choice *block.Choice) error {
	q := transfer.Request(block.Read, 0, at, data)
	q.Choice = choice
	return l.do(q)
}

func (l *Log) readLogWith(offset int64, data []byte, choice *block.Choice) error {
	t := transfer.New(l.fibers)
	for _, q := range l.Requests(block.Read, 0, offset, data) {
		q.Choice = choice
		t.Submit(l.owner.Submit, q)
	}
	return t.Drain(0)
}

// readLog reads any copy of a range. The caller verifies what it uses.
func (l *Log) readLog(offset int64, data []byte) error {
	return l.readLogWith(offset, data, &block.Choice{})
}

func (l *Log) checkedHeader(slot int64, buffer []byte) block.Checked {
	return block.Checked{
		Read: func(c *block.Choice) error { return l.readPlace(slot, buffer, c) },
		Sound: func() bool {
			_, err := logformat.DecodeHeader(l.id, buffer)
			return !errors.Is(err, logformat.ErrBlank) && !errors.Is(err, logformat.ErrTorn)
		},
	}
}

func (l *Log) checkedMapPage(number int, p []byte) block.Checked {
	return block.Checked{
		Read:  func(c *block.Choice) error { return l.readPlace(logformat.MapStart+int64(number)*page, p, c) },
		Sound: func() bool { return logformat.DecodeMapPage(l.id, number, nil, p) },
	}
}

func (l *Log) checkedBatchHeader(offset int64, p []byte) block.Checked {
	return block.Checked{
		Read:  func(c *block.Choice) error { return l.readLogWith(offset, p[:page], c) },
		Sound: func() bool { return logformat.BatchHeader(p).At(offset, l.Ring().Salt) },
	}
}

// checkedEntry is the data of an entry, in whole pages.
func (l *Log) checkedEntry(offset int64, data []byte, length, sum uint32) block.Checked {
	return block.Checked{
		Read:  func(c *block.Choice) error { return l.readLogWith(offset, data, c) },
		Sound: func() bool { return logformat.Checksum(0, data[:length]) == sum },
	}
}

// eachEntry calls f with the data of each entry of a batch, and its offset in the log, for as long as f returns true.
// The batch header is sound, and data has room for the whole batch.
func (l *Log) eachEntry(data []byte, f func(offset, length int64, c block.Checked) bool) {
	h, at := logformat.BatchHeader(data), int64(page)
	for i := range h.Count() {
		e := h.Entry(i)
		if e.Flags&logformat.FlagZero != 0 {
			continue
		}
		end := at + logformat.WholePages(int64(e.Length))
		if end > min(h.Length(), int64(len(data))) {
			return
		}
		if !f(h.Offset()+at, end-at, l.checkedEntry(h.Offset()+at, data[at:end], e.Length, e.Sum)) {
			return
		}
		at = end
	}
}

// confirm a range that was read as a part of a longer one. Only a start must leave doubtful copies alike: later reads
// know which batches there are.
func (l *Log) confirm(c block.Checked, read *block.Choice) (sound bool, err error) {
	sound = c.Sound()
	if read.Doubtful && !l.owner.Recovered() || !sound && read.Copies > 1 {
		return c.Choose()
	}
	return sound, nil
}

// ReadChosen reads the batches from an offset on, each part from a sound copy if there is one.
func (l *Log) ReadChosen(offset int64, data []byte) error {
	choice := &block.Choice{}
	err := l.readLogWith(offset, data, choice)
	for sound := choice.Copies > 1 || choice.Doubtful; sound && err == nil && len(data) >= page; {
		sound, err = l.confirm(l.checkedBatchHeader(offset, data), choice)
		length := logformat.BatchHeader(data).Length()
		if !sound || length < page || length > int64(len(data)) {
			break
		}
		l.eachEntry(data, func(_, _ int64, c block.Checked) bool {
			sound, err = l.confirm(c, choice)
			return sound
		})
		offset, data = offset+length, data[length:]
	}
	return err
}

// readMapPages reads pages of the change map, each from a sound copy if there is one.
func (l *Log) readMapPages(first int, buffer []byte) error {
	choice := &block.Choice{}
	err := l.readPlace(logformat.MapStart+int64(first)*page, buffer, choice)
	for i := 0; err == nil && i < len(buffer)/page; i++ {
		_, err = l.confirm(l.checkedMapPage(first+i, buffer[i*page:][:page]), choice)
	}
	return err
}

// maxLogReaders bounds the buffers of reads that need the log's disk.
const maxLogReaders = 4

// ReadPiece from the log's disk into a request.
func (l *Log) ReadPiece(p logformat.Piece, q *block.Request) error {
	l.fibers.Until(func() bool { return l.readers < maxLogReaders })
	l.readers++
	defer func() { l.readers-- }()
	at := p.Batch.From + int64(p.At)
	buffer := l.loop.Alloc(int(logformat.WholePages(int64(p.Length))))
	defer l.loop.Free(buffer)
	if at >= l.Ring().Floor {
		if _, err := l.checkedEntry(at, buffer, p.Length, p.Sum).Choose(); err != nil {
			return err
		}
	}
	if logformat.Checksum(0, buffer[:p.Length]) != p.Sum {
		return fmt.Errorf("%w: the log is damaged at offset %d", block.ErrIO, at)
	}
	p.Copy(q, buffer, 0)
	return nil
}
