// Package block is the vocabulary of the data path: a [Request], the [Device]
// that serves it, and the [Loop] in which both live.
//
// All parts of one volume — its targets, its disks, its exports — run in one
// loop: one goroutine that takes events in turn. So nothing on this floor locks,
// and the same targets run on a real ring of the kernel and on virtual disks in
// virtual time. Layers stack by implementing Device above another Device.
//
// Promises of every Device, which blocktest.All tries:
//
//	B1  A request is completed exactly once, by [Loop.Complete]: from the loop, never from within Submit.
//	B2  From Submit to completion the request and its memory belong to the device. It never changes the Data of
//	    a Write, and nobody else does: what is written to several copies is the same.
//	B3  What a completed Write or Zero has left is seen by every Read that is submitted afterwards.
//	B4  It is durable once a Flush that was submitted after that completion has succeeded, or at once if it had FUA.
//	    A Flush that fails makes no promise for any write since the last good one; repeating it does not help.
//	B5  After an error each block of the range has its old content or the new one. A block, of [Info.BlockSize] bytes,
//	    is the largest unit that is never torn by a crash.
//	B6  Requests in flight at the same time whose ranges overlap are done in any order, whole block by whole block.
//	    Only [Info.Ordered] devices leave all copies alike after overlapping writes.
//	B7  A disk that hangs gives a request back with ErrGone soon after its time, if it can. The request's memory is the
//	    owner's again, with the same content, whatever the disk still does with it; and what is submitted later for the
//	    same range of the disk is not overtaken by a write that was given back. Until the disk has answered that request,
//	    others that have a time do not wait for theirs: a hang costs one pause.
//	B8  What Status calls zeroes has read as zeroes, without an error, at some moment while the device had the
//	    request. A device that is not sure says data.
//
// What the caller owes: offsets and lengths are multiples of BlockSize and within
// Size, and Data of reads and writes begins at a multiple of [Align].
package block

import (
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
)

// Align is what the memory of requests is aligned to: the page, which is enough for direct I/O to any disk.
const Align = 4096

// Op is what a request asks for. The zero value is none.
type Op uint8

const (
	// Read fills Data.
	Read Op = iota + 1
	// Write stores Data.
	Write
	// Flush makes all writes durable that were completed before it was submitted. It has no range.
	Flush
	// Zero makes the range read as zeroes, on every copy.
	Zero
	// Status appends to Extents what the range is made of.
	Status
)

func (o Op) String() string {
	if o < Read || o > Status {
		return fmt.Sprintf("op %d", uint8(o))
	}
	return [...]string{"read", "write", "flush", "zero", "status"}[o-Read]
}

// Flags change how an operation is done.
type Flags uint8

const (
	// FUA: a Write or Zero is durable when it completes.
	FUA Flags = 1 << iota
	// Unmap: Zero may give the space back.
	Unmap
	// Fast: Zero fails with ErrNotFast rather than being as slow as writing.
	Fast
	// Hint, with Unmap and Fast: nobody needs the zeroes, so the range may read as anything afterwards. A layer that
	// relies on them does not pass it on.
	Hint
	// Offered: the Data of a Read comes filled with what the range may have had. A layer whose checksums prove that
	// writes it back instead of reading. All others just read.
	Offered
	// Background: a copy or a scrub asks, not a user. The request gives way to the users of its disk.
	Background
	// Probe: the request is to show how fast its disk is, so it waits for no other volume.
	Probe
)

// A Request is one operation. Its submitter embeds it in what it must remember,
// implements [Owner] there, and reuses both: no request allocates.
type Request struct {
	Op     Op
	Flags  Flags
	Offset int64 // bytes
	Length int64 // bytes; of reads and writes it is len(Data)
	Data   []byte

	// Until points to the time up to which the submitter waits, because others have what it needs; nil, or 0 there: for as long as
	// it takes. It may be set at any time before the completion. See B7.
	Until *time.Duration

	// Choice lets the submitter of a Read choose among the copies of a mirror; nil: the mirror chooses.
	Choice *Choice

	// Extents is the answer to Status: in order, without gaps, from Offset on. It may end early, not before the first extent.
	Extents []Extent

	// Err is the outcome, valid from Complete on.
	Err error
	// Disk names, for package target, the disk that has got the request; of one that was cut, the disk that Err is
	// from.
	Disk *[16]byte
	// Owner is told of the completion.
	Owner Owner

	// Next links requests in queues of whoever has the request; a device leaves it nil at completion.
	Next *Request
}

