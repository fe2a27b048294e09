package host

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/printable"
)

// Services write to their logs directly, not through a pipe: they must outlive the engine.

const (
	// LogSize is how long a log may get before it is cut to half of that.
	LogSize = 1 << 20
	// trimPause bounds the work that a chatty service causes, and how far its log overshoots.
	trimPause = 50 * time.Millisecond
	// StartMark begins the line that separates two runs in a log.
	StartMark = "--- Holdfast starts "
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

func (p Place) LogFile() string {
	return LogPrefix(p.Host.LogDir, p.Group) + FileName(p.Resource) + ".log"
}

// LogPrefix begins the paths of a group's logs.
func LogPrefix(logDir, group string) string { return filepath.Join(logDir, FileName(group)+".") }

// OpenLog opens the service's log for appending: several processes write to it, and trimLog may shorten it meanwhile.
func (p Place) OpenLog() (*os.File, error) {
	p.Host.boundLogs()
	return os.OpenFile(p.LogFile(), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
}

// BeginLog opens the log for a new run. A service that can't have one starts nevertheless.
func (p Place) BeginLog(program string) (*os.File, error) {
	f, err := p.OpenLog()
	if err == nil {
		if _, err = fmt.Fprintf(f, "%s%q at %s\n", StartMark, program, time.Now().Format(time.RFC3339)); err == nil {
			return f, nil
		}
		f.Close()
	}
	p.Host.Log.Warn("a service starts without its log", "group", p.Group, "resource", p.Resource, "error", err)
	return os.OpenFile(os.DevNull, os.O_WRONLY, 0)
}

// LogTail returns the end of what the service's latest run has printed.
func (p Place) LogTail() string {
	f, err := os.Open(p.LogFile())
	if err != nil {
		return ""
	}
	defer f.Close()
	p.Host.trimming.RLock()
	defer p.Host.trimming.RUnlock()
	text := string(lastBytes(f, TailSize))
	if _, run, found := CutLast(text, StartMark); found {
		_, text, _ = strings.Cut(run, "\n")
	}
	return printable.Output([]byte(text))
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
	if events, err := watchWrites(h.LogDir); err != nil {
		h.Log.Warn("logs of services are checked once a second only", "error", err)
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
	files, _ := os.ReadDir(h.LogDir) // without it there is nothing to cut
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
	name = filepath.Join(h.LogDir, name)
	if st, err := os.Stat(name); err != nil || st.Size() <= LogSize || filepath.Ext(name) != ".log" {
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
	n, _ := f.WriteAt(lastBytes(f, LogSize/2), 0)
	_ = f.Truncate(int64(n))
}

// RunCall runs another program of an agent than the one that starts, and puts what it says into the log of the service.
func (p Place) RunCall(ctx context.Context, what string, l Launch) (Outcome, error) {
	o, err := p.Run(ctx, l)
	if o.Output != "" {
		p.Note(what, o.Output)
	}
	return o, err
}

// Note appends to the log of the service.
func (p Place) Note(what, text string) {
	f, err := p.OpenLog()
	if err != nil {
		return
	}
	defer f.Close()
	_, _ = fmt.Fprintf(f, "%s: %s\n", what, strings.ReplaceAll(text, "\n", "\n\t"))
}
