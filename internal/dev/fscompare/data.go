package fscompare

import (
	"fmt"

	"golang.org/x/sys/unix"
)

var onData = []operation{
	{"read", 6, "fd length", func(p *program, a args) (any, error) {
		return readWith(a.int(1), func(b []byte) (int, error) { return unix.Read(p.fd(a[0]), b) })
	}},
	{"preadv2", 4, "fd position length pieces 0,0,RWF_HIPRI,RWF_NOWAIT", (*program).preadv2},
	{"pwrite", 8, "fd offset length mark", func(p *program, a args) (any, error) {
		return unix.Pwrite(p.fd(a[0]), pattern(a.int(2), a.int(3)), a.int64(1))
	}},
	{"writev", 4, "fd length mark pieces", func(p *program, a args) (any, error) {
		return unix.Writev(p.fd(a[0]), pieces(pattern(a.int(1), a.int(2)), a.int(3)))
	}},
	{"pwritev2", 6, "fd position length mark pieces write-flags", func(p *program, a args) (any, error) {
		return unix.Pwritev2(p.fd(a[0]), pieces(pattern(a.int(2), a.int(3)), a.int(4)), a.int64(1), a.int(5))
	}},
	{"lseek", 5, "fd 0,0,0,-1,100,4096 SEEK_SET,SEEK_CUR,SEEK_END", func(p *program, a args) (any, error) {
		return unix.Seek(p.fd(a[0]), a.int64(1), a.int(2))
	}},
	{"fionread", 1, "fd", func(p *program, a args) (any, error) {
		return unix.IoctlGetUint32(p.fd(a[0]), unix.TIOCINQ)
	}},
	readSparse,
	ftruncate,
	{"truncate", 2, "path offset", func(_ *program, a args) (any, error) {
		return nil, unix.Truncate(a.path(0), a.int64(1))
	}},
	{"fallocate", 6, "fd fallocate-mode offset length", func(p *program, a args) (any, error) {
		return nil, unix.Fallocate(p.fd(a[0]), a.uint32(1), a.int64(2), a.int64(3))
	}},
	{"fadvise", 2, "fd FADV_DONTNEED,FADV_WILLNEED,FADV_RANDOM,FADV_SEQUENTIAL", func(p *program, a args) (any, error) {
		return nil, unix.Fadvise(p.fd(a[0]), 0, 0, a.int(1))
	}},
	{"fsync", 1, "fd", func(p *program, a args) (any, error) { return nil, unix.Fsync(p.fd(a[0])) }},
	{"fdatasync", 1, "fd", func(p *program, a args) (any, error) { return nil, unix.Fdatasync(p.fd(a[0])) }},
	{"syncfs", 1, "fd", (*program).syncfs},
	{"sync_file_range", 1, "fd offset length", func(p *program, a args) (any, error) {
		return nil, unix.SyncFileRange(p.fd(a[0]), a.int64(1), a.int64(2), unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
	}},
}

// These belong to several topics.
var (
	readSparse = operation{"read-sparse", 4, "fd 0,0,0,100,4096,70000 cp,tar", (*program).readSparse}
	ftruncate  = operation{"ftruncate", 4, "fd offset", func(p *program, a args) (any, error) {
		return nil, unix.Ftruncate(p.fd(a[0]), a.int64(1))
	}}
)

func (p *program) syncfs(a args) (any, error) {
	err := unix.Syncfs(p.fd(a[0]))
	if err == unix.ENOSPC { // it reports once what an earlier overfill could not store
		err = unix.Syncfs(p.fd(a[0]))
	}
	return nil, err
}

func (p *program) preadv2(a args) (any, error) {
	fd, position, flags := p.fd(a[0]), a.int64(1), a.int(4)
	return readWith(a.int(2), func(b []byte) (int, error) {
		n, err := unix.Preadv2(fd, pieces(b, a.int(3)), position, flags)
		if flags != unix.RWF_NOWAIT {
			return n, err
		}
		// That may give any part, or nothing. A program then waits for the rest.
		n = max(n, 0)
		if position >= 0 {
			position += int64(n)
		}
		rest, err := unix.Preadv2(fd, [][]byte{b[n:]}, position, 0)
		return n + rest, err
	})
}

// readSparse reads only what the file system calls data. So that may call a hole data, but not the reverse.
func (p *program) readSparse(a args) (any, error) {
	fd := p.fd(a[0])
	if _, err := unix.Pread(fd, nil, 0); err != nil {
		return nil, err
	}
	position, err := unix.Seek(fd, 0, unix.SEEK_CUR)
	if err != nil {
		return nil, err
	}
	defer unix.Seek(fd, position, unix.SEEK_SET)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return nil, err
	}
	content := make([]byte, st.Size)
	if a[2] == "tar" && st.Blocks == 0 { // tar takes such a file for one hole
		return digest(content), nil
	}
	err = readData(fd, a.int64(1), content)
	return digest(content), err
}

func readData(fd int, from int64, content []byte) error {
	for {
		data, err := unix.Seek(fd, from, unix.SEEK_DATA)
		if err == unix.ENXIO {
			return nil
		} else if err != nil {
			return err
		}
		hole, err := unix.Seek(fd, data, unix.SEEK_HOLE)
		if err != nil {
			return err
		}
		if data < from || hole < data || hole > int64(len(content)) {
			return fmt.Errorf("data from %d to %d, after %d in %d bytes", data, hole, from, len(content))
		}
		if _, err := unix.Pread(fd, content[data:hole], data); err != nil {
			return err
		}
		from = hole
	}
}
