//go:build linux

package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// load runs one of these:
//
//	try FILE         prints what fcntl and flock say to a lock that does not wait
//	hold FILE TAG    waits for both kinds of locks, prints "TAG holds", and keeps them
//	keep FILE TAG    the same with fcntl's lock alone, since on NFS the two exclude each other
//	flock FILE       waits for its flock
//	count FILE N     adds 1 to the file's number N times, under a lock
//	append FILE TAG  appends "TAG N" under a lock, and prints "TAG synced N" after each fsync
//	own FILE TAG     the same under one lock that it keeps
//	closing FILE     adds 1 to the file's number 20 times, each under a flock that ends by a close
//	mapped FILE      adds 1 to its first byte 20 times, through a mapping
//	pieces FILE TAG  appends 20 long lines without a lock
//	overfill FILE    prints what msync says on a full file system
func load(args []string) error {
	if len(args) < 2 {
		return errors.New("which load, on which file?")
	}
	f, err := os.OpenFile(args[1], os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	defer f.Close()
	switch last := args[len(args)-1]; args[0] {
	case "try":
		return try(f)
	case "hold":
		return hold(f, last)
	case "keep":
		return locked(f, func() error { return announceAndStay(last) })
	case "flock":
		return unix.Flock(int(f.Fd()), unix.LOCK_EX)
	case "count":
		return count(f, last)
	case "append":
		return appendRecords(f, last, locked)
	case "own":
		asItIs := func(_ *os.File, do func() error) error { return do() }
		return locked(f, func() error { return appendRecords(f, last, asItIs) })
	case "closing":
		return countUntilClose(f.Name())
	case "mapped":
		return countMapped(f)
	case "pieces":
		return appendPieces(f, last)
	case "overfill":
		return overfill(f)
	}
	return fmt.Errorf("there is no load %s", args[0])
}

// lock a whole file.
func lock(f *os.File, kind int16) error {
	return uninterrupted(func() error { return unix.FcntlFlock(f.Fd(), unix.F_SETLKW, &unix.Flock_t{Type: kind}) })
}

// uninterrupted repeats a wait that a signal of the runtime has ended.
func uninterrupted(wait func() error) error {
	for {
		if err := wait(); !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

func locked(f *os.File, do func() error) error {
	if err := lock(f, unix.F_WRLCK); err != nil {
		return err
	}
	return errors.Join(do(), lock(f, unix.F_UNLCK))
}

func try(f *os.File) error {
	blocker := unix.Flock_t{Type: unix.F_WRLCK}
	if err := unix.FcntlFlock(f.Fd(), unix.F_GETLK, &blocker); err != nil {
		return err
	}
	fmt.Printf("blocked=%v fcntl=%v flock=%v\n", blocker.Type != unix.F_UNLCK,
		unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}) == nil,
		unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil)
	return nil
}

func hold(f *os.File, tag string) error {
	if err := lock(f, unix.F_WRLCK); err != nil {
		return err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
		return err
	}
	return announceAndStay(tag)
}

func announceAndStay(tag string) error {
	fmt.Println(tag, "holds")
	for {
		_ = unix.Pause() // until it is killed
	}
}

func count(f *os.File, times string) error {
	n, err := strconv.Atoi(times)
	for ; n > 0 && err == nil; n-- {
		err = locked(f, func() error { return addOne(f) })
	}
	return err
}

func addOne(f *os.File) error {
	text, err := io.ReadAll(io.NewSectionReader(f, 0, 20))
	if err != nil {
		return err
	}
	number, _ := strconv.Atoi(string(text)) // a new file counts as 0
	_, err = f.WriteAt([]byte(strconv.Itoa(number+1)), 0)
	return err
}

func appendRecords(f *os.File, tag string, around func(*os.File, func() error) error) error {
	const pace = 200 * time.Millisecond // leaves an emulated processor to the daemons
	for n := 1; ; n++ {
		err := around(f, func() error {
			if _, err := f.Seek(0, io.SeekEnd); err != nil {
				return err
			}
			if _, err := fmt.Fprintln(f, tag, n); err != nil {
				return err
			}
			return f.Sync()
		})
		if err != nil {
			return err
		}
		fmt.Println(tag, "synced", n)
		time.Sleep(pace)
	}
}
