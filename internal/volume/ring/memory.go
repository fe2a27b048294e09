package ring

import (
	"fmt"
	"math/bits"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
)

const (
	page = block.Align
	// orders of blocks: 4 KiB to 64 MiB.
	orders = 15
	// kept blocks of each order that are not joined with their neighbours: the next request takes one, still in
	// the processor's cache.
	kept = 64
)

// arena is locked memory in blocks of powers of two.
type arena struct {
	regions []*region
	// spare is for who can't wait when the regions are full; nil: its successor is on its way.
	spare *region
	// fresh pages for renew, and how many bytes it has lacked.
	fresh     []byte
	unrenewed int
	// initial size, and what was reserved beyond it
	initial, reserved int
	// grown is told of each new region, short that the spare one is in use now.
	grown func(n int, mem []byte)
	short func()
}

// region is one mapping, a buddy system.
type region struct {
	all    []byte // the mapping; mem is its aligned part
	mem    []byte
	base   uintptr
	locked bool
	pages  []pageState
	heads  [orders]int32 // first free block of each order, -1: none
	kept   [orders][]int32
	// registered with io_uring, which has pinned it.
	registered bool
}

// pageState of the first page of a block.
type pageState struct {
	next, prev int32
	order      int8 // -1: no block begins here
	free       bool
}

const hugePage = 2 << 20

// regionSize that has room for a block of n bytes.
func regionSize(n int) int { return max(hugePage, 1<<bits.Len(uint(n-1))) }

// newRegion with room for a block of n bytes. It can wait for the writeback of volumes.
func newRegion(n int) (*region, error) {
	size := regionSize(n)
	// More address space, to begin where a huge page does.
	all, err := unix.Mmap(-1, 0, size+hugePage, unix.PROT_READ|unix.PROT_WRITE,
		unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_NORESERVE)
	if err != nil {
		return nil, fmt.Errorf("%d MiB of memory for requests: %w", size>>20, err)
	}
	skip := int(-uintptr(unsafe.Pointer(&all[0])) & (hugePage - 1))
	mem := all[skip : skip+size : skip+size]
	_ = unix.Madvise(mem, unix.MADV_HUGEPAGE) // only faster
	r := &region{all: all, mem: mem, base: uintptr(unsafe.Pointer(&mem[0])), pages: make([]pageState, size/page)}
	r.locked = lock(mem)
	for i := range r.pages {
		r.pages[i].order = -1
	}
	for o := range r.heads {
		r.heads[o] = -1
		r.kept[o] = make([]int32, 0, kept)
	}
	top := min(orders-1, bits.Len(uint(size/page))-1)
	for at := 0; at < size/page; at += 1 << top {
		r.push(int32(at), top)
	}
	return r, nil
}

// lock memory, or at least have its pages.
func lock(mem []byte) bool {
	if unix.Mlock(mem) == nil {
		return true
	}
	for i := 0; i < len(mem); i += page {
		mem[i] = 0
	}
	return false
}

func (r *region) unmap() { _ = unix.Munmap(r.all) }

// start with a region of n bytes, and a spare one.
func (a *arena) start(n int) error {
	first, err := newRegion(n)
	if err != nil {
		return err
	}
	a.add(first)
	a.initial = len(first.mem)
	a.spare, err = newRegion(a.spareSize())
	return err
}

func (a *arena) spareSize() int { return max(hugePage, a.initial/8) }

func (a *arena) add(r *region) {
	a.regions = append(a.regions, r)
	if a.grown != nil {
		a.grown(len(a.regions)-1, r.mem)
	}
}

// grow by a region that has room for a block of n bytes. Only when the spare one does not do, the loop has to wait.
func (a *arena) grow(n int) error {
	if a.spare != nil && n <= len(a.spare.mem) {
		a.add(a.spare)
		a.spare = nil
		a.short()
		return nil
	}
	r, err := newRegion(n)
	if err == nil {
		a.add(r)
	}
	return err
}

// lacks returns how many of the reserved bytes are not there yet.
func (a *arena) lacks() int {
	missing := a.initial + a.reserved
	for _, r := range a.regions {
		missing -= len(r.mem)
	}
	return max(missing, 0)
}

func (a *arena) unmap() {
	for _, r := range a.regions {
		r.unmap()
	}
	if a.spare != nil {
		a.spare.unmap()
	}
	a.regions, a.spare = nil, nil
}

