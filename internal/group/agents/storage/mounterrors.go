package storage

import (
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// errorSettles is how long after the report of an error a file system has made itself read-only, if it will.
const errorSettles = 200 * time.Millisecond

// errorWatch tells when a file system has had an error. One that turns read-only for it changes nothing that the mount
// table reports. Linux has these reports since 5.16; without them, monitors find it in their own time.
type errorWatch struct {
	tell func()

	mu     sync.Mutex
	tried  bool
	fd     int
	events *os.File
}

// add the file system at a point. The kernel forgets it when it is unmounted.
func (w *errorWatch) add(point string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.tried {
		w.tried = true
		fd, err := unix.FanotifyInit(unix.FAN_CLASS_NOTIF|unix.FAN_REPORT_FID|unix.FAN_CLOEXEC|unix.FAN_NONBLOCK,
			unix.O_RDONLY)
		if err != nil {
			return
		}
		w.fd, w.events = fd, os.NewFile(uintptr(fd), "fanotify")
		go w.listen(w.events)
	}
	if w.events != nil {
		_ = unix.FanotifyMark(w.fd, unix.FAN_MARK_ADD|unix.FAN_MARK_FILESYSTEM, unix.FAN_FS_ERROR, unix.AT_FDCWD, point)
	}
}

// listen does not ask which file system it was: errors are rare, and monitors cheap.
func (w *errorWatch) listen(events *os.File) {
	for buf := make([]byte, 4096); ; w.tell() {
		if _, err := events.Read(buf); err != nil {
			return
		}
		time.Sleep(errorSettles)
	}
}

func (w *errorWatch) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.tried = true; w.events != nil {
		_ = w.events.Close()
		w.events = nil
	}
}
