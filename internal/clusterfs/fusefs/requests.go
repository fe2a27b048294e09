//go:build linux

package fusefs

import (
	"bytes"
	"math"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	fs "github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/client"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// Operations of linux/fuse.h. The kernel makes do without the others.
const (
	opLookup      = 1
	opForget      = 2
	opGetAttr     = 3
	opSetAttr     = 4
	opReadLink    = 5
	opSymlink     = 6
	opMknod       = 8
	opMkdir       = 9
	opUnlink      = 10
	opRmdir       = 11
	opRename      = 12
	opLink        = 13
	opOpen        = 14
	opRead        = 15
	opWrite       = 16
	opStatfs      = 17
	opRelease     = 18
	opFsync       = 20
	opSetXattr    = 21
	opGetXattr    = 22
	opListXattr   = 23
	opRemoveXattr = 24
	opFlush       = 25
	opInit        = 26
	opOpenDir     = 27
	opReadDir     = 28
	opReleaseDir  = 29
	opFsyncDir    = 30
	opGetLock     = 31
	opSetLock     = 32
	opSetLockWait = 33
	opCreate      = 35
	opInterrupt   = 36
	opDestroy     = 38
	opIoctl       = 39
	opBatchForget = 42
	opFallocate   = 43
	opRename2     = 45
	opSeek        = 46
	opCopyRange   = 47
	opSyncfs      = 50
	opTmpfile     = 51
)

// request is one of the kernel's, and its answer.
type request struct {
	fuse.InHeader
	bytes     []byte
	out, data []byte
	// recycle, unless nil, is called after the answer.
	recycle func()
	// changes: the client remembers its outcome until it is finished.
	changes bool
	// interrupted: its program has got a signal. answered: the kernel does not wait for it any more.
	interrupted, answered bool
	// seen: it has already run at the last look for killed programs.
	seen bool
	// age is how long [Session.Judge] has seen it run.
	age time.Duration
	// writeFlags outlast its bytes.
	writeFlags uint32
}

// id returns the number by which the client recognises a change that the kernel repeats.
func (r *request) id() uint64 {
	r.changes = true
	return r.Unique
}

// names splits what follows a structure at the zero after each name.
func names(b []byte) (first, second string) {
	one, rest, _ := bytes.Cut(b, []byte{0})
	two, _, _ := bytes.Cut(rest, []byte{0})
	return string(one), string(two)
}

// handle carries out a request as a procedure of the client.
func (s *Session) handle(r *request) fs.Errno {
	switch r.Opcode {
	case opInit:
		return initialize(r)
	case opGetAttr:
		return s.getAttr(r)
	case opSetAttr:
		return s.setAttr(r)
	case opLookup, opSymlink, opMknod, opMkdir, opCreate, opLink, opUnlink, opRmdir, opRename, opRename2:
		return s.unlessDirectoryIsDeleted(r, s.handleName(r))
	case opTmpfile:
		return s.unlessDirectoryIsDeleted(r, s.openUnnamed(r))
	case opReadDir:
		return s.unlessDirectoryIsDeleted(r, s.readDir(r))
	case opCopyRange:
		return s.copyRange(r)
	case opOpen, opRead, opWrite, opFlush, opRelease, opFsync, opFsyncDir, opFallocate, opSeek, opReadLink:
		return s.handleFile(r)
	case opGetXattr, opListXattr, opSetXattr, opRemoveXattr:
		return s.handleXattr(r)
	case opGetLock, opSetLock, opSetLockWait:
		return s.handleLock(r)
	case opStatfs:
		return s.statfs(r)
	case opOpenDir:
		r.out = bytesOf(&fuse.OpenOut{})
		return fs.OK
	case opReleaseDir, opDestroy:
		return fs.OK
	case opSyncfs:
		if s.IsKeeper(r.Pid) { // it is [WriteBack]
			return fs.OK
		}
		if number, _ := r.systemCall(); number == unix.SYS_SYNC { // it has no result, and would swallow a loss
			return s.Client.Sync()
		}
		return s.Client.Syncfs()
	case opIoctl:
		return fs.Errno(unix.ENOTTY)
	}
	return fs.Errno(unix.ENOSYS)
}

func initialize(r *request) fs.Errno {
	const (
		minor = 38
		// needed came with Linux 5.13.
		needed = fuse.CAP_POSIX_LOCKS | fuse.CAP_FLOCK_LOCKS | fuse.CAP_AUTO_INVAL_DATA | fuse.CAP_POSIX_ACL |
			fuse.CAP_DONT_MASK | fuse.CAP_HANDLE_KILLPRIV_V2 | fuse.CAP_SETXATTR_EXT
		wanted = fuse.CAP_ASYNC_READ | fuse.CAP_BIG_WRITES | fuse.CAP_ASYNC_DIO | fuse.CAP_PARALLEL_DIROPS |
			fuse.CAP_MAX_PAGES | fuse.CAP_INIT_EXT | fuse.CAP_DIRECT_IO_ALLOW_MMAP | fuse.CAP_EXPORT_SUPPORT
		// Above its threshold of congestion, the kernel would leave pages out of a syncfs.
		neverCongested = math.MaxUint16
	)
	in := at[fuse.InitIn](r.bytes)
	offered := uint64(in.Flags)
	if offered&fuse.CAP_INIT_EXT != 0 {
		offered |= uint64(in.Flags2) << 32
	}
	if offered&needed != needed {
		return fs.Errno(unix.EPROTO)
	}
	flags := offered & (needed | wanted)
	r.out = bytesOf(&fuse.InitOut{
		Major: 7, Minor: min(in.Minor, minor), MaxReadAhead: in.MaxReadAhead, Flags: uint32(flags),
		Flags2: uint32(flags >> 32), MaxBackground: maxBackground, CongestionThreshold: neverCongested,
		MaxWrite: fs.MaxData, TimeGran: 1, MaxPages: uint16(fs.MaxData / unix.Getpagesize()),
	})
	return fs.OK
}

func kernelAttr(a *fspb.Attr) fuse.Attr {
	return fuse.Attr{
		Ino: fs.Inode(a.GetFile()), Size: a.GetSize(), Blocks: a.GetBlocks(), Mode: a.GetMode(), Nlink: a.GetLinks(),
		Owner: fuse.Owner{Uid: a.GetUid(), Gid: a.GetGid()}, Rdev: a.GetRdev(), Blksize: 128 << 10,
		Atime: uint64(a.GetAtime().GetSeconds()), Atimensec: a.GetAtime().GetNanos(),
		Mtime: uint64(a.GetMtime().GetSeconds()), Mtimensec: a.GetMtime().GetNanos(),
		Ctime: uint64(a.GetCtime().GetSeconds()), Ctimensec: a.GetCtime().GetNanos(),
	}
}

// nanoseconds of a lifetime. The kernel rounds up to its next tick, so it gets less.
func nanoseconds(lifetime time.Duration) uint32 {
	const tick = 10 * time.Millisecond
	return uint32(max(0, lifetime-2*tick))
}

func (r *request) answerAttr(e client.Entry, errno fs.Errno) fs.Errno {
	r.out = bytesOf(&fuse.AttrOut{AttrValidNsec: nanoseconds(e.Lifetime), Attr: kernelAttr(e.Attr)})
	return errno
}

func (s *Session) getAttr(r *request) fs.Errno {
	if s.Client.IsExpectedCheck(r.NodeId, r.Pid) || s.IsKeeper(r.Pid) {
		return r.answerAttr(s.Client.PlainAttr(r.NodeId))
	}
	return r.answerAttr(s.Client.GetAttr(r.NodeId))
}

func (s *Session) setAttr(r *request) fs.Errno {
	in, set := *at[fuse.SetAttrIn](r.bytes), &fspb.SetAttr{}
	has := func(bit uint32) bool { return in.Valid&bit != 0 }
	// An empty request is a chown that names nobody. Or it clears privileges before a write, which sees to that itself.
	empty := in.Valid&^fuse.FATTR_FH == 0
	// With a ctime, the kernel only writes back the old times of a file from O_TMPFILE.
	if empty && !r.changesOwner() || has(fuse.FATTR_CTIME) {
		return r.answerAttr(s.Client.PlainAttr(r.NodeId))
	}
	if has(fuse.FATTR_SIZE) {
		set.Size = &in.Size
	}
	if has(fuse.FATTR_MODE) {
		set.Mode = &in.Mode
	}
	if has(fuse.FATTR_UID) {
		set.Uid = &in.Uid
	}
	if has(fuse.FATTR_GID) {
		set.Gid = &in.Gid
	}
	if has(fuse.FATTR_ATIME) {
		set.Atime = &fspb.Time{Seconds: int64(in.Atime), Nanos: in.Atimensec}
	}
	if has(fuse.FATTR_MTIME) {
		set.Mtime = &fspb.Time{Seconds: int64(in.Mtime), Nanos: in.Mtimensec}
	}
	choosesTime := has(fuse.FATTR_ATIME) && !has(fuse.FATTR_ATIME_NOW) ||
		has(fuse.FATTR_MTIME) && !has(fuse.FATTR_MTIME_NOW)
	// Whoever may write can set both times to now, or truncate. Setting one time alone is for the owner.
	setsOneTime := has(fuse.FATTR_ATIME) != has(fuse.FATTR_MTIME) && !has(fuse.FATTR_SIZE)
	return r.answerAttr(s.Client.SetAttr(client.SetAttr{
		Request: r.id(), File: r.NodeId, Set: set, Caller: r, ClearPrivileges: empty || has(fuse.FATTR_KILL_SUIDGID),
		OwnerOnly: choosesTime || setsOneTime || has(fuse.FATTR_MODE|fuse.FATTR_UID|fuse.FATTR_GID),
	}))
}

func (s *Session) statfs(r *request) fs.Errno {
	reply := s.Client.Ask(&fspb.Request{Op: &fspb.Request_Space{Space: &fspb.Empty{}}})
	space := reply.GetSpace()
	r.out = bytesOf(&fuse.StatfsOut{
		Blocks: space.GetBlocks(), Bfree: space.GetFreeBlocks(), Bavail: space.GetAvailableBlocks(),
		Files: space.GetFiles(), Ffree: space.GetFreeFiles(),
		Bsize: space.GetBlockSize(), Frsize: space.GetBlockSize(), NameLen: fs.MaxName,
	})
	return reply.GetErrno()
}
