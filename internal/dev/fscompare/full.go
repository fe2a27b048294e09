package fscompare

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

var onFullDisks = []operation{
	{"overfill", 1, "write,append,splice,mapping,mapping,create close,fsync 0,0,8192,100000 100,5000,70000,1048576",
		(*program).overfill},
}

// attempt is a way to store data in a file.
type attempt struct {
	way   string
	syncs bool
	data  []byte
}

// overfill writes some files while the file system is nearly full. Each side may refuse others of them. Those are
// written again when there is room. So the files differ only if one side has dropped what it has reported as stored.
func (p *program) overfill(a args) (any, error) {
	try := attempt{way: a[0], syncs: a[1] == "fsync", data: pattern(a.int(3), a.int(2))}
	var paths, refused []string
	for i := range 3 {
		path := filepath.Join(p.top, fmt.Sprint("full", i))
		if err := try.prepare(path); err != nil {
			return nil, err
		}
		paths = append(paths, path)
	}
	err := whileFull(filepath.Join(p.top, "filler"), a.int64(2), func() error {
		for _, path := range paths {
			if err := try.store(path); errors.Is(err, unix.ENOSPC) || errors.Is(err, errFault) {
				refused = append(refused, path)
			} else if err != nil {
				return err
			}
		}
		return nil
	})
	for _, path := range refused {
		err = errors.Join(err, os.WriteFile(path, try.data, 0o666))
	}
	return nil, err
}

// whileFull takes all space but room.
func whileFull(filler string, room int64, run func() error) error {
	defer os.Remove(filler)
	return withFile(filler, 0, func(fd int) error {
		defer unix.Ftruncate(fd, 0) // that frees the space at once
		var end int64
		for step := int64(64 * mebibyte); step >= block; {
			switch err := unix.Fallocate(fd, 0, end, step); err {
			case nil:
				end += step
			case unix.ENOSPC:
				step /= 4
			default:
				return err
			}
		}
		if err := unix.Ftruncate(fd, end-room); err != nil {
			return err
		}
		return run()
	})
}

// prepare makes a file whose first block has space already, so that a write can succeed in part.
func (t attempt) prepare(path string) error {
	if err := os.RemoveAll(path); err != nil || t.way == "create" {
		return err
	}
	return withFile(path, 0, func(fd int) error {
		if _, err := unix.Write(fd, t.data[:1]); err != nil || t.way != "mapping" {
			return err
		}
		return unix.Ftruncate(fd, int64(len(t.data)))
	})
}

func (t attempt) store(path string) error {
	flags := 0
	if t.way == "append" {
		flags = unix.O_APPEND
		t.data = t.data[1:]
	}
	return withFile(path, flags, func(fd int) error {
		if err := t.write(fd); err != nil || !t.syncs {
			return err
		}
		return unix.Fsync(fd)
	})
}

func (t attempt) write(fd int) (err error) {
	switch t.way {
	case "mapping":
		err = t.writeMapped(fd)
	case "splice":
		_, err = spliceTo(fd, nil, t.data)
	default:
		_, err = transfer(len(t.data), func(rest int) (int, error) { return unix.Write(fd, t.data[len(t.data)-rest:]) })
	}
	return err
}

func (t attempt) writeMapped(fd int) error {
	mapped, err := unix.Mmap(fd, 0, len(t.data), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	defer unix.Munmap(mapped)
	if err := copyMapped(mapped, t.data); err != nil || !t.syncs {
		return err
	}
	return unix.Msync(mapped, unix.MS_SYNC)
}