// End of the range.
func (r *Request) End() int64 { return r.Offset + r.Length }

// An Owner has submitted a request.
type Owner interface {
	// Completed runs in the loop. r belongs to the owner again.
	Completed(r *Request)
}

// An Extent is a range of one kind.
type Extent struct {
	Length int64
	// Hole: no space is allocated. Zero: it reads as zeroes.
	Hole, Zero bool
}

// A Device serves requests.
type Device interface {
	Submit(r *Request)
	// Info is constant while the device is in use; a device that grows is replaced. Only a disk's Size rises, when the
	// disk is measured again.
	Info() Info
}

// Info is what a device can do.
type Info struct {
	Size      int64 // bytes
	BlockSize int   // bytes: 512 or 4096
	ReadOnly  bool
	// Rotating: it has heads that seek.
	Rotating bool
	// Remote: some of it lies on another node.
	Remote bool
	// Ordered: overlapping writes in flight leave one outcome on all copies.
	Ordered bool
	// FastZero: Zero costs much less than a Write of the same length.
	FastZero bool
	// Sparse: Status can tell holes, in some of it at least.
	Sparse bool
}

// Check says what is wrong with a request that came from outside. Devices do not check.
func (i Info) Check(r *Request) error {
	switch block := int64(i.BlockSize); {
	case r.Op == Flush:
		return nil
	case r.Op < Read || r.Op > Status:
		return ErrInvalid
	case r.Offset < 0 || r.Length <= 0 || r.Offset%block != 0 || r.Length%block != 0:
		return ErrInvalid
	case i.ReadOnly && (r.Op == Write || r.Op == Zero):
		return ErrReadOnly
	case r.Length > i.Size || r.Offset > i.Size-r.Length:
		if r.Op == Write || r.Op == Zero {
			return ErrNoSpace
		}
		return ErrInvalid
	}
	return nil
}

// The classes of errors. Devices wrap them with what they know.
var (
	// ErrInvalid: the request is outside of the device or not of whole blocks.
	ErrInvalid = errors.New("invalid request")
	// ErrIO: the medium has failed for this range. Another copy may have it.
	ErrIO = errtag.IO.Errorf("input/output error")
	// ErrGone: the device as a whole can't be reached.
	ErrGone = errtag.Gone.Errorf("device is gone")
	// ErrReadOnly: the device takes no writes.
	ErrReadOnly = errtag.ReadOnly.Errorf("read-only")
	// ErrNoSpace: a write beyond the end, or a file's disk is full.
	ErrNoSpace = errtag.NoSpace.Errorf("no space left")
	// ErrFenced: the node may no longer write; retrying can't help.
	ErrFenced = errtag.Fenced.Errorf("fenced")
	// ErrNotFast: Zero with Fast would be slow.
	ErrNotFast = errors.New("not fast")
)

// A Loop is where devices live. Every method is called from within the loop.
type Loop interface {
	// Now is the time since boot, suspended time included. It stands still during one event.
	Now() time.Duration
	// Complete ends a request: after the current event, in the order of the calls, its owner is told.
	Complete(r *Request, err error)
	// Set has t.Fire called once at the given time or soon after it, in place of the time set before. It allocates nothing.
	Set(t *Timer, at time.Duration)
	// Stop a timer; it is no error if it is not set.
	Stop(t *Timer)
	// Alloc returns locked, aligned memory of n bytes, with any content. The caller bounds what it has at a time.
	Alloc(n int) []byte
	// Free takes back what Alloc returned.
	Free(b []byte)
}

// A Timer belongs to whoever embeds it. The zero value is not set.
type Timer struct {
	Fire func()
	// At and Index are the loop's: the time that is set, and 1 + its place in the heap (0: not set).
	At    time.Duration
	Index int
}
