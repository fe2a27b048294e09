package host

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Process is a process of this machine. Start, in clock ticks since boot, tells it from a later one with the same pid.
type Process struct {
	Pid   int    `json:"pid"`
	Start uint64 `json:"start"`
}

// ProcStat is what is needed of /proc/PID/stat.
type ProcStat struct {
	Process
	Parent, Session int
	Zombie, exiting bool
	// Killed: it runs none of its code any more, but the kernel may keep it waiting.
	Killed bool
}

// ReadStat fails if there is no such process.
func ReadStat(pid int) (ProcStat, error) {
	b, err := ReadKernel("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return ProcStat{}, err
	}
	// The command in parentheses may hold anything, also parentheses.
	end := bytes.LastIndexByte(b, ')')
	if end < 0 {
		return ProcStat{}, fmt.Errorf("/proc/%d/stat can't be read", pid)
	}
	f := strings.Fields(string(b[end+1:]))
	if len(f) < 29 {
		return ProcStat{}, fmt.Errorf("/proc/%d/stat is too short", pid)
	}
	parent, err1 := strconv.Atoi(f[1])
	session, err2 := strconv.Atoi(f[3])
	start, err3 := strconv.ParseUint(f[19], 10, 64)
	pending, _ := strconv.ParseUint(f[28], 10, 64) // signals; none, if that can't be read
	flags, err4 := strconv.ParseUint(f[6], 10, 64)
	const exiting = 4 // PF_EXITING
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		return ProcStat{}, err
	}
	return ProcStat{
		Process: Process{Pid: pid, Start: start}, Parent: parent, Session: session,
		Zombie: f[0] == "Z" || f[0] == "X", exiting: flags&exiting != 0,
		Killed: flags&exiting != 0 || pending&(1<<(unix.SIGKILL-1)) != 0,
	}, nil
}

// ReadKernel reads a file that the kernel makes up (/proc, control groups). os.ReadFile would ask whether it can be
// waited for, and takes three times as many system calls; monitors do hardly anything else.
func ReadKernel(name string) ([]byte, error) {
	fd, err := unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: name, Err: err}
	}
	defer unix.Close(fd)
	b := make([]byte, 0, 512)
	for {
		n, err := unix.Read(fd, b[len(b):cap(b)])
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return nil, &os.PathError{Op: "read", Path: name, Err: err}
		case n == 0:
			return b, nil
		default:
			if b = b[:len(b)+n]; len(b) == cap(b) {
				b = slices.Grow(b, len(b))
			}
		}
	}
}

// Alive: it exists and has not ended, even if nobody has reaped it yet.
func (p Process) Alive() bool {
	if p.Pid <= 0 {
		return false
	}
	st, err := ReadStat(p.Pid)
	return err == nil && st.Start == p.Start && !st.Zombie
}

// Running: it has not begun to end. The first process of a container stays alive until all others are reaped.
func (p Process) Running() bool {
	st, err := ReadStat(p.Pid)
	return err == nil && st.Start == p.Start && !st.exiting
}

// Signal sends it a signal; never to another process that has got its pid since.
func (p Process) Signal(sig unix.Signal) error {
	fd, err := p.open()
	if err != nil {
		return nil // gone
	}
	defer unix.Close(fd)
	if err := unix.PidfdSendSignal(fd, sig, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("signal %d to process %d: %w", sig, p.Pid, err)
	}
	return nil
}

// open returns a pidfd of exactly this process; unix.ESRCH if it has ended and was reaped.
func (p Process) open() (int, error) {
	fd, err := unix.PidfdOpen(p.Pid, 0)
	if err != nil {
		return -1, err
	}
	if st, err := ReadStat(p.Pid); err != nil || st.Start != p.Start {
		unix.Close(fd)
		return -1, unix.ESRCH
	}
	return fd, nil
}

// EachProcess calls do for every process of the machine that has not ended.
func EachProcess(do func(ProcStat)) error {
	d, err := os.Open("/proc")
	if err != nil {
		return err
	}
	defer d.Close()
	names, err := d.Readdirnames(-1)
	if err != nil {
		return err
	}
	for _, n := range names {
		pid, err := strconv.Atoi(n)
		if err != nil {
			continue
		}
		if st, err := ReadStat(pid); err == nil && !st.Zombie {
			do(st)
		}
	}
	return nil
}

// CommandLine of a process, argument by argument.
func CommandLine(pid int) []string {
	b, err := ReadKernel(fmt.Sprintf("/proc/%d/cmdline", pid))
	if err != nil || len(b) == 0 {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(b), "\x00"), "\x00")
}

// environ returns the value of a variable in the environment that the process was started with.
func environ(pid int, name string) string {
	b, err := ReadKernel(fmt.Sprintf("/proc/%d/environ", pid))
	for end := time.Now().Add(execTime); err == nil && len(b) == 0 && hasEnvironment(pid) && time.Now().Before(end); {
		time.Sleep(100 * time.Microsecond)
		b, err = ReadKernel(fmt.Sprintf("/proc/%d/environ", pid))
	}
	if err != nil {
		return ""
	}
	for _, v := range bytes.Split(b, []byte{0}) {
		if value, ok := bytes.CutPrefix(v, []byte(name+"=")); ok {
			return string(value)
		}
	}
	return ""
}

