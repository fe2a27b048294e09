package fscompare

import (
	"slices"

	"golang.org/x/sys/unix"
)

// isUnalignedDirect says whether XFS may refuse a call because of O_DIRECT.
func (p *program) isUnalignedDirect(c Call) bool {
	if c.Op == "setfl" && c.has("O_DIRECT") && p.child != nil {
		return true // the child's write is not aligned
	}
	return slices.ContainsFunc(p.descriptorsOf(c), isDirect) && !p.suitsAnyDisk(c)
}

func isDirect(fd int) bool { return hasFlag(fd, unix.O_DIRECT) }

func hasFlag(fd, flag int) bool {
	flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0)
	return err == nil && flags&flag != 0
}

// suitsAnyDisk says whether a call is aligned for O_DIRECT. By open(2), any other may fail or use the cache.
func (p *program) suitsAnyDisk(c Call) bool {
	switch c.Op {
	case "splice-from", "splice-to", "sendfile", "copy_file_range", "read-sparse", "extend-mapped", "spawn":
		return false
	case "read", "pread", "preadv2", "write", "pwrite", "writev", "pwritev2":
		return !c.has("RWF_NOWAIT") && p.isAligned(c)
	}
	return true
}

func (p *program) isAligned(c Call) bool {
	a := args(c.Args)
	fd := p.fd(a[0])
	position, _ := unix.Seek(fd, 0, unix.SEEK_CUR) // the call itself reports a bad descriptor
	length, count := 0, 1
	for i, kind := range operationsByName[c.Op].kinds() {
		switch {
		case kind == "length":
			length = a.int(i)
		case kind == "pieces":
			count = a.int(i)
		case kind == "offset", kind == "position" && a.int(i) >= 0:
			position = a.int64(i)
		}
	}
	if hasFlag(fd, unix.O_APPEND) || c.has("RWF_APPEND") {
		position |= statOf(fd, "").Size
	}
	return position%block == 0 && length%(count*block) == 0
}
