package host

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Key names a resource.
type Key struct{ Group, Resource string }

// watcher tells when processes end: one goroutine waits for the pidfds of all of them.
type watcher struct {
	epoll, stop int
	ended       chan struct{}
	tell        func(Key, string)

	mu sync.Mutex
	// unreaped are own children that have ended, by their numbers.
	unreaped map[int]bool
	byFd     map[int32]*watched
	byProc   map[Process]*watched
	byKey    map[Key][]Process
	// exits of own children that have ended, for the monitors that ask; order forgets the oldest.
	exits map[Process]syscall.WaitStatus
	order []Process
}

type watched struct {
	Process
	fd int
	// child of this process: it has to be reaped.
	child bool
	keys  map[Key]bool
}

// maxExits is how many ends of children are remembered: more than a node has resources.
const maxExits = 16384

func newWatcher(tell func(Key, string)) (*watcher, error) {
	ep, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("epoll: %w", err)
	}
	stop, err := unix.Eventfd(0, unix.EFD_CLOEXEC)
	if err == nil {
		err = unix.EpollCtl(ep, unix.EPOLL_CTL_ADD, stop, &unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(stop)})
	}
	if err != nil {
		unix.Close(ep)
		return nil, fmt.Errorf("epoll: %w", err)
	}
	w := &watcher{
		epoll: ep, stop: stop, ended: make(chan struct{}), tell: tell,
		unreaped: map[int]bool{}, byFd: map[int32]*watched{}, byProc: map[Process]*watched{},
		byKey: map[Key][]Process{}, exits: map[Process]syscall.WaitStatus{},
	}
	go w.loop()
	return w, nil
}

func (w *watcher) close() {
	_, _ = unix.Write(w.stop, []byte{1, 0, 0, 0, 0, 0, 0, 0})
	<-w.ended
	w.reap()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range w.byFd {
		unix.Close(e.fd)
	}
	unix.Close(w.epoll)
	unix.Close(w.stop)
}

// Set makes procs the processes whose end is told for k, and says whether all of them are watched. One that has ended
// already is told at once.
func (w *watcher) Set(k Key, procs []Process) bool {
	w.mu.Lock()
	for _, p := range w.byKey[k] {
		if e := w.byProc[p]; e != nil && !slices.Contains(procs, p) {
			delete(e.keys, k)
			if len(e.keys) == 0 && !e.child {
				w.drop(e)
			}
		}
	}
	if len(procs) == 0 {
		delete(w.byKey, k)
	} else {
		w.byKey[k] = slices.Clone(procs)
	}
	all, gone := len(procs) > 0, ""
	for _, p := range procs {
		switch err := w.add(p, k, false); {
		case errors.Is(err, unix.ESRCH):
			gone = fmt.Sprintf("process %d has ended", p.Pid)
		case err != nil:
			all = false
		}
	}
	w.mu.Unlock()
	if gone != "" {
		w.tell(k, gone)
	}
	return all
}

// Watching returns the processes whose end is told for k.
func (w *watcher) Watching(k Key) []Process {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.byKey[k])
}

// Child has an own child reaped when it ends.
func (w *watcher) Child(p Process, k Key) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.add(p, k, true)
}

func (w *watcher) add(p Process, k Key, child bool) error {
	if e := w.byProc[p]; e != nil {
		e.keys[k] = true
		e.child = e.child || child
		return nil
	}
	fd, err := p.open()
	if err != nil {
		return err
	}
	if err := unix.EpollCtl(w.epoll, unix.EPOLL_CTL_ADD, fd,
		&unix.EpollEvent{Events: unix.EPOLLIN, Fd: int32(fd)}); err != nil {
		unix.Close(fd)
		return err
	}
	e := &watched{Process: p, fd: fd, child: child, keys: map[Key]bool{k: true}}
	w.byFd[int32(fd)], w.byProc[p] = e, e
	return nil
}

func (w *watcher) drop(e *watched) {
	delete(w.byFd, int32(e.fd))
	delete(w.byProc, e.Process)
	unix.Close(e.fd) // also leaves the epoll set
}

// ExitOf tells how an own child ended.
func (w *watcher) ExitOf(p Process) (syscall.WaitStatus, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	status, known := w.exits[p]
	return status, known
}

