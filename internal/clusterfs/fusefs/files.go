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
	"github.com/holdfast-ha/holdfast/internal/clusterfs/locks"
)

// openOut names the descriptor after its request, so that a successor gives the same answer.
func openOut(r *request, flags uint32) fuse.OpenOut {
	out := fuse.OpenOut{Fh: r.Unique, OpenFlags: fuse.FOPEN_KEEP_CACHE}
	if flags&unix.O_APPEND != 0 {
		out.OpenFlags |= fuse.FOPEN_DIRECT_IO // the kernel would split an append, and cache it at a guessed offset
	}
	return out
}

func (s *Session) handleFile(r *request) fs.Errno {
	const dataOnly = 1
	c, h := s.Client, r.NodeId
	switch r.Opcode {
	case opOpen:
		out := openOut(r, at[fuse.OpenIn](r.bytes).Flags)
		r.out = bytesOf(&out)
		return c.Open(h, r.Unique)
	case opRead:
		in := at[fuse.ReadIn](r.bytes)
		return s.query(r, &fspb.Request{Op: &fspb.Request_Read{Read: &fspb.Span{Offset: in.Offset, Length: in.Size}}})
	case opReadLink:
		return s.query(r, &fspb.Request{Op: &fspb.Request_ReadLink{ReadLink: &fspb.Empty{}}})
	case opWrite:
		return s.write(r)
	case opFlush:
		return c.Flush(h, at[fuse.FlushIn](r.bytes).LockOwner)
	case opRelease:
		c.Close(h, at[fuse.ReleaseIn](r.bytes).Fh)
		return fs.OK
	case opFallocate:
		in := at[fuse.FallocateIn](r.bytes)
		return c.Allocate(r.id(), h, &fspb.Allocate{Mode: in.Mode, Offset: in.Offset, Length: in.Length})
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
		Mapped: in.WriteFlags&fuse.WRITE_CACHE != 0, Unprivileged: in.WriteFlags&fuse.WRITE_KILL_SUIDGID != 0,
	}
	if !w.Mapped {
		w.Append, w.Sync = in.Flags&unix.O_APPEND != 0, in.Flags&unix.O_DSYNC != 0
		w.DataOnly = in.Flags&unix.O_SYNC == unix.O_DSYNC
	}
	written, errno := s.Client.Write(w)
	r.out = bytesOf(&fuse.WriteOut{Size: uint32(written)})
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
			ClearSetGID: in.moreFlags&clearSetGID != 0,
		})
	case opRemoveXattr:
		name, _ := names(after[fuse.InHeader](r.bytes))
		return s.Client.SetXattr(client.Xattr{Request: r.id(), File: r.NodeId, Name: []byte(name), Remove: true})
	}
	q := &fspb.Request{Op: &fspb.Request_ListXattrs{ListXattrs: &fspb.Empty{}}}
	if r.Opcode == opGetXattr {
		name, _ := names(after[getXattrIn](r.bytes))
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

var lockKinds = map[uint32]fspb.LockKind{
	unix.F_UNLCK: locks.Unlock, unix.F_RDLCK: locks.Shared, unix.F_WRLCK: locks.Exclusive,
}

func (s *Session) handleLock(r *request) fs.Errno {
	const isFlock = 1
	in := at[fuse.LkIn](r.bytes)
	lock := &fspb.Lock{
		Owner: in.Owner, Flock: in.LkFlags&isFlock != 0, Kind: lockKinds[in.Lk.Typ], Pid: in.Lk.Pid,
		First: in.Lk.Start, Last: min(in.Lk.End, locks.End), Exported: s.fromNFS(r),
	}
	set := client.Lock{File: r.NodeId, Descriptor: in.Fh, Lock: lock}
	switch r.Opcode {
	case opGetLock:
		return s.testLock(r, lock)
	case opSetLockWait:
		defer delete(s.interrupted, r.Unique)
		if len(s.interrupted) > maxLockWaiters && lock.Kind != locks.Unlock {
			return fs.ENOLCK
		}
		set.Interrupted = func() bool { return s.interrupted[r.Unique] }
	}
	return s.Client.SetLock(set)
}

func (s *Session) testLock(r *request, lock *fspb.Lock) fs.Errno {
	blocker, errno := s.Client.TestLock(r.NodeId, lock)
	out := &fuse.LkOut{Lk: fuse.FileLock{Start: blocker.GetFirst(), End: blocker.GetLast()}}
	for number, kind := range lockKinds {
		if kind == blocker.GetKind() {
			out.Lk.Typ = number
		}
	}
	if blocker.GetSession() == s.Client.Session { // the number of another node's process would mislead
		out.Lk.Pid = blocker.GetPid()
	}
	r.out = bytesOf(out)
	return errno
}
