//go:build linux

// Package store keeps a client's records in shared memory, where its successor finds them
// (docs/formats/cluster-fs.md). A process may die at any instruction: one word makes a record valid, or deletes it.
package store

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/client"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

const (
	magic = "HfStore1"
	// region is the address space of the header, and of each class of cells. Only what is used takes memory.
	region = 1 << 30
	// cellHeader has a record's number, its length and the length of its data.
	cellHeader = 16
	// maxSpare is how much memory free cells may keep. Fresh pages cost more than a copy does.
	maxSpare = 72 << 20
)

// cellSizes fit writes of a power of two, with their records.
var cellSizes = [...]int{
	256, 1024, 4<<10 + 512, 8<<10 + 512, 16<<10 + 512, 32<<10 + 512, 64<<10 + 512, 128<<10 + 512, 256<<10 + 512,
	512<<10 + 512, 1<<20 + 512,
}

// Size of the file that holds a store.
const Size = region * (1 + len(cellSizes))

// Store is a [client.Store].
type Store struct {
	memory []byte
	last   uint64
	cells  map[uint64]cell
	// warm are free cells that have memory, and cold those that have given it back.
	warm, cold [len(cellSizes)][]int
	spare      int
}

type cell struct{ class, index int }

// Open maps a file of [Size] bytes, and returns the records in it. A file of zeroes is an empty store.
func Open(fd int) (*Store, []client.Stored, error) {
	memory, err := unix.Mmap(fd, 0, Size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_NORESERVE)
	if err != nil {
		return nil, nil, fmt.Errorf("map the store: %w", err)
	}
	s := &Store{memory: memory, cells: map[uint64]cell{}}
	word := (*atomic.Uint64)(unsafe.Pointer(&memory[0]))
	word.CompareAndSwap(0, binary.NativeEndian.Uint64([]byte(magic)))
	if string(memory[:len(magic)]) != magic {
		return nil, nil, errors.New("another release has written the store: unmount, and mount again")
	}
	var records []client.Stored
	for class := range cellSizes {
		for index := range int(s.used(class).Load()) {
			c := cell{class, index}
			if s.number(c).Load() == 0 {
				s.free(c)
				continue
			}
			stored, err := s.read(c)
			if err != nil {
				return nil, nil, err
			}
			records = append(records, stored)
			s.cells[stored.Number], s.last = c, max(s.last, stored.Number)
		}
	}
	slices.SortFunc(records, func(a, b client.Stored) int { return cmp.Compare(a.Number, b.Number) })
	return s, records, nil
}

// used counts the cells of a class that have ever held a record.
func (s *Store) used(class int) *atomic.Uint64 {
	return (*atomic.Uint64)(unsafe.Pointer(&s.memory[8*(1+class)]))
}

func (s *Store) offset(c cell) int { return region*(1+c.class) + c.index*cellSizes[c.class] }

func (s *Store) bytes(c cell) []byte { return s.memory[s.offset(c):][:cellSizes[c.class]] }

func (s *Store) number(c cell) *atomic.Uint64 {
	return (*atomic.Uint64)(unsafe.Pointer(&s.bytes(c)[0]))
}

func (s *Store) read(c cell) (client.Stored, error) {
	b := s.bytes(c)
	length, dataLength := int(binary.NativeEndian.Uint32(b[8:])), int(binary.NativeEndian.Uint32(b[12:]))
	stored := client.Stored{Number: s.number(c).Load(), Record: &fspb.Record{}}
	if cellHeader+length+dataLength > len(b) || proto.Unmarshal(b[cellHeader:][:length], stored.Record) != nil {
		return stored, fmt.Errorf("record %d of the store is damaged", stored.Number)
	}
	stored.Data = b[cellHeader+length:][:dataLength]
	return stored, nil
}

// Put stores a record.
func (s *Store) Put(r *fspb.Record, data []byte) client.Stored {
	length := proto.Size(r)
	class, _ := slices.BinarySearch(cellSizes[:], cellHeader+length+len(data))
	c := s.allocate(class)
	b := s.bytes(c)
	binary.NativeEndian.PutUint32(b[8:], uint32(length))
	binary.NativeEndian.PutUint32(b[12:], uint32(len(data)))
	_, _ = proto.MarshalOptions{UseCachedSize: true}.MarshalAppend(b[:cellHeader], r) // it has room, and no strings
	kept := b[cellHeader+length:][:len(data):len(data)]
	copy(kept, data)
	s.last++
	s.number(c).Store(s.last)
	s.cells[s.last] = c
	return client.Stored{Number: s.last, Record: r, Data: kept}
}

func (s *Store) allocate(class int) cell {
	if n := len(s.warm[class]); n > 0 {
		c := cell{class, s.warm[class][n-1]}
		s.warm[class], s.spare = s.warm[class][:n-1], s.spare-cellSizes[class]
		return c
	}
	if n := len(s.cold[class]); n > 0 {
		c := cell{class, s.cold[class][n-1]}
		s.cold[class] = s.cold[class][:n-1]
		return c
	}
	index := int(s.used(class).Load())
	if (index+1)*cellSizes[class] > region {
		panic("the store is full: programs hold millions of open files or locks")
	}
	s.used(class).Add(1)
	return cell{class, index}
}

// Delete a record.
func (s *Store) Delete(number uint64) {
	c, ok := s.cells[number]
	if !ok {
		return
	}
	s.number(c).Store(0)
	delete(s.cells, number)
	s.free(c)
}

func (s *Store) free(c cell) {
	if s.spare > maxSpare {
		s.cool()
	}
	s.warm[c.class] = append(s.warm[c.class], c.index)
	s.spare += cellSizes[c.class]
}

// cool gives the memory of all free cells back, as far as they fill whole pages.
func (s *Store) cool() {
	page := unix.Getpagesize()
	for class, warm := range s.warm {
		for _, index := range warm {
			start := s.offset(cell{class, index})
			first, end := (start+page-1)/page*page, (start+cellSizes[class])/page*page
			if first < end {
				_ = unix.Madvise(s.memory[first:end], unix.MADV_REMOVE) // else it only stays in use
			}
		}
		s.cold[class], s.warm[class] = append(s.cold[class], warm...), nil
	}
	s.spare = 0
}