func (w *watcher) loop() {
	defer close(w.ended)
	events := make([]unix.EpollEvent, 64)
	for {
		w.mu.Lock()
		patience, many := -1, len(w.unreaped) > maxUnreaped
		if len(w.unreaped) > 0 {
			patience = reapPause
		}
		w.mu.Unlock()
		n, err := unix.EpollWait(w.epoll, events, patience)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return
		}
		if n == 0 || many {
			w.reap()
		}
		for _, ev := range events[:n] {
			if int(ev.Fd) == w.stop {
				return
			}
			w.gone(ev.Fd)
		}
	}
}

const (
	// Children are reaped once none has ended for so long, in milliseconds, or when there are so many. The kernel takes
	// longer for that than for all the rest, most of all where somebody looks at all processes now and then: the ends
	// of others are told before.
	reapPause   = 100
	maxUnreaped = 8192
)

func (w *watcher) reap() {
	w.mu.Lock()
	all := w.unreaped
	w.unreaped = map[int]bool{}
	w.mu.Unlock()
	for pid := range all {
		_, _ = unix.Wait4(pid, nil, unix.WNOHANG, nil)
	}
}

// Bury an own child that has ended at once: until it is reaped, programs such as PostgreSQL take it for a running one
// by its number.
func (w *watcher) Bury(p Process) {
	w.mu.Lock()
	e := w.byProc[p]
	w.mu.Unlock()
	if e != nil && e.child {
		w.gone(int32(e.fd)) // the loop may not have come to it yet
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.unreaped[p.Pid] {
		delete(w.unreaped, p.Pid)
		_, _ = unix.Wait4(p.Pid, nil, unix.WNOHANG, nil)
	}
}

// exitStatus of a child that has ended and is yet to be reaped.
func exitStatus(pidfd int) (syscall.WaitStatus, error) {
	var info struct { // siginfo_t as the kernel fills it in for waitid
		signo, errno, code, _ int32
		pid, uid, status      int32
		_                     [100]byte
	}
	if err := unix.Waitid(unix.P_PIDFD, pidfd, (*unix.Siginfo)(unsafe.Pointer(&info)),
		unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil); err != nil {
		return 0, err
	}
	const exited, dumped = 1, 3
	switch info.code {
	case exited:
		return syscall.WaitStatus(info.status << 8), nil
	case dumped:
		return syscall.WaitStatus(info.status | 0x80), nil
	}
	return syscall.WaitStatus(info.status), nil
}

// hasEnded says so of the process behind a pidfd.
func hasEnded(pidfd int) bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}, 0)
	return n > 0 || err != nil
}

// gone handles the end of one process.
func (w *watcher) gone(fd int32) {
	w.mu.Lock()
	e := w.byFd[fd]
	if e == nil || !hasEnded(e.fd) { // the number may have been another one's when the loop was woken
		w.mu.Unlock()
		return
	}
	what := fmt.Sprintf("process %d has ended", e.Pid)
	if e.child {
		if status, err := exitStatus(e.fd); err == nil {
			what = fmt.Sprintf("process %d %s", e.Pid, DescribeExit(status))
			w.exits[e.Process] = status
			if w.order = append(w.order, e.Process); len(w.order) > maxExits {
				delete(w.exits, w.order[0])
				w.order = w.order[1:]
			}
		}
		w.unreaped[e.Pid] = true // until then no other process can have its number
	}
	w.drop(e)
	keys := make([]Key, 0, len(e.keys))
	for k := range e.keys {
		keys = append(keys, k)
	}
	w.mu.Unlock()
	for _, k := range keys {
		w.tell(k, what)
	}
}

// Holds: all processes that are watched for k are still there, and there are some.
func (w *watcher) Holds(k Key) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range w.byKey[k] {
		if w.byProc[p] == nil {
			return false
		}
	}
	return len(w.byKey[k]) > 0
}

// Watch has the end of procs told, or, unless wanted, nothing any more; it says whether it does.
func (p Place) Watch(wanted bool, procs []Process) bool {
	if !wanted {
		procs = nil
	}
	return p.Host.Watcher.Set(p.Key(), procs)
}
