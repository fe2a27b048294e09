//go:build linux

package fuse

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// The layout of a journal, which docs/formats/keeper.md describes.
const (
	journalMagic = "HFFUSEJ1"
	// A slot has the first bytes of a request, and then where in the journal the rest of it is.
	slotSize = 128
	slotsAt  = slotSize
	dataAt   = 32 << 10
	// JournalSize has room for three of the longest writes.
	JournalSize = dataAt + 3*MaxWrite
)

// A Journal has each request from the moment at which the kernel gives it away until it is answered. Its memory is a
// file that outlives the server. It stands in for the kernel's own repetition, which came with Linux 6.9.
//
// It is a [Conn] in front of the kernel's. The kernel writes straight into it, so no death falls between two steps.
type Journal struct {
	kernel Conn
	file   int
	memory []byte
	// entries are the unanswered requests, in the order of their data.
	entries []entry
	free    []int // slots
	// left are those that a predecessor has not answered and that were not read again yet, the oldest first.
	left []entry
}

type entry struct {
	unique   uint64
	slot     int
	from, to int // its data
}

// NewJournal returns an empty one.
func NewJournal(kernel Conn) (*Journal, error) {
	file, err := unix.MemfdCreate("holdfast-requests", unix.MFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("fuse: make a journal: %w", err)
	}
	_, err = unix.Pwrite(file, []byte(journalMagic), 0)
	if err == nil {
		err = unix.Fallocate(file, 0, 0, JournalSize) // no request may have to wait for memory
	}
	if err != nil {
		_ = unix.Close(file)
		return nil, fmt.Errorf("fuse: make a journal: %w", err)
	}
	return OpenJournal(kernel, file)
}

// OpenJournal takes over the file of a server that has ended. Read first returns what that one has left unanswered.
func OpenJournal(kernel Conn, file int) (*Journal, error) {
	memory, err := mapJournal(file)
	if err != nil {
		_ = unix.Close(file)
		return nil, fmt.Errorf("fuse: open the journal: %w", err)
	}
	j := &Journal{kernel: kernel, file: file, memory: memory, entries: make([]entry, 0, maxBackground)}
	for slot := range maxBackground {
		// The predecessor may have died between its answer and the clearing of the slot.
		if e, used := j.entryAt(slot); used && awaited(kernel, e.unique) {
			j.entries = append(j.entries, e)
		} else {
			j.clear(slot)
		}
	}
	j.left = slices.Clone(j.entries)
	slices.SortFunc(j.left, func(a, b entry) int { return cmp.Compare(a.unique, b.unique) })
	slices.SortFunc(j.entries, byData)
	return j, nil
}

func byData(a, b entry) int { return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.to, b.to)) }

func mapJournal(file int) ([]byte, error) {
	magic := make([]byte, len(journalMagic))
	var stat unix.Stat_t
	_, err := unix.Pread(file, magic, 0)
	if err = errors.Join(err, unix.Fstat(file, &stat)); err != nil {
		return nil, err
	}
	if !bytes.Equal(magic, []byte(journalMagic)) || stat.Size != JournalSize {
		return nil, errors.New("a newer release has written it")
	}
	return unix.Mmap(file, 0, JournalSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_POPULATE)
}

// awaited says whether the kernel waits for the answer to a request. It asks the kernel to repeat an interrupt of it,
// which changes nothing, and fails with ENOENT only if there is no such request.
func awaited(kernel Conn, unique uint64) bool {
	if unique&interruptBit != 0 {
		return false
	}
	var out [outHeaderSize]byte
	putOut(out[:], unique|interruptBit, syscall.EAGAIN, 0)
	_, err := kernel.Write(out[:], nil)
	return !errors.Is(err, syscall.ENOENT)
}

// File is the descriptor that a successor needs. It stays the journal's.
func (j *Journal) File() int { return j.file }

// Close the journal, but not the kernel's connection.
func (j *Journal) Close() error { return errors.Join(unix.Munmap(j.memory), unix.Close(j.file)) }

func (j *Journal) slot(n int) []byte { return j.memory[slotsAt+n*slotSize:][:slotSize] }

func (j *Journal) entryAt(slot int) (e entry, used bool) {
	h := parseHeader(j.slot(slot))
	from := int(order.Uint32(j.slot(slot)[writeHeader:]))
	return entry{unique: h.unique, slot: slot, from: from, to: from + max(0, int(h.length)-writeHeader)}, h.length != 0
}

func (j *Journal) clear(slot int) {
	order.PutUint32(j.slot(slot), 0) // the request's length
	j.free = append(j.free, slot)
}

// gap returns the first place where the longest write fits, and whether there is one.
func (j *Journal) gap() (at int, found bool) {
	at = dataAt
	for _, e := range j.entries {
		if e.from == e.to {
			continue
		}
		if e.from-at >= MaxWrite {
			break
		}
		at = e.to
	}
	return at, JournalSize-at >= MaxWrite
}

// hasRoom says whether Read may be called. It may whenever all requests are answered.
func (j *Journal) hasRoom() bool {
	_, found := j.gap()
	return len(j.left) > 0 || found && len(j.free) > 0
}

// Read implements [Conn].
func (j *Journal) Read(head, data []byte) (int, error) {
	if len(j.left) > 0 {
		e := j.left[0]
		j.left = j.left[1:]
		return j.copyOut(e, head, data), nil
	}
	slot := j.free[len(j.free)-1]
	at, _ := j.gap()
	order.PutUint32(j.slot(slot)[writeHeader:], uint32(at))
	if _, err := j.kernel.Read(j.slot(slot)[:writeHeader], j.memory[at:][:MaxWrite]); err != nil {
		return 0, err
	}
	j.free = j.free[:len(j.free)-1]
	e, _ := j.entryAt(slot)
	n := j.copyOut(e, head, data)
	if op := parseHeader(head).op; op == opForget || op == opBatchForget { // these get no answer
		j.clear(slot)
		return n, nil
	}
	place, _ := slices.BinarySearchFunc(j.entries, e, byData)
	j.entries = slices.Insert(j.entries, place, e)
	return n, nil
}

// copyOut gives the session a copy: a disk that hangs may keep the memory of a write, and that must not be ours.
func (j *Journal) copyOut(e entry, head, data []byte) int {
	copy(head, j.slot(e.slot)[:writeHeader])
	copy(data, j.memory[e.from:e.to])
	return int(parseHeader(head).length)
}

// Write implements [Conn].
func (j *Journal) Write(head, data []byte) (int, error) {
	n, err := j.kernel.Write(head, data)
	unique := order.Uint64(head[8:]) // of a notification: 0
	if i := slices.IndexFunc(j.entries, func(e entry) bool { return e.unique == unique }); i >= 0 {
		j.clear(j.entries[i].slot)
		j.entries = slices.Delete(j.entries, i, i+1)
	}
	return n, err
}
