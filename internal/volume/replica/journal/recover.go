package journal

import "github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"

// WitnessUnits is how far beyond a gap recovery looks for a batch that calls the gap durable.
const WitnessUnits = 8

// ReadBatches finds the longest run of batches after the head in which each names the one before.
func (l *Log) ReadBatches() error {
	buffer := l.loop.Alloc(int(2 * l.unit))
	defer l.loop.Free(buffer)
	for limit := l.Ring().Limit(l.applied.Offset); l.head.Offset < limit && !l.owner.Closing(); {
		from := l.head.Offset
		data := buffer[:min(int64(len(buffer)), limit-from)]
		if err := l.ReadChosen(from, data); err != nil {
			return err
		}
		for logformat.BatchHeader(data).At(l.head.Offset, l.Ring().Salt) {
			b, err := logformat.DecodeBatch(data, l.head)
			if err != nil {
				break
			}
			l.addBatch(b)
			data = data[b.End.Offset-b.From:]
		}
		if l.head.Offset == from || int64(len(data)) >= l.unit {
			break
		}
	}
	return nil
}

// CalledDurable returns the highest offset that batches beyond the head call durable.
func (l *Log) CalledDurable() (durable int64, _ error) {
	buffer := l.loop.Alloc(int(l.unit))
	defer l.loop.Free(buffer)
	end := min(l.head.Offset+WitnessUnits*l.unit, l.Ring().Limit(l.applied.Offset))
	for from := l.head.Offset; from < end; from += l.unit {
		data := buffer[:min(l.unit, end-from)]
		if err := l.readLog(from, data); err != nil {
			return 0, err
		}
		for at := 0; at < len(data); at += page {
			// An earlier epoch may have left a tail here. A later one may have begun in the gap.
			h := logformat.BatchHeader(data[at:])
			if h.At(from+int64(at), l.Ring().Salt) && !l.head.HasEnded(h.Epoch()) {
				durable = max(durable, h.Durable())
			}
		}
	}
	return durable, nil
}
