package client

import (
	"slices"

	"google.golang.org/protobuf/proto"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// Bits of a mode.
const (
	setUID       = 0o4000
	setGID       = 0o2000
	groupExecute = 0o010
)

// Open keeps a file until Close, whatever happens to its names. The descriptor is a number that is never used again.
func (c *Client) Open(h fs.Handle, descriptor uint64) fs.Errno {
	stale := false
	errno := c.with(h, fs.Read, func(f *file) fs.Errno {
		if f.opens[descriptor] == 0 {
			opened := &fspb.Opened{File: h, Descriptor_: descriptor}
			f.addOpen(descriptor, c.Store.Put(&fspb.Record{Kind: &fspb.Record_Opened{Opened: opened}}, nil).Number)
		}
		stale = f.kernelStale()
		return fs.OK
	})
	if errno != fs.OK || !stale {
		return errno
	}
	if _, errno = c.GetAttr(h); errno != fs.OK {
		c.Close(h, descriptor)
	}
	return errno
}

func (f *file) addOpen(descriptor, record uint64) {
	if f.opens == nil {
		f.opens = map[uint64]uint64{}
	}
	f.opens[descriptor] = record
}

func (c *Client) resumeOpen(s Stored) {
	f := c.file(s.Record.GetOpened().GetFile())
	f.addOpen(s.Record.GetOpened().GetDescriptor_(), s.Number)
	f.token, f.paged = max(f.token, fs.Open), true
}

// Close ends a descriptor, and releases the locks that belong to it.
func (c *Client) Close(h fs.Handle, descriptor uint64) {
	f := c.use(h)
	defer c.done(f)
	for _, o := range slices.Clone(f.owners) {
		if o.descriptor == descriptor {
			c.unlockAll(f, o)
		}
	}
	if record := f.opens[descriptor]; record != 0 {
		c.Store.Delete(record)
		delete(f.opens, descriptor)
	}
	if len(f.opens) == 0 {
		f.opens, f.renewed = nil, nil
	}
}

// Query asks the server about a file that nobody changes meanwhile: a read, a listing, a link's target or a hole.
func (c *Client) Query(h fs.Handle, q *fspb.Request) (r *fspb.Reply) {
	errno := c.with(h, fs.Read, func(f *file) fs.Errno {
		r = c.query(f, q)
		return fs.OK
	})
	if errno != fs.OK {
		return &fspb.Reply{Errno: errno}
	}
	return r
}

// query answers from the attributes what they tell.
func (c *Client) query(f *file, q *fspb.Request) *fspb.Reply {
	switch op := q.GetOp().(type) {
	case *fspb.Request_GetXattr:
		if !f.attr.GetHasXattrs() {
			return &fspb.Reply{Errno: fs.ENODATA}
		}
	case *fspb.Request_ListXattrs:
		if !f.attr.GetHasXattrs() {
			return &fspb.Reply{}
		}
	case *fspb.Request_List:
		if c.changedDirs[f] > 0 { // a repetition could give the names other cookies
			c.flushFile(f, false)
		}
	case *fspb.Request_Read:
		f.paged = true
		if op.Read.GetOffset() >= f.attr.GetSize() {
			return &fspb.Reply{}
		}
		if data := f.readEarly(op.Read); data != nil {
			return &fspb.Reply{Data: data}
		}
	}
	return c.call(f, q)
}

// Write is a request to write.
type Write struct {
	Request uint64
	File    fs.Handle
	Offset  uint64
	Data    []byte
	// Append: the end of the file counts, not the offset.
	Append bool
	// Mapped: it is a page of a mapping, which never makes a file longer.
	Mapped bool
	// Sync is O_SYNC, and with DataOnly O_DSYNC.
	Sync, DataOnly bool
	// Unprivileged: the writer may not keep the file's setuid and setgid bits.
	Unprivileged bool
}

// Write returns how many bytes the server has taken.
func (c *Client) Write(w Write) (written int, _ fs.Errno) {
	if o := c.repeated(w.Request); o != nil && w.Mapped {
		return len(w.Data), o.GetErrno()
	} else if o != nil {
		return int(o.GetCount()), o.GetErrno()
	}
	errno := c.with(w.File, fs.Write, func(f *file) fs.Errno {
		if f.broken != 0 {
			return fs.EIO
		}
		data, size := w.Data, f.attr.GetSize()
		switch {
		case w.Mapped:
			data = data[:min(uint64(len(data)), size-min(size, w.Offset))]
		case w.Append && w.Offset != size:
			w.Offset = size
			f.losses++ // the kernel will work out a wrong size
		}
		if mode, cleared := withoutPrivileges(f.attr); w.Unprivileged && cleared {
			chmod := &fspb.Change{File: w.File, Kind: &fspb.Change_SetAttr{SetAttr: &fspb.SetAttr{Mode: &mode}}}
			if errno := c.change(0, chmod, nil).GetErrno(); errno != fs.OK {
				return errno
			}
			f.losses++
			c.Kernel.ForgetAttr(w.File)
		}
		f.paged = f.paged || !w.Append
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
		written = int(o.GetCount()) + len(w.Data) - len(data)
		return o.GetErrno()
	})
	return written, errno
}

// withoutPrivileges returns a file's mode after an ordinary user has written it, and whether that is another one.
func withoutPrivileges(attr *fspb.Attr) (mode uint32, cleared bool) {
	before := attr.GetMode() &^ fs.TypeMask
	mode = before &^ setUID
	if mode&groupExecute != 0 {
		mode &^= setGID
	}
	return mode, mode != before && fs.IsRegular(attr)
}

// SetAttr changes attributes. With unprivileged, the setuid and setgid bits go.
func (c *Client) SetAttr(request uint64, h fs.Handle, set *fspb.SetAttr, unprivileged bool) (e Entry, _ fs.Errno) {
	if o := c.repeated(request); o != nil {
		return c.entryAfter(o)
	}
	errno := c.with(h, fs.Write, func(f *file) fs.Errno {
		if mode, cleared := withoutPrivileges(f.attr); unprivileged && cleared && set.Mode == nil {
			set = proto.CloneOf(set)
			set.Mode = &mode
		}
		o := c.change(request, &fspb.Change{File: h, Kind: &fspb.Change_SetAttr{SetAttr: set}}, nil)
		e.Attr = f.attr
		return o.GetErrno()
	})
	return e, errno
}

// entryAfter describes a file after a change that a predecessor has made.
func (c *Client) entryAfter(o *fspb.Outcome) (Entry, fs.Errno) {
	if o.GetErrno() != fs.OK {
		return Entry{}, o.GetErrno()
	}
	return c.PlainAttr(o.GetFile())
}

// Allocate is fallocate.
func (c *Client) Allocate(request uint64, h fs.Handle, a *fspb.Allocate) fs.Errno {
	if o := c.repeated(request); o != nil {
		return o.GetErrno()
	}
	return c.with(h, fs.Write, func(*file) fs.Errno {
		return c.change(request, &fspb.Change{File: h, Kind: &fspb.Change_Allocate{Allocate: a}}, nil).GetErrno()
	})
}

// Xattr is a request to set or remove an extended attribute.
type Xattr struct {
	Request     uint64
	File        fs.Handle
	Name, Value []byte
	Remove      bool
	// MustExist and MustNotExist are checked here, since a repeated change has no conditions.
	MustExist, MustNotExist bool
	// ClearSetGID: an ACL is set by somebody who may not keep that bit.
	ClearSetGID bool
}

// SetXattr sets or removes an extended attribute.
func (c *Client) SetXattr(x Xattr) fs.Errno {
	if o := c.repeated(x.Request); o != nil {
		return o.GetErrno()
	}
	return c.with(x.File, fs.Write, func(f *file) fs.Errno {
		if x.MustExist || x.MustNotExist {
			errno := c.query(f, &fspb.Request{Op: &fspb.Request_GetXattr{GetXattr: x.Name}}).GetErrno()
			if errno == fs.OK && x.MustNotExist {
				return fs.EEXIST
			}
			if errno != fs.OK && (errno != fs.ENODATA || x.MustExist) {
				return errno
			}
		}
		if mode := f.attr.GetMode() &^ (fs.TypeMask | setGID); x.ClearSetGID && f.attr.GetMode()&setGID != 0 {
			chmod := &fspb.Change{File: x.File, Kind: &fspb.Change_SetAttr{SetAttr: &fspb.SetAttr{Mode: &mode}}}
			if errno := c.change(0, chmod, nil).GetErrno(); errno != fs.OK {
				return errno
			}
		}
		what := &fspb.Change{File: x.File, Kind: &fspb.Change_SetXattr{SetXattr: x.Name}}
		if x.Remove {
			what.Kind = &fspb.Change_RemoveXattr{RemoveXattr: x.Name}
		}
		return c.change(x.Request, what, x.Value).GetErrno()
	})
}

// Fsync makes a file durable, whichever node has written it.
func (c *Client) Fsync(h fs.Handle, dataOnly bool) fs.Errno {
	f := c.use(h)
	defer c.done(f)
	// A writer elsewhere must forget its changes. If it died while it repeated them, an old one would replace a synced.
	if f.token < fs.Read {
		if errno := c.with(h, fs.Read, func(*file) fs.Errno { return fs.OK }); errno != fs.OK && errno != fs.ESTALE {
			return errno
		}
	}
	if dataOnly {
		f.synced()
		c.awaitFlushAhead(f)
		if len(f.kept) == 0 && f.token >= fs.Read && c.Lease() > 0 { // others have flushed it before it came here
			return f.errno()
		}
	}
	if errno := c.flushFile(f, dataOnly); errno != fs.OK {
		return errno
	}
	return f.errno()
}

func (f *file) errno() fs.Errno {
	if f.broken != 0 {
		return fs.EIO
	}
	return fs.OK
}
