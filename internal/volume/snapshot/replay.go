package snapshot

import (
	"errors"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

// replay finds the longest run of whole batches in which each names the one before.
func (l *log) replay(salt uint32, first, length int64) error {
	s, h := l.source, &l.source.header
	l.salt = salt
	l.first = first
	l.pages = length
	l.window = int(min(length, 4096))
	l.start = h.Start
	l.head = h.Start
	l.previous = h.Previous
	l.index = map[int64]*record{}
	l.batches = nil
	l.records = 0
	buffer := s.Loop.Alloc(int(min(length, 2*maxRecords)) * page)
	defer s.Loop.Free(buffer)
	var ahead []byte // what was read from the head on
	var choice block.Choice
	read := func() error {
		choice = block.Choice{}
		return s.readWith(s.toLog, ahead, l.offset(l.head), &choice)
	}
	for need := int64(1); ; {
		left := l.room(0)
		if need > left {
			return nil
		}
		if int64(len(ahead)) < need*page {
			// Most logs are empty: read further ahead the more there has been.
			ahead = buffer[:min(int64(len(buffer))/page, left, need+l.head-l.start)*page]
			err := read()
			if errors.Is(err, block.ErrIO) { // the bad page may lie beyond the end
				ahead = ahead[:need*page]
				err = read()
			}
			if err != nil {
				return err
			}
		}
		follows := s.checked(s.toLog, ahead[:page], l.offset(l.head), func() bool {
			b := decodeBatch(ahead, salt)
			return b != nil && b.at == l.head && b.previous == l.previous && (b.at < h.RunFrom || b.run == h.Run)
		})
		if sound, err := confirm(follows, &choice); !sound {
			return err
		}
		b := decodeBatch(ahead, salt)
		need = b.end - b.at
		if int64(len(ahead)) < need*page {
			continue
		}
		for _, r := range b.records {
			if r.kind&kindZero == 0 {
				sound, err := confirm(l.checked(&r, pageOf(ahead, r.at-b.at)), &choice)
				if !sound {
					return err
				}
			}
			if r.kind&kindFilled == 0 {
				s.changes.raise(r.block*page, (r.block+1)*page, h.Current)
			}
		}
		l.enter(b)
		ahead, need = ahead[need*page:], 1
	}
}

// flushedBeyondHead reports whether a batch beyond the replayed ones says that more was durable. Then the replay has
// ended at damage, and not at a torn write. The search ends where no batch begins within the length of the longest.
func (l *log) flushedBeyondHead() bool {
	const longestBatch = 1 + maxRecords
	s := l.source
	buffer := s.Loop.Alloc(maxRecords * page)
	defer s.Loop.Free(buffer)
	end := l.head + longestBatch + 1
	for at := l.head; at < min(end, l.start+l.pages); {
		pages := min(maxRecords, end-at, l.pages-at%l.pages)
		if s.readWith(s.toLog, buffer[:pages*page], l.offset(at), &block.Choice{}) != nil {
			return false // a bad page beyond the end is no reason to refuse the source
		}
		for i := range pages {
			b := decodeBatch(pageOf(buffer, i), l.salt)
			if b == nil || b.at != at+i {
				continue
			}
			if b.flushed > l.head {
				return true
			}
			end = max(end, b.end+longestBatch+1)
		}
		at += pages
	}
	return false
}
