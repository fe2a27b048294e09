package logformat

import "github.com/holdfast-ha/holdfast/internal/volume/replicapb"

// A Batch is writes, or one note, that the volumes do not have yet.
type Batch struct {
	From    int64
	End     Mark
	Entries []Entry
	Note    *replicapb.Note
	// Data is the batch as the log has it, or nil if it is no longer in memory.
	Data []byte
	// Users counts who needs data: the cache, the write to the log, and readers. The last one frees it.
	Users int32
	// Written is true once the log's disk has answered this batch. Earlier ones may still be under way.
	Written bool
	// Own is true if this member has sealed the batch since it last opened its log.
	Own bool
}

// Writes are its entries, unless it is a note.
func (b *Batch) Writes() []Entry {
	if b.Note != nil {
		return nil
	}
	return b.Entries
}