// execTime is how long a process may take from one program to the next.
const execTime = time.Second

// hasEnvironment: it is not empty, or not known yet. A process that is just becoming another program shows none for a
// moment, and would be taken for a stranger.
func hasEnvironment(pid int) bool {
	b, err := ReadKernel(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return false
	}
	const start, end = 47, 48 // of the environment in memory, counted from the state
	f := strings.Fields(string(b[bytes.LastIndexByte(b, ')')+1:]))
	switch {
	case len(f) <= end || f[0] == "Z" || f[0] == "X":
		return false
	case f[end] == "0":
		return Exe(pid) != "" // threads of the kernel have no program
	}
	return f[start] != f[end]
}

// IsCommand: the process is argv, or the interpreter of a script that is argv.
func IsCommand(pid int, argv []string) bool {
	have := CommandLine(pid)
	if len(have) < len(argv) {
		return false
	}
	if slices.Equal(have, argv) {
		return true
	}
	tail := have[len(have)-len(argv):]
	if !slices.Equal(tail[1:], argv[1:]) {
		return false
	}
	return tail[0] == argv[0] || len(have) == len(argv) && Exe(pid) == argv[0]
}

// IsStranger: the process lives in the same network as this one and was started by no cluster node.
func IsStranger(pid int) bool {
	own, err1 := os.Readlink("/proc/self/ns/net")
	its, err2 := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid))
	groups, err3 := ReadKernel(fmt.Sprintf("/proc/%d/cgroup", pid))
	return errors.Join(err1, err2, err3) == nil && own == its && !bytes.Contains(groups, []byte("/holdfast-")) &&
		environ(pid, serviceVariable) == "" && environ(pid, callVariable) == ""
}

func Exe(pid int) string {
	p, err := os.Readlink(fmt.Sprintf("/proc/%d/exe", pid))
	if err != nil {
		return ""
	}
	return strings.TrimSuffix(p, " (deleted)")
}

// FromPidFile returns the live process that a pid file names; false with the reason if there is none. The file may be
// left from an earlier process of which another one has the number by now. Members of the service are none of those,
// nor is who was told from them once: the times of files are those of a clock that may be set while the service runs.
func (p Place) FromPidFile(name string) (Process, string, bool) {
	if p.Inside != "" {
		return p.fromGuestPidFile(name)
	}
	b, err := os.ReadFile(name)
	if errors.Is(err, os.ErrNotExist) {
		return Process{}, fmt.Sprintf("%s does not exist", name), false
	}
	if err != nil {
		return Process{}, err.Error(), false
	}
	first, _, _ := strings.Cut(strings.TrimSpace(string(b[:min(len(b), 64)])), "\n")
	pid, err := strconv.Atoi(strings.TrimSpace(first))
	if err != nil || pid <= 1 {
		return Process{}, fmt.Sprintf("%s holds no process number", name), false
	}
	st, err := ReadStat(pid)
	if err != nil || st.Zombie {
		return Process{}, fmt.Sprintf("there is no process %d (%s)", pid, filepath.Base(name)), false
	}
	info, err := os.Stat(name)
	if err != nil {
		return Process{}, err.Error(), false
	}
	names := naming{st.Process, info.ModTime()}
	if p.Host.named.last(name) == names {
		return st.Process, "", true
	}
	if st.startTime().After(info.ModTime().Add(2 * time.Second)) {
		members, err := p.Members()
		if err != nil {
			return Process{}, err.Error(), false
		}
		if !slices.ContainsFunc(members, func(m ProcStat) bool { return m.Process == st.Process }) {
			return Process{}, fmt.Sprintf("process %d is younger than %s, so it is another process", pid, name), false
		}
	}
	p.Host.named.set(name, names)
	return st.Process, "", true
}

// naming is what a pid file that was written then was found to name.
type naming struct {
	process Process
	written time.Time
}

// named has that by file.
type named struct {
	mu     sync.Mutex
	byFile map[string]naming
}

func (n *named) last(file string) naming {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.byFile[file]
}

func (n *named) set(file string, to naming) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.byFile == nil {
		n.byFile = map[string]naming{}
	}
	n.byFile[file] = to
}

// startTime by the present wall clock. /proc counts in hundredths of a second since boot.
func (st ProcStat) startTime() time.Time {
	return time.Now().Add(time.Duration(st.Start)*10*time.Millisecond - SinceBoot())
}

// SinceBoot is how long the machine runs; nobody can set that.
func SinceBoot() time.Duration {
	var t unix.Timespec
	if unix.ClockGettime(unix.CLOCK_BOOTTIME, &t) != nil {
		return 0
	}
	return time.Duration(t.Nano())
}
