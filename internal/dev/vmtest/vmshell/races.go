//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Loads whose outcome depends on what the kernel tells a FUSE file system, and when.

const (
	turns    = 20
	pageSize = 4096
)

// countUntilClose leaves the release of each lock to a close.
func countUntilClose(path string) error {
	for range turns {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		err = uninterrupted(func() error { return unix.Flock(int(f.Fd()), unix.LOCK_EX) })
		if err := errors.Join(err, addOne(f), f.Close()); err != nil {
			return err
		}
	}
	return nil
}

// countMapped counts in the first byte, under the lock of another file.
func countMapped(f *os.File) error {
	page, err := mapShared(f, pageSize)
	if err != nil {
		return err
	}
	other, err := os.Create(f.Name() + ".lock")
	if err != nil {
		return err
	}
	defer other.Close()
	for i := 0; i < turns && err == nil; i++ {
		err = locked(other, func() error {
			page[0]++
			return nil
		})
	}
	return err
}

func mapShared(f *os.File, size int) ([]byte, error) {
	if err := f.Truncate(int64(size)); err != nil {
		return nil, err
	}
	return unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
}

// appendPieces appends lines that cross pages. It asks for that by fcntl and by RWF_APPEND in turn.
func appendPieces(f *os.File, tag string) error {
	line := []byte(strings.Repeat(tag, pageSize) + "\n")
	pieces := slices.Collect(slices.Chunk(line, 16))
	ways := []struct{ ofFile, ofCall int }{{unix.O_APPEND, 0}, {0, unix.RWF_APPEND}}
	for i := range turns {
		flags := ways[i%len(ways)]
		if _, err := unix.FcntlInt(f.Fd(), unix.F_SETFL, flags.ofFile); err != nil {
			return err
		}
		if _, err := unix.Pwritev2(int(f.Fd()), pieces, 0, flags.ofCall); err != nil {
			return err
		}
	}
	return nil
}

// overfill stores into a mapping of which only the first page has room.
func overfill(f *os.File) error {
	if err := unix.Fallocate(int(f.Fd()), 0, 0, pageSize); err != nil {
		return err
	}
	pages, err := mapShared(f, 1<<20)
	if err != nil {
		return err
	}
	end := int64(len(pages))
	for step := int64(16 << 20); step >= pageSize; step /= 4 {
		for unix.Fallocate(int(f.Fd()), 0, end, step) == nil {
			end += step
		}
	}
	// With an open descriptor, timing would decide whether the cluster warns.
	if err := f.Close(); err != nil {
		return err
	}
	copy(pages, strings.Repeat("x", len(pages)))
	fmt.Println("msync:", unix.Msync(pages, unix.MS_SYNC))
	return os.Truncate(f.Name(), 0)
}
