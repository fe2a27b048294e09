package fscompare

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// onDescriptors are part of each sequence.
var onDescriptors = []operation{
	{"open", 20, "new-fd dir path open-flags mode", func(p *program, a args) (any, error) {
		return p.open(a[0], p.fd(a[1]), a.path(2), a.int(3), a.uint32(4))
	}},
	{"openat2", 1, "new-fd dir path access RESOLVE_BENEATH,RESOLVE_NO_SYMLINKS", (*program).openat2},
	{"opendir", 2, "new-fd dir dir-path O_RDONLY,O_PATH", func(p *program, a args) (any, error) {
		return p.open(a[0], p.fd(a[1]), a.path(2), a.int(3)|unix.O_DIRECTORY, 0)
	}},
	{"tmpfile", 2, "new-fd dir dir-path O_RDWR,O_WRONLY,O_RDWR|O_EXCL mode", func(p *program, a args) (any, error) {
		return p.open(a[0], p.fd(a[1]), a.path(2), a.int(3)|unix.O_TMPFILE, a.uint32(4))
	}},
	{"reopen", 2, "new-fd fd open-flags", func(p *program, a args) (any, error) {
		return p.open(a[0], unix.AT_FDCWD, pathOf(p.fd(a[1])), a.int(2)&^unix.O_NOFOLLOW, 0)
	}},
	{"dup", 3, "new-fd fd", func(p *program, a args) (any, error) {
		fd, err := unix.FcntlInt(uintptr(p.fd(a[1])), unix.F_DUPFD_CLOEXEC, 0)
		return nil, p.keep(a[0], fd, err)
	}},
	{"close", 6, "fd", func(p *program, a args) (any, error) { return nil, p.close(a[0]) }},
	{"setfl", 3, "fd 0,0,O_APPEND,O_APPEND,O_APPEND,O_DIRECT,O_NONBLOCK,O_NOATIME", (*program).setFlags},
	{"spawn", 1, "fd", (*program).spawn},
	{"reap", 2, "exit,write,write,lock,unlock", (*program).reap},
	{"write", 8, "fd length mark", func(p *program, a args) (any, error) {
		return unix.Write(p.fd(a[0]), pattern(a.int(1), a.int(2)))
	}},
	{"pread", 6, "fd offset length", func(p *program, a args) (any, error) {
		return readWith(a.int(2), func(b []byte) (int, error) { return unix.Pread(p.fd(a[0]), b, a.int64(1)) })
	}},
	{"fstat", 4, "fd", func(p *program, a args) (any, error) { return stat(p.fd(a[0]), "", unix.AT_EMPTY_PATH) }},
}

// fd returns a descriptor by its name. One that is not open gives EBADF in each call.
func (p *program) fd(name string) int {
	if name == "cwd" {
		return unix.AT_FDCWD
	}
	if fd, isOpen := p.fds[name]; isOpen {
		return fd
	}
	return -1
}

func pathOf(fd int) string { return fmt.Sprint("/proc/self/fd/", fd) }

// keep names a new descriptor, and closes the one that had the name.
func (p *program) keep(name string, fd int, err error) error {
	if err != nil {
		return err
	}
	if p.fd(name) >= 0 {
		err = p.close(name)
	}
	p.fds[name] = fd
	return err
}

func (p *program) close(name string) error {
	defer delete(p.fds, name)
	return unix.Close(p.fd(name))
}

func (p *program) open(name string, dir int, path string, flags int, mode uint32) (any, error) {
	fd, err := unix.Openat(dir, path, flags|unix.O_CLOEXEC, mode)
	return nil, p.keep(name, fd, err)
}

func (p *program) openat2(a args) (any, error) {
	how := unix.OpenHow{Flags: uint64(a.int(3) | unix.O_CLOEXEC), Resolve: uint64(a.int(4))}
	for {
		fd, err := unix.Openat2(p.fd(a[1]), a.path(2), &how)
		if err != unix.EAGAIN { // any rename on the machine can cause that
			return nil, p.keep(a[0], fd, err)
		}
	}
}

func (p *program) setFlags(a args) (any, error) {
	fd := uintptr(p.fd(a[0]))
	if _, err := unix.FcntlInt(fd, unix.F_SETFL, a.int(1)); err != nil {
		return nil, err
	}
	return unix.FcntlInt(fd, unix.F_GETFL, 0)
}
