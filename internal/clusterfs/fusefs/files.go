//go:build linux

package fusefs

import (
	"bytes"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/client"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/link"
)

// openOut names the descriptor after its request, so that a successor gives the same answer.
func openOut(r *request, flags uint32) fuse.OpenOut {
	out := fuse.OpenOut{Fh: r.Unique, OpenFlags: fuse.FOPEN_KEEP_CACHE}
	if flags&unix.O_APPEND != 0 {
		out.OpenFlags |= fuse.FOPEN_DIRECT_IO // the kernel would cache an append at a guessed offset
	}
	return out
}

func opened(r *request, h fs.Handle, flags uint32) *fspb.Opened {
	mode := flags & unix.O_ACCMODE
	return &fspb.Opened{
		File: h, Descriptor_: r.Unique, ReadOnly: mode == unix.O_RDONLY, WriteOnly: mode == unix.O_WRONLY,
	}
}

func (s *Session) handleFile(r *request) fs.Errno {
	const dataOnly = 1
	c, h := s.Client, r.NodeId
	switch r.Opcode {
	case opOpen:
		flags := at[fuse.OpenIn](r.bytes).Flags
		out := openOut(r, flags)
		r.out = bytesOf(&out)
		return c.Open(opened(r, h, flags))
	case opRead:
		in := at[fuse.ReadIn](r.bytes)
		return s.query(r, &fspb.Request{Op: &fspb.Request_Read{Read: &fspb.Span{Offset: in.Offset, Length: in.Size}}})
	case opReadLink:
		return s.query(r, &fspb.Request{Op: &fspb.Request_ReadLink{ReadLink: &fspb.Empty{}}})
	case opWrite:
		return s.write(r)
	case opFlush:
		in := at[fuse.FlushIn](r.bytes)
		s.watchForKills() // a program that exits gets no signal any more
		s.awaitAbandonedLocks(in.Fh)
		return c.Flush(h, in.Fh, in.LockOwner)
	case opRelease:
		descriptor := at[fuse.ReleaseIn](r.bytes).Fh
		s.awaitAbandonedLocks(descriptor)
		c.Close(descriptor)
		return fs.OK
	case opFallocate:
		in := at[fuse.FallocateIn](r.bytes)
		return c.Allocate(r.id(), h, &fspb.Allocate{Mode: in.Mode, Offset: in.Offset, Length: in.Length}, r)
	case opSeek:
		in := at[fuse.LseekIn](r.bytes)
		seek := &fspb.Seek{Offset: in.Offset, Hole: in.Whence == unix.SEEK_HOLE}
		reply := c.Query(h, &fspb.Request{Op: &fspb.Request_Seek{Seek: seek}})
		r.out = bytesOf(&fuse.LseekOut{Offset: reply.GetCount()})
		return reply.GetErrno()
	}
	return c.Fsync(h, at[fuse.FsyncIn](r.bytes).FsyncFlags&dataOnly != 0)
}

// query answers with the data that the server sends.
func (s *Session) query(r *request, q *fspb.Request) fs.Errno {
	reply := s.Client.Query(r.NodeId, q)
	r.data, r.recycle = reply.GetData(), func() { link.Recycle(reply.GetData()) }
	return reply.GetErrno()
}

func (s *Session) write(r *request) fs.Errno {
	in := at[fuse.WriteIn](r.bytes)
	w := client.Write{
		Request: r.id(), File: r.NodeId, Offset: in.Offset, Data: after[fuse.WriteIn](r.bytes)[:in.Size],
		Mapped: r.writesPages(), Direct: r.writesDirectly(), Caller: r,
	}
	if !w.Mapped {
		w.Append, w.Sync = in.Flags&unix.O_APPEND != 0, in.Flags&unix.O_DSYNC != 0
		w.DataOnly = in.Flags&unix.O_SYNC == unix.O_DSYNC
	}
	written, errno := s.Client.Write(w)
	r.out = bytesOf(&fuse.WriteOut{Size: uint32(written)})
	return errno
}

func (s *Session) copyRange(r *request) fs.Errno {
	in := at[fuse.CopyFileRangeIn](r.bytes)
	wanted := &fspb.Copy{Source: r.NodeId, SourceOffset: in.OffIn, Offset: in.OffOut, Length: in.Len}
	copied, errno := s.Client.Copy(r.id(), in.NodeIdOut, wanted, r)
	r.out = bytesOf(&fuse.WriteOut{Size: uint32(copied)})
	return errno
}

// Requests about extended attributes, as with FUSE_SETXATTR_EXT.
type (
	getXattrIn struct {
		fuse.InHeader
		size, _ uint32
	}
	setXattrIn struct {
		fuse.InHeader
		size, flags, moreFlags, _ uint32
	}
)

func (s *Session) handleXattr(r *request) fs.Errno {
	const clearSetGID = 1
	switch r.Opcode {
	case opSetXattr:
		in := at[setXattrIn](r.bytes)
		name, value, _ := bytes.Cut(after[setXattrIn](r.bytes), []byte{0})
		return s.Client.SetXattr(client.Xattr{
			Request: r.id(), File: r.NodeId, Name: bytes.Clone(name), Value: value[:in.size],
			MustExist: in.flags&unix.XATTR_REPLACE != 0, MustNotExist: in.flags&unix.XATTR_CREATE != 0,
			ClearSetGID: in.moreFlags&clearSetGID != 0, Caller: r,
		})
	case opRemoveXattr:
		name, _ := names(after[fuse.InHeader](r.bytes))
		if name == signalName && s.IsKeeper(r.Pid) {
			s.Client.BetweenWrites(r.NodeId)
			return fs.ENODATA
		}
		if name == "security.capability" && r.changesOwner() {
			return fs.OK // Linux sends this ahead of a chown, which may yet be refused, and else removes it too
		}
		return s.Client.SetXattr(client.Xattr{
			Request: r.id(), File: r.NodeId, Name: []byte(name), Remove: true, Caller: r,
		})
	}
	q := &fspb.Request{Op: &fspb.Request_ListXattrs{ListXattrs: &fspb.Empty{}}}
	if r.Opcode == opGetXattr {
		name, _ := names(after[getXattrIn](r.bytes))
		if name == signalName && s.IsKeeper(r.Pid) {
			return fs.ENODATA
		}
		q.Op = &fspb.Request_GetXattr{GetXattr: []byte(name)}
	}
	if errno := s.query(r, q); errno != fs.OK {
		return errno
	}
	if r.Opcode == opListXattr {
		r.data = visibleXattrs(r.data, r.Uid)
	}
	switch room := at[getXattrIn](r.bytes).size; {
	case room == 0:
		r.out, r.data = bytesOf(&fuse.GetXAttrOut{Size: uint32(len(r.data))}), nil
	case len(r.data) > int(room):
		return fs.Errno(unix.ERANGE)
	}
	return fs.OK
}

// visibleXattrs leaves out what only root may see, and XFS's own form of ACLs.
func visibleXattrs(list []byte, uid uint32) (visible []byte) {
	for name := range bytes.SplitAfterSeq(list, []byte{0}) {
		trusted := bytes.HasPrefix(name, []byte("trusted."))
		if !trusted || uid == 0 && !bytes.HasPrefix(name, []byte("trusted.SGI_ACL_")) {
			visible = append(visible, name...)
		}
	}
	return visible
}
