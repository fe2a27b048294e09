package fscompare

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// races are made by all programs at once, in the file "race". Its lines are the same for any order of their steps.
var races = []operation{
	{"race-count", 4, "flock,ofd,posix close,close,unlock write,write,mapping", (*program).raceToCount},
	{"race-append", 4, "O_APPEND,F_SETFL,RWF_APPEND 10,1000,1000,5000,70000,1048576 pieces", (*program).raceToAppend},
	{"race-claim", 1, "O_EXCL,mkdir,symlink,link", (*program).raceToClaim},
}

func isRace(c Call) bool {
	return slices.ContainsFunc(races, func(op operation) bool { return op.name == c.Op })
}

func (p *program) racePath() string { return filepath.Join(p.top, "race") }

// withFile creates a file if need be, and counts an error of its close.
func withFile(path string, flags int, use func(fd int) error) error {
	fd, err := unix.Open(path, flags|unix.O_RDWR|unix.O_CREAT|unix.O_CLOEXEC, 0o666)
	if err != nil {
		return err
	}
	err = use(fd)
	return errors.Join(err, unix.Close(fd))
}

// result describes the sorted lines of the race, and removes its files.
func (p *program) result(args) (any, error) {
	content, err := os.ReadFile(p.racePath())
	errs := []error{err}
	lines := slices.SortedFunc(bytes.Lines(content), bytes.Compare)
	sorted := bytes.Join(lines, nil)
	paths, _ := filepath.Glob(p.racePath() + "*") // the pattern is a good one
	for _, path := range paths {
		errs = append(errs, os.Remove(path))
	}
	return fmt.Sprintf("%d lines, from %.1x on, %s", len(lines), sorted, digest(sorted)), errors.Join(errs...)
}

// raceToCount raises the file's only byte under a lock.
func (p *program) raceToCount(a args) (any, error) {
	lock := wholeLocks[a[0]]
	raise := raiseByWrite
	if a[2] == "mapping" {
		raise = raiseByMapping
	}
	turn := func(fd int) error {
		err := lock.await(fd)
		for err == unix.EINTR { // Go signals its own threads
			err = lock.await(fd)
		}
		if err != nil {
			return err
		}
		if err := raise(fd); err != nil || a[1] == "close" {
			return err
		}
		return lock.release(fd)
	}
	for range 6 {
		if err := withFile(p.racePath(), 0, turn); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func raiseByWrite(fd int) error {
	count := []byte{0}
	if _, err := unix.Pread(fd, count, 0); err != nil {
		return err
	}
	count[0]++
	_, err := unix.Pwrite(fd, count, 0)
	return err
}

func raiseByMapping(fd int) error {
	mapped, err := unix.Mmap(fd, 0, 1, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	defer unix.Munmap(mapped)
	count := []byte{0}
	if copyMapped(count, mapped) != nil { // the first turn finds the file empty
		return raiseByWrite(fd)
	}
	count[0]++
	return copyMapped(mapped, count)
}

func (p *program) raceToAppend(a args) (any, error) {
	how, size := a[0], a.int(1)
	record := aligned(size + 1)[1:] // it touches one page more than an aligned one
	copy(record, bytes.Repeat([]byte{byte('a' + p.number)}, size))
	record[size-1] = '\n'
	openFlags, writeFlags := 0, 0
	switch how {
	case "O_APPEND":
		openFlags = unix.O_APPEND
	case "RWF_APPEND":
		writeFlags = unix.RWF_APPEND
	}
	return nil, withFile(p.racePath(), openFlags, func(fd int) error {
		if how == "F_SETFL" {
			if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFL, unix.O_APPEND); err != nil {
				return err
			}
		}
		for range min(8, 2*mebibyte/size) {
			if _, err := unix.Pwritev2(fd, pieces(record, a.int(2)), -1, writeFlags); err != nil {
				return err
			}
		}
		return nil
	})
}

// raceToClaim makes names that only one program can make. That one writes a line.
func (p *program) raceToClaim(a args) (any, error) {
	return nil, withFile(p.racePath(), unix.O_APPEND, func(fd int) error {
		for i := range 3 {
			err := p.claim(a[0], fmt.Sprint(p.racePath(), i))
			if err == nil {
				_, err = unix.Write(fd, fmt.Appendln(nil, i))
			}
			if err != nil && !errors.Is(err, unix.EEXIST) {
				return err
			}
		}
		return nil
	})
}

func (p *program) claim(how, path string) error {
	switch how {
	case "mkdir":
		return unix.Mkdir(path, 0o777)
	case "symlink":
		return unix.Symlink("race", path)
	case "link":
		return unix.Link(p.racePath(), path)
	}
	return withFile(path, unix.O_EXCL, func(int) error { return nil })
}