// has a free block of n bytes.
func (a *arena) has(n int) bool {
	order := orderOf(n)
	if order >= orders {
		return false
	}
	for _, r := range a.regions {
		if len(r.kept[order]) > 0 || r.hasFree(order) || r.joinKept() && r.hasFree(order) {
			return true
		}
	}
	return false
}

// hasFree says whether cut would find a block.
func (r *region) hasFree(order int) bool {
	for _, head := range r.heads[order:] {
		if head >= 0 {
			return true
		}
	}
	return false
}

func orderOf(n int) int { return bits.Len(uint(max(n, 1)-1) / page) }

func (a *arena) alloc(n int) ([]byte, error) {
	order := orderOf(n)
	if order >= orders {
		return nil, fmt.Errorf("a request wants %d bytes of memory", n)
	}
	for {
		for _, r := range a.regions {
			if at := r.take(order); at >= 0 {
				return r.mem[int(at)*page : int(at)*page+n : int(at+1<<order)*page], nil
			}
		}
		if err := a.grow(page << order); err != nil {
			return nil, err
		}
	}
}

func (a *arena) free(b []byte) {
	at := uintptr(unsafe.Pointer(unsafe.SliceData(b)))
	r, _ := a.find(at)
	if r == nil || (at-r.base)%page != 0 {
		panic("ring: memory is freed that no Alloc has returned")
	}
	i := int32((at - r.base) / page)
	p := &r.pages[i]
	if p.order < 0 || p.free {
		panic("ring: memory is freed twice")
	}
	p.free = true
	o := int(p.order)
	if len(r.kept[o]) < kept>>max(0, o-4) {
		r.kept[o] = append(r.kept[o], i)
		return
	}
	r.join(i, o)
}

// find the region of an address, and its number.
func (a *arena) find(at uintptr) (*region, int) {
	for i, r := range a.regions {
		if at-r.base < uintptr(len(r.mem)) {
			return r, i
		}
	}
	return nil, -1
}

// take a block of an order; -1: there is none.
func (r *region) take(order int) int32 {
	if k := r.kept[order]; len(k) > 0 {
		at := k[len(k)-1]
		r.kept[order] = k[:len(k)-1]
		r.pages[at].free = false
		return at
	}
	at := r.cut(order)
	if at < 0 && r.joinKept() {
		at = r.cut(order)
	}
	return at
}

// cut a block of an order from the smallest that is large enough.
func (r *region) cut(order int) int32 {
	o := order
	for r.heads[o] < 0 {
		if o++; o == orders {
			return -1
		}
	}
	at := r.heads[o]
	r.unlink(at)
	for o > order {
		o--
		r.push(at+1<<o, o)
	}
	r.pages[at].order, r.pages[at].free = int8(order), false
	return at
}

// joinKept gives up what was kept.
func (r *region) joinKept() (any bool) {
	for o := range r.kept {
		for _, at := range r.kept[o] {
			r.join(at, o)
			any = true
		}
		r.kept[o] = r.kept[o][:0]
	}
	return any
}

// join a free block with its free neighbours.
func (r *region) join(at int32, order int) {
	for order < orders-1 {
		buddy := at ^ 1<<order
		// A kept block is free but in no list: its links say so.
		if int(buddy) >= len(r.pages) || !r.pages[buddy].free || int(r.pages[buddy].order) != order || r.pages[buddy].next == unlinked {
			break
		}
		r.unlink(buddy)
		r.pages[max(at, buddy)].order = -1
		at = min(at, buddy)
		order++
	}
	r.push(at, order)
}

// unlinked marks blocks that are in no list of free ones.
const unlinked = -2

func (r *region) push(at int32, order int) {
	head := r.heads[order]
	r.pages[at] = pageState{next: head, prev: -1, order: int8(order), free: true}
	if head >= 0 {
		r.pages[head].prev = at
	}
	r.heads[order] = at
}

func (r *region) unlink(at int32) {
	p := &r.pages[at]
	if p.prev >= 0 {
		r.pages[p.prev].next = p.next
	} else {
		r.heads[p.order] = p.next
	}
	if p.next >= 0 {
		r.pages[p.next].prev = p.prev
	}
	p.next, p.prev, p.free = unlinked, unlinked, false
}
