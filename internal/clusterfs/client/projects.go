package client

import (
	"strings"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// A client, not the server, brings a tree into a project, since that takes each file's write token. Otherwise another
// node would go on naming spares there, which XFS refuses, and could not repeat the creates that it has answered.

// listSize is how many bytes of a directory one request of the walk lists.
const listSize = 32 << 10

// Project begins or ends that of a directory, and brings all files below up to date. It may be repeated.
func (c *Client) Project(p *fspb.Project) *fspb.Reply {
	dir, top, errno := c.resolve(string(p.GetPath()))
	if errno != fs.OK {
		return &fspb.Reply{Errno: errno}
	}
	r := c.call(nil, &fspb.Request{File: top.handle, Op: &fspb.Request_Project{Project: p}})
	if r.GetErrno() != fs.OK {
		return r
	}
	joined, errno := c.join(dir, top.name)
	if errno == fs.OK && joined != top.handle {
		errno = fs.ESTALE // somebody has renamed it meanwhile
	}
	if errno == fs.OK {
		errno = c.joinAllIn(joined)
	}
	if errno == fs.OK {
		errno = c.Sync()
	}
	return &fspb.Reply{Errno: errno, Count: r.GetCount()}
}

// namedFile is an entry of a directory.
type namedFile struct {
	name   string
	handle fs.Handle
}

// resolve finds a directory below the top, and the one that it is in.
func (c *Client) resolve(path string) (dir fs.Handle, found namedFile, errno fs.Errno) {
	found.handle = fs.Root
	for name := range strings.SplitSeq(path, "/") {
		dir, found.name = found.handle, name
		if found.handle, errno = c.peek(dir, name); errno != fs.OK {
			return 0, found, errno
		}
		if found.handle == 0 {
			return 0, found, fs.ENOENT
		}
	}
	return dir, found, c.with(found.handle, fs.Read, func(f *file) fs.Errno {
		if !fs.IsDirectory(f.attr) {
			return fs.EINVAL
		}
		return fs.OK
	})
}

// joinAllIn walks a directory that has its project already. So new files get it by themselves, and XFS lets no file
// that still lacks it move to a place which the walk has passed.
func (c *Client) joinAllIn(dir fs.Handle) fs.Errno {
	for cookie := uint64(0); ; {
		entries, errno := c.entriesFrom(dir, cookie)
		if errno != fs.OK || len(entries) == 0 {
			return unlessGone(errno)
		}
		for _, e := range entries {
			cookie = e.GetNext()
			name := string(e.GetName())
			if name == "." || name == ".." {
				continue
			}
			below, errno := c.join(dir, name)
			if errno == fs.OK && below != 0 {
				errno = c.joinAllIn(below)
			}
			if errno != fs.OK {
				return errno
			}
		}
	}
}

func (c *Client) entriesFrom(dir fs.Handle, cookie uint64) (entries []*fspb.Entry, errno fs.Errno) {
	errno = c.with(dir, fs.Read, func(f *file) fs.Errno {
		r := c.query(f, &fspb.Request{Op: &fspb.Request_List{List: &fspb.Span{Offset: cookie, Length: listSize}}})
		entries = r.GetEntries()
		return r.GetErrno()
	})
	return entries, errno
}

// join gives the file of a name its project. It returns the file if that is a directory.
func (c *Client) join(dir fs.Handle, name string) (below fs.Handle, _ fs.Errno) {
	var tried [2]fs.Handle
	for {
		h, errno := c.peek(dir, name)
		if errno != fs.OK || h == 0 {
			return 0, unlessGone(errno)
		}
		errno = c.withAll([]fs.Handle{dir, h}, func() fs.Errno {
			if errno := c.expect(c.files[dir], name, h); errno != fs.OK {
				return errno
			}
			f := c.files[h]
			if fs.IsDirectory(f.attr) {
				below = h
			}
			// A directory's change is flushed, so that it is never repeated before a create that names a spare.
			what := &fspb.Change{File: h, Flush: below != 0, Kind: &fspb.Change_JoinProject{JoinProject: dir}}
			defer c.forgetInKernel(f) // the kernel has not asked for this, and has the time of the change before
			return c.change(0, what, nil).GetErrno()
		})
		if !worthAnotherTry(errno, &tried, [2]fs.Handle{h}) {
			return below, unlessGone(errno)
		}
	}
}

// unlessGone takes no offence at files that programs delete during the walk.
func unlessGone(errno fs.Errno) fs.Errno {
	if errno == fs.ESTALE {
		return fs.OK
	}
	return errno
}
