package lab

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// What a worker does to a cluster file system. It tells the beginning and the end of each step.
const (
	fsWrite   = "write"
	fsRead    = "read"
	fsSync    = "sync"
	fsAppend  = "append"
	fsCount   = "count"
	fsNames   = "names"
	fsScratch = "scratch"
	fsCells   = 4
)

// fsStep is one line of a worker's output.
type fsStep struct {
	ID           uint64
	Kind         string
	Cell         int
	Value        uint64
	Began, Ended time.Duration
	Err          string
}

type fsWorker struct {
	last atomic.Uint64
	mu   sync.Mutex
	out  *json.Encoder
}

func (w *fsWorker) tell(s fsStep) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.out.Encode(s) != nil || s.Err != "" {
		os.Exit(1)
	}
}

// step runs do, which may replace the step's value.
func (w *fsWorker) step(kind string, cell int, do func(value *uint64) error) {
	id := w.last.Add(1)
	s := fsStep{ID: id, Kind: kind, Cell: cell, Value: id, Began: monotonic()}
	w.tell(s)
	if err := do(&s.Value); err != nil {
		s.Err = err.Error()
	}
	s.Ended = monotonic()
	w.tell(s)
}

func (w *fsWorker) open(name string, flags int) (f *os.File) {
	w.step("open", 0, func(*uint64) (err error) {
		f, err = os.OpenFile(name, flags|os.O_CREATE, 0o644)
		return err
	})
	return f
}

func number(n uint64) []byte { return binary.LittleEndian.AppendUint64(nil, n) }

// useFS works in a directory until it is killed. The session is its number, which no other worker has.
func useFS(dir, session string) {
	w := &fsWorker{out: json.NewEncoder(os.Stdout)}
	first, _ := strconv.ParseUint(session, 10, 32)
	w.last.Store(first << 32)
	w.step("open", 0, func(*uint64) error { return os.Chdir(dir) })
	for _, habit := range []func() func(){w.cells, w.log, w.counter, w.names, w.scratch} {
		go func() {
			for once := habit(); ; time.Sleep(rand.N(20 * time.Millisecond)) { // the pace of the load
				once()
			}
		}()
	}
	select {}
}

func (w *fsWorker) cells() func() {
	f := w.open("cells", os.O_RDWR)
	return func() {
		switch cell := rand.N(fsCells); rand.N(10) {
		case 0:
			w.step(fsSync, 0, func(*uint64) error { return f.Sync() })
		case 1, 2, 3:
			w.step(fsWrite, cell, func(value *uint64) error {
				_, err := f.WriteAt(number(*value), int64(cell)*3000)
				return err
			})
		default:
			w.step(fsRead, cell, func(value *uint64) error {
				b := make([]byte, 8)
				_, err := unix.Pread(int(f.Fd()), b, int64(cell)*3000)
				*value = binary.LittleEndian.Uint64(b)
				return err
			})
		}
	}
}

func (w *fsWorker) log() func() {
	f := w.open("log", os.O_WRONLY|os.O_APPEND)
	return func() {
		w.step(fsAppend, 0, func(value *uint64) error {
			_, err := f.Write(number(*value))
			return err
		})
	}
}

// counter counts up under a lock, through a mapping.
func (w *fsWorker) counter() func() {
	f := w.open("counter", os.O_RDWR)
	var page []byte
	w.step("open", 0, func(*uint64) (err error) {
		if err = unix.Fallocate(int(f.Fd()), 0, 0, 4096); err == nil {
			page, err = unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		}
		return err
	})
	lock := func(kind int16) error {
		for {
			if err := unix.FcntlFlock(f.Fd(), unix.F_SETLKW, &unix.Flock_t{Type: kind}); err != unix.EINTR {
				return err
			}
		}
	}
	return func() {
		w.step(fsCount, 0, func(value *uint64) error {
			if err := lock(unix.F_WRLCK); err != nil {
				return err
			}
			*value = binary.LittleEndian.Uint64(page) + 1
			binary.LittleEndian.PutUint64(page, *value)
			return lock(unix.F_UNLCK)
		})
	}
}

// scratch makes and deletes files in a directory of its own, so nothing flushes them at once. Each must keep its name,
// number and content until then.
func (w *fsWorker) scratch() func() {
	var dir string
	var kept []os.FileInfo
	w.step("open", 0, func(value *uint64) error {
		dir = fmt.Sprint("scratch-", *value, "/")
		return os.Mkdir(dir, 0o755)
	})
	return func() {
		w.step(fsScratch, 0, func(value *uint64) error {
			name := fmt.Sprint(*value)
			if err := os.WriteFile(dir+name, []byte(name), 0o640); err != nil {
				return err
			}
			made, err := os.Stat(dir + name)
			if kept = append(kept, made); err != nil || len(kept) < 10 {
				return err
			}
			oldest := kept[0]
			kept, name = kept[1:], oldest.Name()
			now, statErr := os.Stat(dir + name)
			content, err := os.ReadFile(dir + name)
			if err != nil || statErr != nil || !os.SameFile(now, oldest) || now.Mode() != 0o640 ||
				string(content) != name {
				return fmt.Errorf("the new file %s has changed: %q, %v", name, content, errors.Join(err, statErr))
			}
			return os.Remove(dir + name)
		})
	}
}

// names replaces a file that all workers replace, and keeps the one that it has opened before.
func (w *fsWorker) names() func() {
	const copies = 1000
	var held *os.File
	return func() {
		w.step(fsNames, 0, func(value *uint64) error {
			name := fmt.Sprint("new-", *value)
			f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
			if err != nil {
				return err
			}
			_, err = f.Write(bytes.Repeat(number(*value), copies))
			err = errors.Join(err, f.Close(), os.Mkdir(name+".d", 0o755),
				os.Rename(name, "current"), os.Remove(name+".d"))
			if err != nil {
				return err
			}
			if held != nil {
				b := make([]byte, 8*copies)
				if _, err := held.ReadAt(b, 0); err != nil || !bytes.Equal(b, bytes.Repeat(b[:8], copies)) {
					return fmt.Errorf("a file that was replaced is not whole: %v", err)
				}
				held.Close()
			}
			held, err = os.Open("current")
			return err
		})
	}
}
