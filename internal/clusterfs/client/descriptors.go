package client

import (
	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// descriptor is an open file description. Its number is never used again.
type descriptor struct {
	*fspb.Opened
	record uint64
	// mayBeClosed: some process has closed it, and that may have been the last.
	mayBeClosed bool
	// refused is why the server has not taken a page of a mapping. The next close says so.
	refused fs.Errno
}

// isMappable says whether a program can write through a mapping of it. Linux does not tell whether one does.
func (d *descriptor) isMappable() bool { return !d.GetReadOnly() && !d.GetWriteOnly() }

// Open keeps a file until Close, whatever happens to its names.
func (c *Client) Open(o *fspb.Opened) fs.Errno {
	stale := false
	errno := c.with(o.GetFile(), fs.Read, func(f *file) fs.Errno {
		if len(f.opens) == 0 {
			f.noteEnd()
		}
		c.know(f)
		if c.descriptors[o.GetDescriptor_()] == nil {
			c.addOpen(f, c.Store.Put(&fspb.Record{Kind: &fspb.Record_Opened{Opened: o}}, nil))
		}
		stale = f.kernelStale()
		return fs.OK
	})
	if errno != fs.OK || !stale {
		return errno
	}
	if _, errno = c.GetAttr(o.GetFile()); errno != fs.OK {
		c.Close(o.GetDescriptor_())
	}
	return errno
}

// OpenUnnamed is O_TMPFILE. It sets the file of the descriptor.
func (c *Client) OpenUnnamed(dir fs.Handle, create *fspb.Create, o *fspb.Opened) (e Entry, _ fs.Errno) {
	if d := c.descriptors[o.GetDescriptor_()]; d != nil { // a predecessor has made it
		return c.PlainAttr(d.GetFile())
	}
	k := &call{request: &fspb.Request{File: dir, Op: &fspb.Request_Unnamed{Unnamed: create}}}
	k.then = func(r *fspb.Reply) {
		for _, g := range r.GetSpares() {
			f := c.use(g.GetFile())
			c.granted(g)
			e = c.introduceNew(f)
			o.File, o.Unnamed = f.handle, true
			c.addOpen(f, c.Store.Put(&fspb.Record{Kind: &fspb.Record_Opened{Opened: o}}, nil))
			f.lostName()
			c.done(f)
		}
	}
	errno := c.with(dir, fs.Read, func(*file) fs.Errno { return c.callNew(k).GetErrno() })
	return e, unlessOldServer(errno)
}

// unlessOldServer keeps ENOSYS from the kernel, which would never ask again.
func unlessOldServer(errno fs.Errno) fs.Errno {
	if errno == fs.ENOSYS {
		return fs.ENOTSUP
	}
	return errno
}

func (c *Client) addOpen(f *file, s Stored) *descriptor {
	d := &descriptor{Opened: s.Record.GetOpened(), record: s.Number}
	if f.opens == nil {
		f.opens = map[uint64]*descriptor{}
	}
	f.opens[d.GetDescriptor_()] = d
	f.unnamed = f.unnamed || d.GetUnnamed()
	c.descriptors[d.GetDescriptor_()] = d
	c.countOpen(f, d, +1)
	return d
}

func (c *Client) countOpen(f *file, d *descriptor, change int) {
	if !d.GetWriteOnly() {
		f.readable += change
	}
	if d.isMappable() {
		f.mappable += change
	}
	if f.mappable > 0 {
		c.mappable[f] = true
	} else {
		delete(c.mappable, f)
	}
}

func (c *Client) resumeOpen(s Stored) {
	f := c.file(s.Record.GetOpened().GetFile())
	c.addOpen(f, s).mayBeClosed = true
	f.token = max(f.token, fs.Open)
	f.paged, f.wasRead = true, true
}

// Flush is a process's close. It releases the process's locks, and reports lost changes.
func (c *Client) Flush(h fs.Handle, number, process uint64) fs.Errno {
	f := c.use(h)
	defer c.done(f)
	refused := fs.OK
	if d := f.opens[number]; d != nil {
		d.mayBeClosed = true
		refused, d.refused = d.refused, fs.OK
	}
	c.releaseLocksOf(f, process)
	if refused != fs.OK {
		return refused
	}
	return f.errno()
}

// Close ends a descriptor, and begins to release its locks. It does not wait, since the kernel has room for few such
// requests, and writes pages back through the same.
func (c *Client) Close(number uint64) {
	d := c.descriptors[number]
	if d == nil {
		return
	}
	f := c.use(d.GetFile())
	defer c.done(f)
	if d.refused != fs.OK { // its mapping has outlived the last close
		c.Broken(f.handle, d.refused)
	}
	c.Store.Delete(d.record)
	delete(c.descriptors, number)
	delete(f.opens, number)
	c.countOpen(f, d, -1)
	if len(f.opens) == 0 {
		f.opens, f.renewed = nil, nil
	}
	c.releaseClosedLocks(f)
}
