//go:build linux

package fuse

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A server without a [Journal] reads requests until its process ends, and before Linux 6.9 nobody can answer those for
// it. So its successor makes the kernel keep new requests back while the old server finishes what it has:
//
//  1. [HoldBack] stops reads and writes.
//  2. [Drain], in another process, stops flushes and discards, and waits until the old server has read the rest.
//  3. The old server ends, and the successor calls [Release].

// HoldBack the reads and writes of a file system, which is given by the device number of its files. A loop device
// sends them as background requests, and the kernel is told to allow none of those.
func HoldBack(device uint64) error { return limitBackground(device, 0) }

// Release all that was held back.
func Release(device uint64) error { return limitBackground(device, maxBackground) }

func limitBackground(device uint64, limit int) error {
	f, err := control(device, "max_background", unix.O_WRONLY)
	if err == nil {
		_, err = f.WriteString(strconv.Itoa(limit))
		f.Close()
	}
	if err != nil {
		return fmt.Errorf("fuse: limit the requests of connection %d: %w", connectionOf(device), err)
	}
	return nil
}

// lockTime is left to a write to take the file's lock. The kernel tells nobody when it has.
const lockTime = 100 * time.Millisecond

// Drain a file that is open for direct writing, after HoldBack. Flushes and discards need the file's lock, and a write
// keeps that while it is held back. This one is shorter than a block, so whichever server gets it refuses it.
// The process must live until released is closed, which follows Release.
func Drain(f *os.File) (released <-chan struct{}, err error) {
	submitted, failed := make(chan struct{}), make(chan error, 1)
	go func() {
		defer close(submitted)
		if err := writeInBackground(f); err != nil {
			failed <- fmt.Errorf("fuse: flushes can't be held back: %w", err)
		}
	}()
	// Requests are read in order: when one is answered, the server has all earlier ones.
	for range 2 {
		time.Sleep(lockTime)
		if err := unix.Fstatfs(int(f.Fd()), new(unix.Statfs_t)); err != nil {
			return submitted, err
		}
	}
	select {
	case err = <-failed:
	default:
	}
	return submitted, err
}

// iocb is that of linux/aio_abi.h.
type iocb struct {
	data                   uint64
	key, rwFlags           uint32
	opcode, priority       uint16
	file                   uint32
	buffer, length, offset uint64
	_                      [2]uint64
}

// writeInBackground writes one byte as a loop device would.
func writeInBackground(f *os.File) error {
	const commandWrite = 1
	var context uintptr
	if _, _, e := unix.Syscall(unix.SYS_IO_SETUP, 1, uintptr(unsafe.Pointer(&context)), 0); e != 0 {
		return os.NewSyscallError("io_setup", e)
	}
	page, err := unix.Mmap(-1, 0, pageSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return err
	}
	request := (*iocb)(unsafe.Pointer(&page[0])) // there it does not move
	*request = iocb{opcode: commandWrite, file: uint32(f.Fd()), length: 1}
	request.buffer = uint64(uintptr(unsafe.Pointer(request))) // any byte will do
	_, _, e := unix.Syscall(unix.SYS_IO_SUBMIT, context, 1, uintptr(unsafe.Pointer(&request)))
	runtime.KeepAlive(f)
	if e != 0 {
		return os.NewSyscallError("io_submit", e)
	}
	return nil
}
