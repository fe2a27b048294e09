package fscompare

import (
	"bytes"
	"errors"
	"path/filepath"

	"golang.org/x/sys/unix"
)

var onMappings = []operation{
	{"mmap", 10, "new-map fd 0,0,0,65536 4096,20000,200000 protection map-flags", (*program).mmap},
	{"munmap", 2, "map", func(p *program, a args) (any, error) { return nil, p.unmap(a[0]) }},
	{"load", 10, "map", onMapping((*mapping).load)},
	{"store", 16, "map offset length mark", onMapping((*mapping).store)},
	{"msync", 2, "map MS_SYNC,MS_ASYNC,MS_SYNC|MS_INVALIDATE", onMapping(func(m *mapping, a args) (any, error) {
		return nil, unix.Msync(m.bytes, a.int(1))
	})},
	{"madvise", 2, "map MADV_DONTNEED,MADV_WILLNEED,MADV_REMOVE", onMapping(func(m *mapping, a args) (any, error) {
		return nil, unix.Madvise(m.bytes, a.int(1))
	})},
	{"extend-mapped", 2, "fd offset mark cp,tar", (*program).extendMapped},
	readSparse,
	ftruncate,
}

type mapping struct {
	bytes  []byte
	offset int64
	// file is opened with O_PATH, which has no effect on locks.
	file      int
	isPrivate bool
}

var errFault = errors.New("SIGBUS or SIGSEGV")

func onMapping(run func(*mapping, args) (any, error)) func(*program, args) (any, error) {
	return func(p *program, a args) (any, error) {
		if p.mappings[a[0]] == nil {
			return nil, unix.EBADF
		}
		return run(p.mappings[a[0]], a)
	}
}

func (p *program) mmap(a args) (_ any, err error) {
	fd := p.fd(a[1])
	m := &mapping{offset: a.int64(2), isPrivate: a.int(5)&unix.MAP_PRIVATE != 0}
	if m.bytes, err = unix.Mmap(fd, m.offset, a.int(3), a.int(4), a.int(5)); err != nil {
		return nil, err
	}
	if m.file, err = unix.Open(pathOf(fd), unix.O_PATH|unix.O_CLOEXEC, 0); err != nil {
		return nil, errors.Join(err, unix.Munmap(m.bytes))
	}
	if p.mappings[a[0]] != nil {
		err = p.unmap(a[0])
	}
	p.mappings[a[0]] = m
	return nil, err
}

// extendMapped grows a file as a database does, and copies it while the new page is only in the kernel.
func (p *program) extendMapped(a args) (any, error) {
	fd := p.fd(a[0])
	page := int64(unix.Getpagesize())
	offset := (statOf(fd, "").Size + a.int64(1) + page) / page * page
	mapped, err := unix.Mmap(fd, offset, block, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, err
	}
	defer unix.Munmap(mapped)
	if err := unix.Ftruncate(fd, offset+block); err != nil {
		return nil, err
	}
	if err := copyMapped(mapped, pattern(block, a.int(2))); err != nil {
		return nil, err
	}
	copied, err := p.readSparse(args{a[0], "0", a[3]})
	return copied, errors.Join(err, unix.Msync(mapped, unix.MS_SYNC))
}

func (p *program) unmap(name string) error {
	m := p.mappings[name]
	if m == nil {
		return unix.EBADF
	}
	delete(p.mappings, name)
	return errors.Join(unix.Munmap(m.bytes), unix.Close(m.file))
}

// publish makes the program's mapped writes visible to the other node.
func (p *program) publish(a args) (any, error) {
	if a[0] == "unlock" {
		lock := wholeLocks["posix"]
		return nil, withFile(filepath.Join(p.mount, "lock"), 0, func(fd int) error {
			return errors.Join(lock.try(fd), lock.release(fd))
		})
	}
	var errs []error
	for _, m := range p.mappings {
		errs = append(errs, unix.Msync(m.bytes, unix.MS_SYNC))
	}
	return nil, errors.Join(errs...)
}

func copyMapped(to, from []byte) (err error) {
	defer func() {
		if recover() != nil {
			err = errFault
		}
	}()
	copy(to, from)
	return nil
}

// load reads up to the first page that faults. It makes no system call, which could refresh the kernel's cache.
func (m *mapping) load(args) (any, error) {
	seen := make([]byte, len(m.bytes))
	for at := 0; at < len(seen); at += block {
		if copyMapped(seen[at:min(at+block, len(seen))], m.bytes[at:]) != nil {
			return digest(seen[:at]), nil
		}
	}
	return digest(seen), nil
}

// store stays within the file. POSIX leaves open what becomes of bytes beyond its end.
func (m *mapping) store(a args) (any, error) {
	var st unix.Stat_t
	if err := unix.Fstat(m.file, &st); err != nil {
		return nil, err
	}
	size := min(len(m.bytes), int(st.Size-m.offset))
	if size <= 0 {
		return nil, unix.EBADF
	}
	to := m.bytes[a.int(1)%size : size]
	data := pattern(min(len(to), a.int(2)), a.int(3))
	if m.isPrivate {
		// It also leaves open whether a private page follows later changes of the file.
		defer unix.Madvise(m.bytes, unix.MADV_DONTNEED)
	}
	if err := copyMapped(to, data); err != nil {
		return nil, err
	}
	return bytes.HasPrefix(to, data), nil
}
