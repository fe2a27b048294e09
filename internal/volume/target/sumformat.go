package target

import (
	"encoding/binary"
	"hash/crc32"
)

const (
	sumsMagic    = "HFS1"
	journalMagic = "HFJ1"

	// sumsJournal is the length of the journal at the beginning of a plex's checksums.
	sumsJournal = 1 << 20
	// journalPage entries have room in a page of it.
	journalPage = (page - journalHeader) / 12
	// journalEntries have room in all of it, but for its first page.
	journalEntries = (sumsJournal/page - 1) * journalPage
	journalHeader  = 48

	// sumsPerPage is the number of 4 KiB blocks whose checksums one page holds.
	sumsPerPage = (page - 32) / 4
)

// SumsLength is how long the area for the checksums of a plex must be, for a mirror
// of so many bytes. What stands in a shorter one has the same place in a longer one.
func SumsLength(length int64) int64 {
	blocks := (length + page - 1) / page
	return sumsJournal + (blocks+sumsPerPage-1)/sumsPerPage*page
}

// encodeJournal fills a page of the journal with entries.
func encodeJournal(b []byte, mirror ID, epoch uint64, place int, entries []sumEntry) {
	le := binary.LittleEndian
	clear(b[:page])
	copy(b, journalMagic)
	le.PutUint64(b[8:], epoch)
	copy(b[16:], mirror[:])
	le.PutUint32(b[32:], uint32(place))
	le.PutUint32(b[36:], uint32(len(entries)))
	for i, e := range entries {
		le.PutUint64(b[journalHeader+12*i:], uint64(e.block))
		le.PutUint32(b[journalHeader+12*i+8:], e.sum)
	}
	le.PutUint32(b[4:], crc32.Checksum(b[8:page], castagnoli))
}

// decodeJournal appends the entries of a page. It returns false if the journal ends before it.
func decodeJournal(b []byte, mirror ID, epoch *uint64, place int, entries []sumEntry) ([]sumEntry, bool) {
	le := binary.LittleEndian
	n := le.Uint32(b[36:])
	belongsHere := string(b[:4]) == journalMagic && ID(b[16:32]) == mirror && le.Uint32(b[32:]) == uint32(place)
	if !belongsHere || n > journalPage || le.Uint32(b[4:]) != crc32.Checksum(b[8:page], castagnoli) {
		return entries, false
	}
	if place == 0 {
		*epoch = le.Uint64(b[8:])
	} else if le.Uint64(b[8:]) != *epoch {
		return entries, false
	}
	for i := range int(n) {
		entries = append(entries,
			sumEntry{block: int64(le.Uint64(b[journalHeader+12*i:])), sum: le.Uint32(b[journalHeader+12*i+8:])})
	}
	return entries, true
}
