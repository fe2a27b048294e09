package client

import (
	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

const (
	// minCopy is where a copy on the server pays, although it waits for the disks.
	minCopy = 256 << 10
	// maxCopy bounds how long others wait for the two files, if XFS can't share their blocks.
	maxCopy = 256 << 20
)

// Write is a request to write.
type Write struct {
	Request uint64
	File    fs.Handle
	Offset  uint64
	Data    []byte
	Caller  Caller
	// Append: the descriptor has O_APPEND.
	Append bool
	// Direct: the data have passed the kernel's pages by.
	Direct bool
	// Mapped: it is a page of a mapping, which never makes a file longer.
	Mapped bool
	// Sync is O_SYNC, and with DataOnly O_DSYNC.
	Sync, DataOnly bool
}

// Write returns how many bytes it has taken.
func (c *Client) Write(w Write) (written int, errno fs.Errno) {
	if o := c.repeated(w.Request); o != nil {
		written, errno = int(o.GetCount()), o.GetErrno()
	} else {
		written, errno = c.write(w)
	}
	if w.Mapped {
		return len(w.Data), c.finishPages(w, written, errno)
	}
	return written, errno
}

func (c *Client) write(w Write) (written int, _ fs.Errno) {
	errno := c.with(w.File, fs.Write, func(f *file) fs.Errno {
		if f.broken != 0 {
			return fs.EIO
		}
		f.paged = f.paged || !w.Direct
		data := w.Data
		if size := f.attr.GetSize(); w.Mapped {
			data = data[:min(uint64(len(data)), size-min(size, w.Offset))]
		} else {
			w.Offset = c.offsetOf(f, w)
			if errno := c.clearPrivileges(f, w.Caller); errno != fs.OK {
				return errno
			}
		}
		write := &fspb.Change{File: w.File, Flush: w.Sync, Kind: &fspb.Change_Write{Write: w.Offset}}
		syncFollows := f.wrote() && !w.Sync
		unlockFollows := syncFollows && f.takesTurns && f.lockedForWriting()
		if syncFollows && !unlockFollows {
			write.Flush, w.DataOnly = true, true
		}
		write.DataOnly = w.DataOnly && f.keepsOnlyWrites()
		o := c.change(w.Request, write, data)
		if unlockFollows {
			c.flushAhead(f)
		}
		written = int(o.GetCount())
		if written == len(data) {
			written = len(w.Data)
		}
		return o.GetErrno()
	})
	return written, errno
}

// Copy is copy_file_range. With ENOTSUP, the kernel reads and writes the bytes itself.
func (c *Client) Copy(request uint64, to fs.Handle, wanted *fspb.Copy, caller Caller) (copied uint64, _ fs.Errno) {
	if o := c.repeated(request); o != nil {
		return o.GetCount(), unlessOldServer(o.GetErrno())
	}
	if wanted.GetLength() < minCopy {
		return 0, fs.ENOTSUP
	}
	wanted.Length = min(wanted.GetLength(), maxCopy)
	c.BetweenWrites(to)
	errno := c.withSource(wanted.GetSource(), to, func(*file) fs.Errno {
		f := c.files[to]
		if f.broken != 0 {
			return fs.EIO
		}
		if errno := c.clearPrivileges(f, caller); errno != fs.OK {
			return errno
		}
		if errno := c.flushIfKept(c.files[wanted.GetSource()]); errno != fs.OK { // a repetition would need new blocks
			return errno
		}
		// It is flushed, since a repetition could find another source.
		o := c.change(request, &fspb.Change{File: to, Flush: true, Kind: &fspb.Change_Copy{Copy: wanted}}, nil)
		copied = o.GetCount()
		return o.GetErrno()
	})
	return copied, unlessOldServer(errno)
}

// withSource calls use while one file is pinned for reading, and one for writing (C6).
func (c *Client) withSource(from, to fs.Handle, use func(*file) fs.Errno) fs.Errno {
	switch {
	case from < to:
		return c.with(from, fs.Read, func(*file) fs.Errno { return c.with(to, fs.Write, use) })
	case from > to:
		return c.with(to, fs.Write, func(*file) fs.Errno { return c.with(from, fs.Read, use) })
	}
	return c.with(to, fs.Write, use)
}
