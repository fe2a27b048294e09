package agents

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Services write to their logs directly, not through a pipe: they must outlive the engine.

const (
	// logSize is how long a log may get before it is cut to half of that.
	logSize = 1 << 20
	// trimPause bounds the work that a chatty service causes, and how far its log overshoots.
	trimPause = 50 * time.Millisecond
	// startMark begins the line that separates two runs in a log.
	startMark = "--- Holdfast starts "
)

// makeLogDir returns the directory of the logs, to which "log" in the run directory leads as well. Where that is a
// directory already it stays in use until the next boot, since running services hold its files open.
func makeLogDir(runDir, lasting string) (string, error) {
	short := filepath.Join(runDir, "log")
	if st, err := os.Lstat(short); lasting == "" || err == nil && st.IsDir() {
		return short, os.MkdirAll(short, 0o700)
	}
	lasting, err := filepath.Abs(lasting)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(lasting, 0o700); err != nil {
		return short, os.MkdirAll(short, 0o700) // a full disk must not keep the engine down
	}
	if err := os.Symlink(lasting, short); err != nil && !errors.Is(err, fs.ErrExist) {
		return "", err
	}
	return lasting, nil
}

func (p place) logFile() string {
	return filepath.Join(p.h.logDir, fileName(p.group)+"."+fileName(p.resource)+".log")
}

// openLog opens the service's log for appending: several processes write to it, and trimLog may shorten it meanwhile.
func (p place) openLog() (*os.File, error) {
	p.h.boundLogs()
	return os.OpenFile(p.logFile(), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
}

// beginLog opens the log for a new run. A service that can't have one starts nevertheless.
func (p place) beginLog(program string) (*os.File, error) {
	f, err := p.openLog()
	if err == nil {
		if _, err = fmt.Fprintf(f, "%s%q at %s\n", startMark, program, time.Now().Format(time.RFC3339)); err == nil {
			return f, nil
		}
		f.Close()
	}
	p.h.log.Warn("a service starts without its log", "group", p.group, "resource", p.resource, "error", err)
	return os.OpenFile(os.DevNull, os.O_WRONLY, 0)
}

// logTail returns the end of what the service's latest run has printed.
func (p place) logTail() string {
	f, err := os.Open(p.logFile())
	if err != nil {
		return ""
	}
	defer f.Close()
	p.h.trimming.RLock()
	defer p.h.trimming.RUnlock()
	text := string(lastBytes(f, tailSize))
	if _, run, found := cutLast(text, startMark); found {
		_, text, _ = strings.Cut(run, "\n")
	}
	return printable([]byte(text))
}

// lastBytes of a file, as far as they can be read.
func lastBytes(f *os.File, most int64) []byte {
	st, err := f.Stat()
	if err != nil {
		return nil
	}
	b := make([]byte, min(most, st.Size()))
	n, _ := f.ReadAt(b, st.Size()-int64(len(b)))
	return b[:n]
}

// boundLogs has logs cut from now on. A node that never ran a service spends no inotify instance on that.
func (h *Host) boundLogs() {
	h.logsBounded.Do(func() { go h.trimLogs() })
}

// trimLogs cuts each log soon after a write has made it too long, until the host is closed.
func (h *Host) trimLogs() {
	pause, written := time.Second, h.allLogs
	if events, err := watchWrites(h.logDir); err != nil {
		h.log.Warn("logs of services are checked once a second only", "error", err)
	} else {
		go func() { <-h.ctx.Done(); events.Close() }()
		buf := make([]byte, 256<<10)
		pause, written = trimPause, func() map[string]bool {
			n, _ := events.Read(buf) // fails when the host is closed
			if names := eventNames(buf[:n]); !names[""] {
				return names
			}
			return h.allLogs() // the kernel has dropped events
		}
	}
	for names := h.allLogs(); h.ctx.Err() == nil; names = written() {
		for name := range names {
			h.trimLog(name)
		}
		time.Sleep(pause)
	}
}

func (h *Host) allLogs() map[string]bool {
	names := map[string]bool{}
	files, _ := os.ReadDir(h.logDir) // without it there is nothing to cut
	for _, f := range files {
		names[f.Name()] = true
	}
	return names
}

func watchWrites(dir string) (*os.File, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, err
	}
	if _, err := unix.InotifyAddWatch(fd, dir, unix.IN_MODIFY); err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), dir), nil
}

// eventNames are the files that events of inotify are about.
func eventNames(b []byte) map[string]bool {
	const header = unix.SizeofInotifyEvent // its last field is the length of the name
	names := map[string]bool{}
	for len(b) >= header {
		end := header + int(binary.NativeEndian.Uint32(b[header-4:]))
		names[string(bytes.TrimRight(b[header:end], "\x00"))] = true
		b = b[end:]
	}
	return names
}

// trimLog keeps the end of a log that has grown too long. What is written in the same instant may be lost.
func (h *Host) trimLog(name string) {
	name = filepath.Join(h.logDir, name)
	if st, err := os.Stat(name); err != nil || st.Size() <= logSize || filepath.Ext(name) != ".log" {
		return
	}
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return
	}
	defer f.Close()
	h.trimming.Lock()
	defer h.trimming.Unlock()
	// It is never cut to nothing: ext4 and XFS would write it to the disk each time. The next write repeats a failure.
	n, _ := f.WriteAt(lastBytes(f, logSize/2), 0)
	_ = f.Truncate(int64(n))
}
