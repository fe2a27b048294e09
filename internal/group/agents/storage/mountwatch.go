package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

// at returns what is mounted at a point, the topmost last.
func at(all []mounts.Mount, point string) []mounts.Mount {
	var out []mounts.Mount
	for _, m := range all {
		if m.Point == point {
			out = append(out, m)
		}
	}
	return out
}

// mountWatch tells when something is mounted or unmounted at a watched point: the kernel wakes one goroutine.
type mountWatch struct {
	tell func(host.Key, string)
	log  *slog.Logger
	// errors of the file systems at those points.
	errors errorWatch

	mu      sync.Mutex
	running bool
	closed  bool
	stop    int
	ended   chan struct{}
	points  map[host.Key]string
	// mounts at each point, by their numbers, when it was last looked at, and how often that was.
	seen  map[string][]int
	looks int
}

// mountWatches has the one of each host.
var mountWatches = host.State[*mountWatch]{
	New:    func(h *host.Host) *mountWatch { return newMountWatch(h.Notice, h.Log) },
	Forget: (*mountWatch).forget,
	Close:  (*mountWatch).close,
}

func newMountWatch(tell func(host.Key, string), log *slog.Logger) *mountWatch {
	w := &mountWatch{tell: tell, log: log, points: map[host.Key]string{}, seen: map[string][]int{}}
	w.errors.tell = func() {
		for _, k := range w.watched() {
			tell(k, "")
		}
	}
	return w
}

// begin is called before the table is read for set. The number that it returns tells set whether something has changed
// since; it is negative if nothing can be told.
func (w *mountWatch) begin() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.start() {
		return -1
	}
	return w.looks
}

// set watches a point, at which there was what has been read since begin.
func (w *mountWatch) set(k host.Key, point string, there []mounts.Mount, begun int) bool {
	w.mu.Lock()
	if begun < 0 || w.closed {
		w.mu.Unlock()
		return false
	}
	if old, ok := w.points[k]; ok && old != point {
		w.drop(k)
	}
	w.points[k] = point
	late := w.looks != begun
	if _, known := w.seen[point]; !known || !late {
		w.seen[point] = mountIDs(there)
	}
	w.mu.Unlock()
	if late {
		w.tell(k, "")
	}
	return true
}

func (w *mountWatch) watched() []host.Key {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Keys(w.points))
}

func mountIDs(ms []mounts.Mount) []int {
	var out []int
	for _, m := range ms {
		out = append(out, m.ID)
	}
	return out
}

func (w *mountWatch) forget(k host.Key) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.drop(k)
}

func (w *mountWatch) drop(k host.Key) {
	point, ok := w.points[k]
	if !ok {
		return
	}
	delete(w.points, k)
	for _, p := range w.points {
		if p == point {
			return
		}
	}
	delete(w.seen, point)
}

// start begins to wait, unless that was done before. The caller holds mu.
func (w *mountWatch) start() bool {
	if w.running || w.closed {
		return w.running
	}
	table, err := unix.Open(mounts.Own, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err == nil {
		if w.stop, err = unix.Eventfd(0, unix.EFD_CLOEXEC); err != nil {
			unix.Close(table)
		}
	}
	if err != nil {
		w.log.Warn("mounts are polled only: the kernel does not report their changes", "error", err)
		return false
	}
	w.running, w.ended = true, make(chan struct{})
	go w.loop(table, w.stop, w.ended)
	return true
}

func (w *mountWatch) loop(table, stop int, ended chan struct{}) {
	defer close(ended)
	defer unix.Close(table)
	polls := []unix.PollFd{{Fd: int32(table), Events: unix.POLLPRI}, {Fd: int32(stop), Events: unix.POLLIN}}
	for {
		_, err := unix.Poll(polls, -1)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil || polls[1].Revents != 0:
			return
		}
		w.look()
	}
}

// look tells the resources at whose points something has changed.
func (w *mountWatch) look() {
	all, err := mounts.Read(mounts.Own)
	told := map[host.Key]string{}
	w.mu.Lock()
	now := map[string][]int{}
	for _, m := range all {
		if _, watched := w.seen[m.Point]; watched {
			now[m.Point] = append(now[m.Point], m.ID)
		}
	}
	for k, point := range w.points {
		was := w.seen[point]
		switch {
		case err != nil:
			told[k] = ""
		case slices.Equal(was, now[point]):
		case len(now[point]) < len(was):
			told[k] = fmt.Sprintf("%s was unmounted", point)
		default:
			told[k] = fmt.Sprintf("something was mounted at %s", point)
		}
	}
	for point := range w.seen {
		if err == nil {
			w.seen[point] = now[point]
		}
	}
	w.looks++
	w.mu.Unlock()
	for k, what := range told {
		w.tell(k, what)
	}
}

func (w *mountWatch) close() {
	w.errors.close()
	w.mu.Lock()
	running := w.running
	w.closed = true
	w.mu.Unlock()
	if running {
		_, _ = unix.Write(w.stop, []byte{1, 0, 0, 0, 0, 0, 0, 0})
		<-w.ended
		unix.Close(w.stop)
	}
}
