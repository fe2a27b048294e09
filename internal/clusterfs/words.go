package clusterfs

import (
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

// A Handle names a file for as long as it exists, on every server and to every kernel. The low bits are the inode's
// number, the others the end of its generation.
type Handle = uint64

const (
	// Root is the top directory.
	Root Handle = 1
	// InodeBits are enough for an XFS of 256 TiB.
	InodeBits = 40
	// MaxData of one read or write.
	MaxData = 1 << 20
	// MaxName is the length of the longest name of a file.
	MaxName = 255
	// MaxSpares of one request.
	MaxSpares = 256
	// Subtype names the file system in tables of mounts, after "fuse." or "fuseblk.".
	Subtype = "holdfs"
	// SyncingMountType is the type of a mount to which Linux passes sync and syncfs.
	SyncingMountType = "fuseblk." + Subtype
	// HiddenName is the directory at the top that no client sees. It has the links of deleted, open files, and spares.
	HiddenName = ".holdfast"
	// Version of the protocol. Clients and servers also work with those of version 1.
	Version = 2
	// Credit is the most that a client's unanswered changes may [Cost], if their programs have gone on.
	Credit = 8 << 20
	// AllocSize is the most that XFS allocates ahead of a write.
	AllocSize = 64 << 10
)

// IsMountType says whether a type in a table of mounts is this file system's.
func IsMountType(name string) bool { return name == "fuse."+Subtype || name == SyncingMountType }

// Cost is how much space a change may need, with the blocks that describe its data.
func Cost(c *fspb.Change, data []byte) int64 {
	const overhead, beyondAnyVolume, punchHole = 16 << 10, 1 << 50, 2
	length := uint64(len(data)) + c.GetCopy().GetLength()
	if length > 0 {
		length += AllocSize
	}
	if c.GetAllocate().GetMode()&punchHole == 0 {
		length += c.GetAllocate().GetLength()
	}
	return overhead + int64(min(length, beyondAnyVolume))
}

// FreesBlocks says whether a change may take blocks from a file that stays.
func FreesBlocks(c *fspb.Change) bool {
	const punchHole, zeroRange = 2, 16
	if set := c.GetSetAttr(); set != nil {
		return set.Size != nil
	}
	return c.GetAllocate().GetMode()&(punchHole|zeroRange) != 0
}

// Inode returns the number that stat shows.
func Inode(h Handle) uint64 { return h & (1<<InodeBits - 1) }

// Tokens.
const (
	None  = fspb.Token_TOKEN_NONE
	Open  = fspb.Token_TOKEN_OPEN
	Read  = fspb.Token_TOKEN_READ
	Write = fspb.Token_TOKEN_WRITE
)

// Errno is Linux's number of an error.
type Errno = uint32

// The errors that the cores decide on.
const (
	OK        Errno = 0
	EPERM     Errno = 1
	ENOENT    Errno = 2
	EINTR     Errno = 4
	EIO       Errno = 5
	EAGAIN    Errno = 11
	EBUSY     Errno = 16
	EEXIST    Errno = 17
	EINVAL    Errno = 22
	ENOSPC    Errno = 28
	EROFS     Errno = 30
	EDEADLK   Errno = 35
	ENOLCK    Errno = 37
	ENOSYS    Errno = 38
	ENODATA   Errno = 61
	EBADMSG   Errno = 74
	ENOTSUP   Errno = 95
	ESTALE    Errno = 116
	EUCLEAN   Errno = 117
	ESHUTDOWN Errno = 108
)

// Bits of a mode.
const (
	TypeMask      = 0o170000
	TypeDirectory = 0o040000
	TypeRegular   = 0o100000
)

// IsDirectory says whether a file holds names.
func IsDirectory(a *fspb.Attr) bool { return a.GetMode()&TypeMask == TypeDirectory }

// IsRegular says whether a file holds data.
func IsRegular(a *fspb.Attr) bool { return a.GetMode()&TypeMask == TypeRegular }

// ChangesNames says whether a change is one of a directory's entries.
func ChangesNames(c *fspb.Change) bool {
	switch c.GetKind().(type) {
	case *fspb.Change_Create, *fspb.Change_Link, *fspb.Change_Remove, *fspb.Change_Rename:
		return true
	}
	return false
}

// NeedsFlush says whether a change must be durable before its reply. The others can be repeated in any number.
func NeedsFlush(c *fspb.Change) bool {
	unlink := c.GetRemove() != nil && !c.GetRemove().GetDirectory()
	return c.GetFlush() || ChangesNames(c) && !unlink && c.GetCreate().GetSpare() == 0
}

// FilesOf returns the files that a change needs the write tokens of, each once.
func FilesOf(c *fspb.Change) []Handle {
	files := []Handle{c.GetFile()}
	rename := c.GetRename()
	for _, h := range [...]Handle{
		c.GetCreate().GetSpare(), c.GetLink().GetTarget(), c.GetRemove().GetVictim(),
		rename.GetNewDirectory(), rename.GetSource(), rename.GetVictim(),
	} {
		if h != 0 && !slices.Contains(files, h) {
			files = append(files, h)
		}
	}
	return files
}

// AttrOf returns a file's attributes after a change; nil if it is gone.
func AttrOf(r *fspb.Reply, h Handle) *fspb.Attr {
	for _, attr := range r.GetAttrs() {
		if attr.GetFile() == h {
			return attr
		}
	}
	return nil
}

// A Runtime runs the procedures of a core one at a time, each until it waits. A procedure whose condition holds
// continues before the core hears of anything else.
type Runtime interface {
	// Go starts a procedure.
	Go(func())
	// Until waits for a condition, which changes nothing.
	Until(holds func() bool)
	// Outside calls what may block. Other procedures run meanwhile.
	Outside(func())
	// After calls fire, which must not wait, when d has passed.
	After(d time.Duration, fire func())
	Now() time.Duration
	// Lease is how much longer this node may act; at most 0 if it may not.
	Lease() time.Duration
}

// Sleep lets a procedure wait for a time.
func Sleep(r Runtime, d time.Duration) {
	over := false
	r.After(d, func() { over = true })
	r.Until(func() bool { return over })
}

// UntilWithin lets a procedure wait for a condition, but no longer than a limit.
func UntilWithin(r Runtime, limit time.Duration, holds func() bool) {
	if holds() {
		return
	}
	over := false
	r.After(limit, func() { over = true })
	r.Until(func() bool { return over || holds() })
}

// AwaitLease waits until this node may act. After the end of a lease, guard ends the process instead.
func AwaitLease(r Runtime) {
	for r.Lease() <= 0 {
		Sleep(r, 10*time.Millisecond)
	}
}
