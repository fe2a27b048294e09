package fscompare

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

var onNames = []operation{
	{"mkdir", 8, "dir dir-path dir-mode", func(p *program, a args) (any, error) {
		return nil, unix.Mkdirat(p.fd(a[0]), a.path(1), a.uint32(2))
	}},
	{"rmdir", 3, "dir dir-path", func(p *program, a args) (any, error) {
		return nil, unix.Unlinkat(p.fd(a[0]), a.path(1), unix.AT_REMOVEDIR)
	}},
	{"unlink", 7, "dir path", func(p *program, a args) (any, error) {
		return nil, unix.Unlinkat(p.fd(a[0]), a.path(1), 0)
	}},
	{"rename", 16, "dir any-path dir any-path rename-flags", func(p *program, a args) (any, error) {
		return nil, unix.Renameat2(p.fd(a[0]), a.path(1), p.fd(a[2]), a.path(3), uint(a.int(4)))
	}},
	{"link", 5, "dir path dir any-path 0,AT_SYMLINK_FOLLOW", func(p *program, a args) (any, error) {
		return nil, unix.Linkat(p.fd(a[0]), a.path(1), p.fd(a[2]), a.path(3), a.int(4))
	}},
	{"flink", 4, "fd dir any-path", func(p *program, a args) (any, error) {
		return nil, unix.Linkat(unix.AT_FDCWD, pathOf(p.fd(a[0])), p.fd(a[1]), a.path(2), unix.AT_SYMLINK_FOLLOW)
	}},
	{"symlink", 3, "any-path dir any-path", func(p *program, a args) (any, error) {
		return nil, unix.Symlinkat(a.path(0), p.fd(a[1]), a.path(2))
	}},
	{"readlink", 2, "dir any-path 1,300", func(p *program, a args) (any, error) {
		return readWith(a.int(2), func(b []byte) (int, error) { return unix.Readlinkat(p.fd(a[0]), a.path(1), b) })
	}},
	{"mknod", 2, "dir any-path S_IFREG,S_IFIFO,S_IFSOCK,S_IFCHR mode", func(p *program, a args) (any, error) {
		const noDriver = 7 // the major number 0 has none
		return nil, unix.Mknodat(p.fd(a[0]), a.path(1), a.uint32(2)|a.uint32(3), noDriver)
	}},
	{"put", 6, "dir any-path mode length mark", (*program).put},
	{"list", 4, "dir dir-path 300,4096", (*program).list},
	{"getdents", 2, "fd 300,4096", func(p *program, a args) (any, error) { return entries(p.fd(a[0]), a.int(1)) }},
	{"chdir", 2, "dir-path", func(_ *program, a args) (any, error) { return nil, unix.Chdir(a.path(0)) }},
	{"fchdir", 1, "fd", func(p *program, a args) (any, error) { return nil, unix.Fchdir(p.fd(a[0])) }},
	{"getcwd", 1, "", func(p *program, _ args) (any, error) {
		dir, err := unix.Getwd()
		return "top" + strings.TrimPrefix(dir, p.top), err
	}},
	{"depth", 2, "dir", (*program).depth},
	statByName,
}

// put writes a file as tar does.
func (p *program) put(a args) (any, error) {
	fd, err := unix.Openat(p.fd(a[0]), a.path(1), unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, err
	}
	time := unix.Timeval{Sec: a.int64(4)}
	return []string{
		describe(unix.Write(fd, pattern(a.int(3), a.int(4)))),
		describe(nil, unix.Futimes(fd, []unix.Timeval{time, time})),
		describe(nil, unix.Fchown(fd, unix.Geteuid(), unix.Getegid())),
		describe(nil, unix.Fchmod(fd, a.uint32(2))),
		describe(nil, unix.Close(fd)),
	}, nil
}

// depth counts the steps from a directory up to the top.
func (p *program) depth(a args) (any, error) {
	var st unix.Stat_t
	for steps := 0; ; steps++ { // a path that is too long ends it at the latest
		err := unix.Fstatat(p.fd(a[0]), strings.Repeat("../", steps)+".", &st, 0)
		if err != nil || st.Ino == p.topInode {
			return steps, err
		}
	}
}

func (p *program) list(a args) (any, error) {
	fd, err := unix.Openat(p.fd(a[0]), a.path(1), unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	return entries(fd, a.int(2))
}

// entries returns the sorted names and types of a directory, and rewinds it.
func entries(fd, bufferSize int) (all []string, _ error) {
	const lengthAt, typeAt, nameAt = 16, 18, 19 // in struct linux_dirent64
	buffer := make([]byte, bufferSize)
	for {
		n, err := unix.Getdents(fd, buffer)
		if err != nil {
			return nil, err
		}
		if n == 0 {
			break
		}
		for b := buffer[:n]; len(b) > 0; b = b[binary.NativeEndian.Uint16(b[lengthAt:]):] {
			all = append(all, fmt.Sprintf("%q:%d", unix.ByteSliceToString(b[nameAt:]), b[typeAt]))
		}
	}
	slices.Sort(all)
	_, err := unix.Seek(fd, 0, unix.SEEK_SET)
	return all, err
}
