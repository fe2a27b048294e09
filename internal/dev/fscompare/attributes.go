package fscompare

import (
	"fmt"

	"golang.org/x/sys/unix"
)

var onAttributes = []operation{
	statByName,
	{"access", 4, "dir any-path 0,R_OK,W_OK,X_OK,R_OK|W_OK", func(p *program, a args) (any, error) {
		return nil, unix.Faccessat2(p.fd(a[0]), a.path(1), a.uint32(2), unix.AT_EACCESS)
	}},
	{"chmod", 6, "dir any-path dir-mode", func(p *program, a args) (any, error) {
		return nil, unix.Fchmodat(p.fd(a[0]), a.path(1), a.uint32(2), 0)
	}},
	{"fchmod", 8, "fd mode", func(p *program, a args) (any, error) {
		return nil, unix.Fchmod(p.fd(a[0]), a.uint32(1))
	}},
	{"chown", 6, "dir any-path id id follow", func(p *program, a args) (any, error) {
		return nil, unix.Fchownat(p.fd(a[0]), a.path(1), a.int(2), a.int(3), a.int(4))
	}},
	{"fchown", 5, "fd id id", func(p *program, a args) (any, error) {
		return nil, unix.Fchownat(p.fd(a[0]), "", a.int(1), a.int(2), unix.AT_EMPTY_PATH)
	}},
	{"utimens", 6, "dir any-path time time follow", func(p *program, a args) (any, error) {
		return nil, unix.UtimesNanoAt(p.fd(a[0]), a.path(1), []unix.Timespec{a.time(2), a.time(3)}, a.int(4))
	}},
	{"futimens", 6, "fd time time", func(p *program, a args) (any, error) {
		return nil, unix.UtimesNanoAt(p.fd(a[0]), "", []unix.Timespec{a.time(1), a.time(2)}, unix.AT_EMPTY_PATH)
	}},
	{"umask", 1, "0,022,077", func(_ *program, a args) (any, error) { return unix.Umask(a.int(0)), nil }},
	{"fstatfs", 1, "fd", func(p *program, a args) (any, error) {
		var st unix.Statfs_t
		err := unix.Fstatfs(p.fd(a[0]), &st)
		return fmt.Sprint(st.Bsize, st.Namelen, st.Bavail <= st.Blocks), err
	}},
}

var statByName = operation{"stat", 8, "dir any-path 0,0,AT_SYMLINK_NOFOLLOW,AT_STATX_FORCE_SYNC",
	func(p *program, a args) (any, error) { return stat(p.fd(a[0]), a.path(1), a.int(2)) }}

func (a args) time(i int) unix.Timespec {
	if special, is := symbols[a[i]]; is {
		return unix.Timespec{Nsec: int64(special)}
	}
	return unix.Timespec{Sec: a.int64(i), Nsec: 123456789}
}

// stat leaves out what two XFS would not agree on: inode numbers, blocks, and the sizes of directories.
func stat(dir int, path string, flags int) (string, error) {
	var st unix.Statx_t
	if err := unix.Statx(dir, path, flags, unix.STATX_BASIC_STATS, &st); err != nil {
		return "", err
	}
	if st.Mode&unix.S_IFMT == unix.S_IFDIR {
		st.Size = 0
	}
	return fmt.Sprintf("mode=%o owner=%d:%d links=%d size=%d rdev=%d atime=%s mtime=%s ctime=%s",
		st.Mode, st.Uid, st.Gid, st.Nlink, st.Size, unix.Mkdev(st.Rdev_major, st.Rdev_minor),
		describeTime(st.Atime), describeTime(st.Mtime), describeTime(st.Ctime)), nil
}

// describeTime tells a time that a call has named from one that the clock has given.
func describeTime(t unix.StatxTimestamp) string {
	const latestNamed = 1_000_000_000
	if t.Sec > latestNamed {
		return "now"
	}
	return fmt.Sprintf("%d.%d", t.Sec, t.Nsec)
}

// statOf is empty for a file that does not exist. An empty path means dir itself.
func statOf(dir int, path string) (st unix.Stat_t) {
	if unix.Fstatat(dir, path, &st, unix.AT_EMPTY_PATH) != nil {
		return unix.Stat_t{}
	}
	return st
}

func kindOf(dir int, path string) uint32 { return statOf(dir, path).Mode & unix.S_IFMT }
