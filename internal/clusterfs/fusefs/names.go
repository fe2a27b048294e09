//go:build linux

package fusefs

import (
	"encoding/binary"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/client"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

func entryOut(e client.Entry) fuse.EntryOut {
	return fuse.EntryOut{
		NodeId: e.Attr.GetFile(), Attr: kernelAttr(e.Attr),
		EntryValidNsec: nanoseconds(e.NameLifetime), AttrValidNsec: nanoseconds(e.Lifetime),
	}
}

func (r *request) answerEntry(e client.Entry, errno fs.Errno) fs.Errno {
	out := entryOut(e)
	r.out = bytesOf(&out)
	return errno
}

func (s *Session) handleName(r *request) fs.Errno {
	c, dir := s.Client, r.NodeId
	switch r.Opcode {
	case opLookup:
		return r.answerEntry(s.lookup(r))
	case opSymlink:
		name, target := names(after[fuse.InHeader](r.bytes))
		return r.answerEntry(s.create(r, name, &fspb.Create{Mode: unix.S_IFLNK | 0o777, Target: []byte(target)}))
	case opMknod:
		in := at[fuse.MknodIn](r.bytes)
		name, _ := names(after[fuse.MknodIn](r.bytes))
		return r.answerEntry(s.create(r, name, &fspb.Create{Mode: in.Mode, Umask: in.Umask, Rdev: in.Rdev}))
	case opMkdir:
		in := at[fuse.MkdirIn](r.bytes)
		name, _ := names(after[fuse.MkdirIn](r.bytes))
		return r.answerEntry(s.create(r, name, &fspb.Create{Mode: unix.S_IFDIR | in.Mode, Umask: in.Umask}))
	case opCreate:
		return s.createAndOpen(r)
	case opLink:
		name, _ := names(after[fuse.LinkIn](r.bytes))
		return r.answerEntry(c.Link(r.id(), dir, name, at[fuse.LinkIn](r.bytes).Oldnodeid))
	case opUnlink, opRmdir:
		name, _ := names(after[fuse.InHeader](r.bytes))
		return c.Remove(r.id(), dir, name, r.Opcode == opRmdir)
	}
	return s.rename(r)
}

func (s *Session) lookup(r *request) (client.Entry, fs.Errno) {
	c, dir := s.Client, r.NodeId
	switch name, _ := names(after[fuse.InHeader](r.bytes)); {
	case len(name) > fs.MaxName:
		return client.Entry{}, fs.Errno(unix.ENAMETOOLONG)
	case name == ".":
		return c.LookupHandle(dir)
	case name == "..":
		return c.LookupParent(dir)
	case c.IsCaching(dir, name) && s.IsKeeper(r.Pid):
		return c.LookupToCache(dir, name)
	default:
		return c.Lookup(dir, name)
	}
}

// unlessDirectoryIsDeleted gives the error of a local file system for a directory that another node has deleted.
func (s *Session) unlessDirectoryIsDeleted(r *request, errno fs.Errno) fs.Errno {
	if errno == fs.ESTALE && s.Client.IsDeleted(r.NodeId) {
		return fs.ENOENT
	}
	return errno
}

func (s *Session) openUnnamed(r *request) fs.Errno {
	in := at[fuse.CreateIn](r.bytes)
	create := &fspb.Create{Mode: in.Mode, Umask: in.Umask, Uid: r.Uid, Gid: r.Gid}
	e, errno := s.Client.OpenUnnamed(r.NodeId, create, opened(r, 0, in.Flags))
	out := &fuse.CreateOut{EntryOut: entryOut(e), OpenOut: openOut(r, in.Flags)}
	out.Nlink = 1 // the kernel takes one away
	r.out = bytesOf(out)
	return errno
}

func (s *Session) create(r *request, name string, create *fspb.Create) (client.Entry, fs.Errno) {
	create.Name, create.Uid, create.Gid = []byte(name), r.Uid, r.Gid
	return s.Client.Create(r.id(), r.NodeId, create)
}

func (s *Session) createAndOpen(r *request) fs.Errno {
	in := at[fuse.CreateIn](r.bytes)
	name, _ := names(after[fuse.CreateIn](r.bytes))
	e, errno := s.create(r, name, &fspb.Create{Mode: unix.S_IFREG | in.Mode, Umask: in.Umask})
	if errno == fs.OK {
		s.Client.ExpectCheck(e.Attr.GetFile(), r.Pid)
	}
	if errno == fs.EEXIST && in.Flags&unix.O_EXCL == 0 {
		e, errno = s.takeExisting(r, name, in.Flags)
	}
	if errno == fs.OK {
		errno = s.Client.Open(opened(r, e.Attr.GetFile(), in.Flags))
	}
	e.Lifetime = 0 // the kernel would take this answer even after a recall
	r.out = bytesOf(&fuse.CreateOut{EntryOut: entryOut(e), OpenOut: openOut(r, in.Flags)})
	return errno
}

// takeExisting is for a file that another node has made since the kernel's lookup. The kernel checks no rights of a
// file that it takes for new. So in all but the plain cases ESTALE makes it begin again.
func (s *Session) takeExisting(r *request, name string, flags uint32) (client.Entry, fs.Errno) {
	e, errno := s.Client.Lookup(r.NodeId, name)
	owns := e.Attr.GetUid() == r.Uid && e.Attr.GetMode()&0o600 == 0o600
	if errno != fs.OK || !fs.IsRegular(e.Attr) || r.Uid != 0 && !owns {
		return e, fs.ESTALE
	}
	if flags&unix.O_TRUNC != 0 {
		return s.Client.SetAttr(client.SetAttr{
			Request: r.id(), File: e.Attr.GetFile(), Set: &fspb.SetAttr{Size: new(uint64)},
			Caller: r, ClearPrivileges: !r.Privileged(),
		})
	}
	return e, fs.OK
}

func (s *Session) rename(r *request) fs.Errno {
	in := at[fuse.RenameIn](r.bytes)
	rename := client.Rename{Request: r.id(), Dir: r.NodeId, NewDir: in.Newdir}
	if r.Opcode == opRename {
		rename.Name, rename.NewName = names(after[fuse.InHeader](r.bytes)[8:])
		return s.Client.Rename(rename)
	}
	if in.Flags&^(unix.RENAME_NOREPLACE|unix.RENAME_EXCHANGE) != 0 {
		return fs.EINVAL
	}
	rename.Name, rename.NewName = names(after[fuse.RenameIn](r.bytes))
	rename.NoReplace, rename.Exchange = in.Flags&unix.RENAME_NOREPLACE != 0, in.Flags&unix.RENAME_EXCHANGE != 0
	return s.Client.Rename(rename)
}

func (s *Session) readDir(r *request) fs.Errno {
	const typeShift = 12
	in, order := at[fuse.ReadIn](r.bytes), binary.NativeEndian
	span := &fspb.Span{Offset: in.Offset, Length: in.Size}
	reply := s.Client.Query(r.NodeId, &fspb.Request{Op: &fspb.Request_List{List: span}})
	for _, e := range reply.GetEntries() {
		padding := -len(e.GetName()) & 7
		if len(r.data)+client.EntrySize(e) > int(in.Size) {
			break
		}
		r.data = order.AppendUint64(order.AppendUint64(r.data, e.GetInode()), e.GetNext())
		r.data = order.AppendUint32(order.AppendUint32(r.data, uint32(len(e.GetName()))), e.GetMode()>>typeShift)
		r.data = append(append(r.data, e.GetName()...), make([]byte, padding)...)
	}
	return reply.GetErrno()
}
