package client

import (
	"time"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
)

// Linux takes an append's offset from the size that it has cached, and may cut the data into several requests. It
// marks neither the last of them, nor an append by RWF_APPEND. But it holds the file's lock from the first to the last.

// appendPatience is how long a recall waits for the next piece. The lock may be with a rename that waits for the other
// node.
const appendPatience = 2 * time.Second

// appends is what the client knows of a file's end.
type appends struct {
	// appending: the last write went to the end, and more of its call may follow.
	appending bool
	// The kernel has had the right size at this count of losses, and none below lowestEnd since.
	endAt, lowestEnd uint64
	// kernelEnd is where the kernel thinks that the last append has ended.
	kernelEnd uint64
}

// noteEnd tells that the next write of a pinned file begins with the right size.
func (f *file) noteEnd() { f.endAt, f.lowestEnd = f.losses, f.attr.GetSize() }

// offsetOf decides where a write of a pinned file goes.
func (c *Client) offsetOf(f *file, w Write) uint64 {
	offset := w.Offset
	f.appending = f.goesToEnd(w)
	if f.appending {
		offset = f.attr.GetSize()
		f.kernelEnd = w.Offset + uint64(len(w.Data))
	}
	if offset != w.Offset {
		c.distrustKernel(f)
	}
	if f.attrsAt == f.losses {
		f.noteEnd()
	}
	return offset
}

// goesToEnd asks the caller only if the offset leaves a doubt.
func (f *file) goesToEnd(w Write) bool {
	mayBeOldEnd := f.endAt != f.losses && w.Offset >= f.lowestEnd
	switch {
	case w.Offset == f.attr.GetSize():
		return true
	case w.Append, mayBeOldEnd:
		return w.Caller.Appends(w.Append)
	}
	return false
}

// BetweenWrites tells that no program is within a write of a file.
func (c *Client) BetweenWrites(h fs.Handle) {
	if f := c.files[h]; f != nil {
		f.appending = false
	}
}

// awaitWholeAppend waits until the caller may begin to return a file's token (C9). Requests go on meanwhile.
func (c *Client) awaitWholeAppend(f *file) {
	free := func() bool { return !f.returning && !f.entitled }
	whole := func() bool { return !f.appending || len(f.opens) == 0 || f.token != fs.Write }
	for c.Until(free); !whole(); c.Until(free) {
		tried := false
		c.Go(func() {
			c.Outside(func() { c.Kernel.PauseWrites(f.handle) })
			tried = true
		})
		over := func() bool { return whole() || tried }
		for busy := true; busy && !over(); {
			wasChanging, end := f.changing, f.kernelEnd
			fs.UntilWithin(c, appendPatience, over)
			busy = wasChanging || f.kernelEnd != end
		}
		f.appending = false
	}
}
