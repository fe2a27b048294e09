//go:build linux

// Package supervise keeps a daemon of the node running: it starts it again when
// it has ended, at once if it had run for a while. A daemon outlives its supervisor, and
// the next supervisor finds it by the lock that it holds.
package supervise

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

const (
	backoffFirst = 100 * time.Millisecond
	backoffMax   = 5 * time.Second
	// A daemon that ran for so long is started again at once.
	steady = 10 * time.Second
	// lookAgain is how often to look whether a daemon still runs whose process is not known.
	lookAgain = 100 * time.Millisecond
	// endTerm is how long a daemon has to end after the signal.
	endTerm = 5 * time.Second
)

// Daemon to keep running.
type Daemon struct {
	// Name for messages, and of its control group below that of the supervisor.
	Name string
	Argv []string
	// Lock is the path of a file that the daemon has locked (flock) as long as it runs: [Lock] does that.
	Lock string
	// Eager: others wait for the daemon. If it had got as far as its lock, it is started again at once.
	Eager bool
	// Thread, unless nil, is called once on the thread that starts the daemon, which inherits its scheduling.
	Thread func() error
	// EndSignal asks the daemon to end for good. 0: SIGTERM.
	EndSignal unix.Signal
	// Renew one that is found running another program than Argv[0] is now: SIGTERM ends it. That is done once, since a
	// daemon that starts its successor itself may start the same program again.
	Renew bool
	// NotRenewed, unless nil, is called if it has.
	NotRenewed func()
	// Started, unless nil, is told of each new process.
	Started func(pid int)
	Log     *slog.Logger
}

// Supervisor of one daemon.
type Supervisor struct {
	daemon Daemon
	ended  chan struct{}
	kicked chan struct{}
	done   chan struct{}
	once   sync.Once
	had    bool // the last one had got its lock
	asked  bool // one has got SIGTERM to be renewed

	mu  sync.Mutex
	cmd *exec.Cmd // running, nil: none of ours
}

// New supervisor, which does nothing yet.
func New(d Daemon) *Supervisor {
	return &Supervisor{daemon: d, ended: make(chan struct{}), kicked: make(chan struct{}, 1), done: make(chan struct{})}
}

// Start the daemon unless it runs, and keep it running.
func (s *Supervisor) Start() { go s.run() }

// Look now: a daemon that this supervisor did not start may have ended.
func (s *Supervisor) Look() {
	select {
	case s.kicked <- struct{}{}:
	default:
	}
}

func (s *Supervisor) run() {
	defer close(s.done)
	// The thread is never unlocked: it ends with this goroutine.
	runtime.LockOSThread()
	if s.daemon.Thread != nil {
		if err := s.daemon.Thread(); err != nil {
			s.daemon.Log.Error(s.daemon.Name+" would run with the priority of its supervisor", "error", err)
		}
	}
	var pause time.Duration
	for {
		if pidfd, runs := Running(s.daemon.Lock); runs {
			if s.daemon.Renew && pidfd >= 0 && Replaced(s.daemon.Lock, s.daemon.Argv[0]) {
				s.renew(pidfd)
			}
			s.watch(pidfd)
		} else {
			begin := time.Now()
			err := s.runOnce()
			if time.Since(begin) >= steady || s.daemon.Eager && s.had {
				pause = 0
			}
			select {
			case <-s.ended:
				return
			default:
			}
			if pidfd, runs := Running(s.daemon.Lock); runs { // it has started its successor
				if pidfd >= 0 {
					unix.Close(pidfd)
				}
				pause = 0
				continue
			}
			s.daemon.Log.Warn(s.daemon.Name+" has ended and is started again", "error", err, "after", pause)
			s.wait(pause)
			pause = backoff.Longer(pause, backoffFirst, backoffMax)
		}
		select {
		case <-s.ended:
			return
		default:
		}
	}
}

// renew a daemon that runs an older program.
func (s *Supervisor) renew(pidfd int) {
	if !s.asked {
		s.asked = true
		s.daemon.Log.Info(s.daemon.Name + " runs an older program: it is started anew")
		_ = unix.PidfdSendSignal(pidfd, unix.SIGTERM, nil, 0)
		return
	}
	s.daemon.Log.Error(s.daemon.Name+" has started an older program again, and goes on with that",
		"error", CheckSuccessor(s.daemon.Lock, s.daemon.Argv[0]))
	if s.daemon.NotRenewed != nil {
		s.daemon.NotRenewed()
	}
}

// CheckSuccessor returns an error if the process that has a lock would start another program than this one as its
// successor. It takes what is at its own path. If nothing is there, its supervisor starts the next one.
func CheckSuccessor(lock, program string) error {
	process := fmt.Sprintf("/proc/%d", Holder(lock))
	path, err := os.Readlink(process + "/exe")
	if err != nil {
		return nil // none runs
	}
	path = strings.TrimSuffix(path, " (deleted)")
	next, nextErr := os.Stat(path)
	wanted, err := os.Stat(program)
	if nextErr != nil || err != nil || os.SameFile(next, wanted) {
		return nil
	}
	return fmt.Errorf("it would start %s again instead of %s: remove the first, or make it a link to the second",
		path, program)
}

// Replaced says whether the process that has a lock runs another program than the one that is at this path now.
func Replaced(lock, program string) bool {
	path, err := exec.LookPath(program)
	pid := Holder(lock)
	if err != nil || pid == 0 {
		return false
	}
	now, err := os.Stat(path)
	runs, rerr := os.Stat(fmt.Sprintf("/proc/%d/exe", pid))
	return err == nil && rerr == nil && !os.SameFile(now, runs)
}

