//go:build linux

package xfs

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/link"
)

// maxXattr is the size of the largest extended attribute, and of their list.
const maxXattr = 64 << 10

// Stat returns a file's attributes.
func (d *Disk) Stat(h fs.Handle) (*fspb.Attr, fs.Errno) {
	var st unix.Stat_t
	var xattrs int
	var inherited, plain bool
	err := d.use(h, func(f *openFile) (err error) {
		if err = unix.Fstat(f.fd, &st); err != nil {
			return err
		}
		if f.special() {
			xattrs, err = unix.Listxattr(f.path(), nil)
		} else {
			plain = isPlain(f.fd)
			xattrs, err = unix.Flistxattr(f.fd, nil)
		}
		inherited = f.kind == unix.S_IFDIR && (!plain || xattrs > 0 && hasDefaultACL(f.fd))
		return err
	})
	if err != nil {
		return nil, errnoOf(err)
	}
	if st.Nlink == 0 {
		d.forget(h)
		return nil, fs.ESTALE
	}
	attr := &fspb.Attr{
		File: h, Size: uint64(st.Size), Blocks: uint64(st.Blocks), Mode: st.Mode, Links: uint32(st.Nlink),
		Uid: st.Uid, Gid: st.Gid, Rdev: uint32(st.Rdev), HasXattrs: xattrs > 0, Bequeaths: inherited,
		Atime: timeOf(st.Atim), Mtime: timeOf(st.Mtim), Ctime: timeOf(st.Ctim), Plain: plain,
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hidden[h] != "" || h == fs.Root {
		attr.Links--
	}
	return attr, fs.OK
}

func timeOf(t unix.Timespec) *fspb.Time { return &fspb.Time{Seconds: t.Sec, Nanos: uint32(t.Nsec)} }

// checkName refuses what is not one entry of a directory.
func checkName(dir fs.Handle, name []byte) error {
	switch {
	case len(name) == 0, bytes.ContainsAny(name, "/\x00"), string(name) == ".", string(name) == "..":
		return unix.EINVAL
	case dir == fs.Root && string(name) == fs.HiddenName:
		return unix.EPERM
	}
	return nil
}

// Lookup finds a name.
func (d *Disk) Lookup(dir fs.Handle, name []byte) (h fs.Handle, _ fs.Errno) {
	if checkName(dir, name) != nil {
		return 0, fs.ENOENT
	}
	err := d.use(dir, func(f *openFile) (err error) {
		h, err = handleAt(f.fd, string(name))
		return err
	})
	return h, errnoOf(err)
}

// Query answers a request that changes no file.
func (d *Disk) Query(q *fspb.Request) *fspb.Reply {
	r := &fspb.Reply{}
	var err error
	switch op := q.GetOp().(type) {
	case *fspb.Request_Space:
		r.Space, err = d.space()
	case *fspb.Request_Grow:
		r.Count, err = d.grow()
	case *fspb.Request_Quota:
		r.Quotas, err = d.quota(op.Quota)
		d.nameProjects(r.Quotas)
		d.limits.forget()
	case *fspb.Request_Project:
		r.Count, err = d.project(q.GetFile(), op.Project)
	default:
		err = d.use(q.GetFile(), func(f *openFile) error { return d.queryFile(f, q, r) })
	}
	if err != nil {
		return &fspb.Reply{Errno: errnoOf(err)}
	}
	return r
}

func (d *Disk) queryFile(f *openFile, q *fspb.Request, r *fspb.Reply) (err error) {
	fill := func(length int, read func([]byte) (int, error)) error {
		b := link.Buffer(length)
		n, err := read(b)
		r.Data = b[:max(n, 0)]
		return err
	}
	switch op := q.GetOp().(type) {
	case *fspb.Request_Read:
		return fill(int(min(op.Read.GetLength(), fs.MaxData)), func(b []byte) (int, error) {
			return f.read(b, int64(op.Read.GetOffset()))
		})
	case *fspb.Request_List:
		r.Entries, r.LastEntries, err = d.list(f, q.GetFile(), op.List)
		return err
	case *fspb.Request_Place:
		r.File, r.Data, err = d.place(f)
		return err
	case *fspb.Request_ReadLink:
		return fill(unix.PathMax, func(b []byte) (int, error) { return unix.Readlinkat(f.fd, "", b) })
	case *fspb.Request_GetXattr:
		return fill(maxXattr, func(b []byte) (int, error) { return unix.Getxattr(f.path(), string(op.GetXattr), b) })
	case *fspb.Request_ListXattrs:
		return fill(maxXattr, func(b []byte) (int, error) { return unix.Listxattr(f.path(), b) })
	case *fspb.Request_Seek:
		whence := unix.SEEK_DATA
		if op.Seek.GetHole() {
			whence = unix.SEEK_HOLE
		}
		offset, err := unix.Seek(f.fd, int64(op.Seek.GetOffset()), whence)
		r.Count = uint64(offset)
		return err
	}
	return unix.ENOSYS
}

// list reads entries of a directory. XFS's offsets are the cookies, so they hold on every server.
func (d *Disk) list(f *openFile, dir fs.Handle, span *fspb.Span) (entries []*fspb.Entry, last bool, _ error) {
	const lengthAt, typeAt, nameAt, typeShift, maxEntry = 16, 18, 19, 12, 280
	f.listing.Lock()
	defer f.listing.Unlock()
	if _, err := unix.Seek(f.fd, int64(span.GetOffset()), unix.SEEK_SET); err != nil {
		return nil, false, err
	}
	b, order := make([]byte, min(max(span.GetLength(), 1024), fs.MaxData)), binary.NativeEndian
	for len(entries) == 0 {
		n, err := unix.Getdents(f.fd, b)
		if errors.Is(err, unix.ENOENT) || err == nil && n == 0 {
			break
		} else if err != nil {
			return nil, false, err
		}
		for rest := b[:n]; len(rest) > 0; rest = rest[order.Uint16(rest[lengthAt:]):] {
			name, _, _ := bytes.Cut(rest[nameAt:], []byte{0})
			if dir == fs.Root && string(name) == fs.HiddenName {
				continue
			}
			e := &fspb.Entry{
				Name: name, Inode: order.Uint64(rest), Next: order.Uint64(rest[8:]),
				Mode: uint32(rest[typeAt]) << typeShift,
			}
			if e.Inode == d.rootInode {
				e.Inode = fs.Root
			}
			entries = append(entries, e)
		}
	}
	var next [maxEntry]byte
	n, err := unix.Getdents(f.fd, next[:])
	return entries, err == nil && n == 0, nil
}

// Path of a file from the top, if the kernel knows one.
func (d *Disk) Path(h fs.Handle) []byte {
	var path string
	_ = d.use(h, func(f *openFile) (err error) {
		path, err = os.Readlink(f.path())
		return err
	})
	if path == "/" && h != fs.Root {
		return nil
	}
	return []byte(path)
}

// place returns a directory's parent, and its name there. The name is empty if the path is too long for the kernel.
func (d *Disk) place(dir *openFile) (parent fs.Handle, name []byte, err error) {
	parent, err = handleAt(dir.fd, "..")
	if err != nil {
		return 0, nil, err
	}
	if fs.Inode(parent) == d.rootInode {
		parent = fs.Root
	}
	if path, err := os.Readlink(dir.path()); err == nil {
		name = []byte(filepath.Base(path))
	}
	return parent, name, nil
}
