package fscompare

import "golang.org/x/sys/unix"

// onTransfers move data within the kernel.
var onTransfers = []operation{
	{"splice-from", 8, "fd position length", (*program).spliceFrom},
	{"splice-to", 8, "fd position length mark", func(p *program, a args) (any, error) {
		return spliceTo(p.fd(a[0]), a.position(1), pattern(a.int(2), a.int(3)))
	}},
	{"sendfile", 8, "fd position fd length", func(p *program, a args) (any, error) {
		from := a.position(1)
		return transfer(a.int(3), func(rest int) (int, error) {
			return unix.Sendfile(p.fd(a[2]), p.fd(a[0]), from, rest)
		})
	}},
	{"copy_file_range", 12, "fd position fd position length", func(p *program, a args) (any, error) {
		from, to := a.position(1), a.position(3)
		return transfer(a.int(4), func(rest int) (int, error) {
			return unix.CopyFileRange(p.fd(a[0]), from, p.fd(a[2]), to, rest, 0)
		})
	}},
	{"FICLONE", 1, "fd fd", func(p *program, a args) (any, error) {
		return nil, unix.IoctlFileClone(p.fd(a[1]), p.fd(a[0]))
	}},
}

// position is nil for that of the descriptor.
func (a args) position(i int) *int64 {
	if a.int(i) < 0 {
		return nil
	}
	return new(a.int64(i))
}

// transfer repeats a step that may move any part of the rest.
func transfer(length int, step func(rest int) (int, error)) (done int, _ error) {
	for {
		n, err := step(length - done)
		if err != nil {
			return done, err
		}
		done += n
		if n == 0 || done == length {
			return done, nil
		}
	}
}

func withPipe(use func(out, in int) (int, error)) (int, error) {
	var ends [2]int
	if err := unix.Pipe2(ends[:], unix.O_CLOEXEC|unix.O_NONBLOCK); err != nil {
		return 0, err
	}
	defer unix.Close(ends[0])
	defer unix.Close(ends[1])
	return use(ends[0], ends[1])
}

func (p *program) spliceFrom(a args) (any, error) {
	from := a.position(1)
	return readWith(a.int(2), func(b []byte) (int, error) {
		return transfer(len(b), func(rest int) (int, error) {
			return withPipe(func(out, in int) (int, error) {
				if n, err := unix.Splice(p.fd(a[0]), from, in, nil, rest, 0); n <= 0 {
					return 0, err
				}
				return unix.Read(out, b[len(b)-rest:])
			})
		})
	})
}

func spliceTo(fd int, to *int64, b []byte) (int, error) {
	return transfer(len(b), func(rest int) (int, error) {
		return withPipe(func(out, in int) (int, error) {
			filled, err := unix.Write(in, b[len(b)-rest:])
			if err != nil {
				return 0, err
			}
			n, err := unix.Splice(out, nil, fd, to, filled, 0)
			return int(n), err
		})
	})
}