func (s *Supervisor) wait(d time.Duration) {
	select {
	case <-s.ended:
	case <-s.kicked:
	case <-time.After(d):
	}
}

// watch a daemon that somebody else has started, until it has ended or is to end. Below 0: its process is not known.
func (s *Supervisor) watch(pidfd int) {
	if pidfd < 0 {
		s.wait(lookAgain)
		return
	}
	defer unix.Close(pidfd)
	for !awaitEnd(pidfd, lookAgain) {
		select {
		case <-s.ended:
			return
		default:
		}
	}
}

// runOnce runs the daemon once, from start to end.
func (s *Supervisor) runOnce() error {
	cmd := exec.Command(s.daemon.Argv[0], s.daemon.Argv[1:]...)
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if dir, err := cgroup(s.daemon.Name); err == nil {
		defer dir.Close()
		cmd.SysProcAttr.UseCgroupFD, cmd.SysProcAttr.CgroupFD = true, int(dir.Fd())
	}
	if err := s.begin(cmd); err != nil {
		return fmt.Errorf("start %s: %w", s.daemon.Name, err)
	}
	cmd = s.running()
	if s.daemon.Started != nil {
		s.daemon.Started(cmd.Process.Pid)
	}
	s.daemon.Log.Info(s.daemon.Name+" started", "pid", cmd.Process.Pid)
	err := cmd.Wait()
	s.had = holder(s.daemon.Lock) == strconv.Itoa(cmd.Process.Pid)
	s.mu.Lock()
	s.cmd = nil
	s.mu.Unlock()
	return err
}

// begin starts cmd, unless the supervisor ends.
func (s *Supervisor) begin(cmd *exec.Cmd) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.ended:
		return errors.New("its supervisor ends")
	default:
	}
	err := cmd.Start()
	if err != nil && cmd.SysProcAttr.UseCgroupFD {
		again := exec.Command(s.daemon.Argv[0], s.daemon.Argv[1:]...)
		again.Stdout, again.Stderr, again.SysProcAttr = cmd.Stdout, cmd.Stderr, &syscall.SysProcAttr{Setsid: true}
		cmd = again
		err = cmd.Start()
	}
	if err == nil {
		s.cmd = cmd
	}
	return err
}

func (s *Supervisor) running() *exec.Cmd {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cmd
}

// Leave the daemon running and stop watching it.
func (s *Supervisor) Leave() { s.once.Do(func() { close(s.ended) }) }

// End the daemon, and the supervisor with it. Adopted is the pidfd of one that this supervisor did
// not start; -1: none, or the one that holds the lock. Alone is how long it may take to end by itself.
func (s *Supervisor) End(adopted int, alone time.Duration) {
	s.Leave()
	signal := s.daemon.EndSignal
	if signal == 0 {
		signal = unix.SIGTERM
	}
	pidfd := adopted
	if pidfd < 0 {
		pidfd, _ = Running(s.daemon.Lock)
	}
	if pidfd >= 0 {
		defer unix.Close(pidfd)
	}
	s.mu.Lock()
	if s.cmd != nil {
		if fd, err := unix.PidfdOpen(s.cmd.Process.Pid, 0); err == nil {
			pidfd = fd
			defer unix.Close(fd)
		}
	}
	s.mu.Unlock()
	if pidfd >= 0 {
		end(pidfd, signal, alone)
	}
	// One that was just about to hand over to its successor has done so.
	for limit := time.Now().Add(endTerm); time.Now().Before(limit); {
		next, runs := Running(s.daemon.Lock)
		if !runs {
			break
		}
		if next < 0 {
			time.Sleep(time.Millisecond) // it has not said yet who it is
			continue
		}
		end(next, signal, 0)
		unix.Close(next)
	}
	<-s.done
}

// end a process: after the time that it may take alone by a signal, and then by force.
func end(pidfd int, signal unix.Signal, alone time.Duration) {
	for _, step := range []struct {
		signal unix.Signal
		limit  time.Duration
	}{{0, alone}, {signal, endTerm}, {unix.SIGKILL, endTerm}} {
		if step.signal != 0 {
			_ = unix.PidfdSendSignal(pidfd, step.signal, nil, 0)
		}
		if awaitEnd(pidfd, step.limit) {
			return
		}
	}
}

func awaitEnd(pidfd int, limit time.Duration) bool {
	deadline := time.Now().Add(limit)
	for {
		left := time.Until(deadline)
		if left <= 0 {
			return false
		}
		fds := []unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}
		if n, err := unix.Poll(fds, int(left/time.Millisecond)+1); n > 0 || err != nil && err != unix.EINTR {
			return true
		}
	}
}

// cgroup of a daemon below our own, in the unified hierarchy. There is none if we have none.
func cgroup(name string) (*os.File, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return nil, err
	}
	path := ""
	for line := range strings.Lines(string(own)) {
		if rest, ok := strings.CutPrefix(strings.TrimSpace(line), "0::"); ok {
			path = rest
		}
	}
	root, mount := CgroupMount()
	below, err := filepath.Rel(root, path)
	if path == "" || path == "/" || mount == "" || err != nil || below == ".." || strings.HasPrefix(below, "../") {
		return nil, errors.New("no control group of our own")
	}
	dir := filepath.Join(mount, below, name)
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, err
	}
	return os.Open(dir)
}

// CgroupMount is where the unified hierarchy is mounted, and from which of its
// directories on; empty: nowhere.
func CgroupMount() (root, mount string) {
	m := mounts.Cgroup2()
	return m.Root, m.Point
}
