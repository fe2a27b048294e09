package client

import (
	"time"

	"google.golang.org/protobuf/proto"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// Mappings, splice and sendfile use the kernel's pages and size without asking. So the client acts on its own.

const (
	// writeBackEvery bounds how late other nodes see what a mapping has changed.
	writeBackEvery = time.Second
	// dropPatience is how long a recall waits for the kernel to drop a file's pages.
	dropPatience = time.Second
	// An open file's size follows another node's change after minFollow. That takes the token from the writer, so the
	// time doubles up to maxFollow while the writer takes it back within busyWriter.
	minFollow  = 2 * time.Millisecond
	maxFollow  = time.Second
	busyWriter = 20 * time.Millisecond
)

// follower keeps the size of an open file current.
type follower struct {
	following               bool
	followAfter, followedAt time.Duration
}

// renewSoon is for a file of which the kernel may have a wrong size.
func (c *Client) renewSoon(f *file) {
	if f.following || f.readable == 0 || !f.kernelStale() {
		return
	}
	if c.Now()-f.followedAt > busyWriter {
		f.followAfter = 0
	}
	f.followAfter = min(max(2*f.followAfter, minFollow), maxFollow)
	f.following = true
	c.After(f.followAfter, func() { c.outdated = append(c.outdated, f) })
}

// renewOutdated takes one file at a time, since a successor finds all open files outdated.
func (c *Client) renewOutdated() {
	for {
		c.Until(func() bool { return len(c.outdated) > 0 })
		f := c.outdated[0]
		c.outdated = c.outdated[1:]
		errno := fs.OK
		if f.readable > 0 && f.kernelStale() {
			_, errno = c.GetAttr(f.handle)
		}
		f.following, f.followedAt = false, c.Now()
		if errno == fs.OK {
			c.renewSoon(f)
		}
	}
}

// awaitPagesDropped holds a recall up. A request that waits for the token may have a page locked, and ends the wait.
func (c *Client) awaitPagesDropped(f *file) {
	fs.UntilWithin(c, dropPatience, func() bool { return !c.dropping[f] && f.drops == 0 || f.waiting > 0 })
}

// awaitAllDropped waits until no mapping shows what another node has overwritten by now.
func (c *Client) awaitAllDropped() {
	losses := map[*file]uint64{}
	for f := range c.dropping {
		losses[f] = f.losses
	}
	c.Until(func() bool {
		for f, count := range losses {
			if c.dropping[f] && f.pagesAt < count {
				return false
			}
		}
		return true
	})
}

// mayHaveMappings says whether the kernel may have changed pages of any file but one.
func (c *Client) mayHaveMappings(except *file) bool {
	for f := range c.mappable {
		if f != except && f.mayHavePages() {
			return true
		}
	}
	return false
}

// writeBackMappings does each second what Linux would do after half a minute.
func (c *Client) writeBackMappings() {
	for {
		c.Until(func() bool { return len(c.mappable) > 0 })
		fs.Sleep(c, writeBackEvery)
		if c.mayHaveMappings(nil) {
			c.Outside(c.Kernel.WriteBack)
		}
	}
}

// finishPages writes the rest of a mapping's pages, or fails. Linux takes a short write of them for a whole one.
func (c *Client) finishPages(w Write, written int, errno fs.Errno) fs.Errno {
	for errno == fs.OK && written < len(w.Data) {
		w.Request = 0
		w.Offset += uint64(written)
		w.Data = w.Data[written:]
		written, errno = c.write(w)
	}
	f := c.files[w.File]
	if errno == fs.OK || f == nil {
		return errno
	}
	c.noteLoss(errno) // the keeper's write-back is a syncfs, and Linux tells that instead of a program's
	// Linux tells each descriptor at its fsync, but only the first at its close.
	for _, d := range f.opens {
		if d.isMappable() {
			d.refused = errno
		}
	}
	c.distrustKernel(f) // its pages show what is not stored
	return errno
}

// mayHaveFilledHoles says whether a mapping may have data where the server has a hole.
func (f *file) mayHaveFilledHoles() bool { return f.mappable > 0 && f.wasRead }

func (f *file) isOneHole() bool {
	return fs.IsRegular(f.attr) && f.attr.GetSize() > 0 && f.attr.GetBlocks() == 0
}

// withMappedBlocks returns the attributes of a file that is one hole. Without any block, tar would not look for data.
func (f *file) withMappedBlocks() *fspb.Attr {
	if !f.mayHaveFilledHoles() {
		return f.attr
	}
	attr := proto.CloneOf(f.attr)
	attr.Blocks = 1
	return attr
}
