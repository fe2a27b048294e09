package client

import (
	"bytes"
	"strings"

	"google.golang.org/protobuf/proto"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// Query asks the server about a file that nobody changes meanwhile: a read, a listing, a link's target or a hole.
func (c *Client) Query(h fs.Handle, q *fspb.Request) (r *fspb.Reply) {
	if f := c.files[h]; q.GetSeek() != nil && f != nil && f.mayHaveFilledHoles() {
		c.Outside(c.Kernel.WriteBack)
	}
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
		if !f.attr.GetHasXattrs() && isXattrName(string(op.GetXattr)) {
			return &fspb.Reply{Errno: fs.ENODATA}
		}
	case *fspb.Request_ListXattrs:
		if !f.attr.GetHasXattrs() {
			return &fspb.Reply{}
		}
	case *fspb.Request_List:
		return c.list(f, op.List)
	case *fspb.Request_Read:
		f.paged, f.wasRead = true, true
		if op.Read.GetOffset() >= f.attr.GetSize() {
			return &fspb.Reply{}
		}
		if data := f.readEarly(op.Read); data != nil {
			return &fspb.Reply{Data: data}
		}
	}
	return c.call(f, q)
}

// SetAttr is a request to change attributes.
type SetAttr struct {
	Request uint64
	File    fs.Handle
	Set     *fspb.SetAttr
	Caller  Caller
	// ClearPrivileges: the setuid and setgid bits go, as with a change of the owner.
	ClearPrivileges bool
	// OwnerOnly is checked again here, since Linux judges by the owner that it has cached.
	OwnerOnly bool
}

// SetAttr changes attributes.
func (c *Client) SetAttr(s SetAttr) (e Entry, _ fs.Errno) {
	if o := c.repeated(s.Request); o != nil {
		return c.entryAfter(o)
	}
	errno := c.with(s.File, fs.Write, func(f *file) fs.Errno {
		set := s.Set
		if s.ClearPrivileges && set.Mode == nil && hasPrivileges(f.attr) {
			set = proto.CloneOf(set)
			set.Mode = new(withoutPrivileges(f.attr, s.Caller))
			s.OwnerOnly = s.OwnerOnly || set.Size == nil && *set.Mode != f.attr.GetMode()&^fs.TypeMask
			if set.Size == nil && set.Uid == nil && set.Gid == nil {
				set.Uid = new(f.attr.GetUid()) // the server must still make a chown, which removes capabilities
			}
		}
		if s.OwnerOnly && !s.Caller.ActsAs(f.attr.GetUid()) {
			return fs.EPERM
		}
		o := c.change(s.Request, &fspb.Change{File: s.File, Kind: &fspb.Change_SetAttr{SetAttr: set}}, nil)
		e.Attr = f.attr
		return o.GetErrno()
	})
	return e, errno
}

// entryAfter describes a file after a change that a predecessor has made.
func (c *Client) entryAfter(o *fspb.Outcome) (e Entry, _ fs.Errno) {
	if o.GetErrno() != fs.OK {
		return Entry{}, o.GetErrno()
	}
	errno := c.with(o.GetFile(), fs.Read, func(f *file) fs.Errno {
		c.know(f)
		e.Attr = f.attr
		return fs.OK
	})
	return e, errno
}

// Allocate is fallocate.
func (c *Client) Allocate(request uint64, h fs.Handle, a *fspb.Allocate, caller Caller) fs.Errno {
	if o := c.repeated(request); o != nil {
		return o.GetErrno()
	}
	return c.with(h, fs.Write, func(f *file) fs.Errno {
		if errno := c.clearPrivileges(f, caller); errno != fs.OK {
			return errno
		}
		return c.change(request, &fspb.Change{File: h, Kind: &fspb.Change_Allocate{Allocate: a}}, nil).GetErrno()
	})
}

const aclPrefix = "system.posix_acl_"

// isXattrName says whether XFS would look for an attribute, and not refuse its name.
func isXattrName(name string) bool {
	switch space, rest, _ := strings.Cut(name, "."); space {
	case "user", "trusted", "security":
		return rest != ""
	}
	return name == aclPrefix+"access" || name == aclPrefix+"default"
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
	Caller      Caller
}

// SetXattr sets or removes an extended attribute.
func (c *Client) SetXattr(x Xattr) fs.Errno {
	if o := c.repeated(x.Request); o != nil {
		return o.GetErrno()
	}
	return c.with(x.File, fs.Write, func(f *file) fs.Errno {
		if bytes.HasPrefix(x.Name, []byte(aclPrefix)) && !x.Caller.ActsAs(f.attr.GetUid()) {
			return fs.EPERM // as with SetAttr.OwnerOnly
		}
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
