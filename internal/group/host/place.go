package host

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// serviceVariable and callVariable mark processes where there is no control group: inherited by all that they start.
const (
	serviceVariable = "HOLDFAST_SERVICE"
	callVariable    = "HOLDFAST_CALL"
)

// Place is where what belongs to one resource runs.
type Place struct {
	Host            *Host
	Group, Resource string
	// Inside names the container in which its programs run; empty: they run on the node.
	Inside string
}

// Place returns the place of a resource whose programs run on the node itself.
func (h *Host) Place(k Key) Place { return Place{Host: h, Group: k.Group, Resource: k.Resource} }

// KeyOf returns the key of the resource that a call is about.
func KeyOf(c agent.Call) Key { return Key{c.Group, c.Resource} }

// FileName makes a name that is safe as one component of a path, and differs for different names.
func FileName(s string) string {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '-', c == '_':
			b.WriteByte(c)
		default:
			fmt.Fprintf(&b, "%%%02X", c)
		}
	}
	return b.String()
}

// GroupDir is the control group of a whole group; empty: there are none.
func (h *Host) GroupDir(group string) string {
	if h.Cgroup == "" {
		return ""
	}
	return filepath.Join(h.Cgroup, FileName(group))
}

func (p Place) ServiceDir() string {
	if p.Inside != "" {
		return filepath.Join(p.Host.ContainerDir(p.Inside), FileName(p.Resource))
	}
	return filepath.Join(p.Host.GroupDir(p.Group), FileName(p.Resource))
}

func (p Place) CallDir() string {
	return filepath.Join(p.Host.GroupDir(p.Group), FileName(p.Resource)+".call")
}

// mark is the value of serviceVariable or callVariable. The run directory tells clusters on one machine apart.
func (p Place) mark() string {
	return p.Host.RunDir + "//" + FileName(p.Group) + "/" + FileName(p.Resource)
}

// Members are the live processes of the service.
func (p Place) Members() ([]ProcStat, error) {
	if p.Host.Cgroup == "" {
		return p.marked(serviceVariable, p.Record().Session)
	}
	dir := p.ServiceDir()
	if !Populated(dir) { // costs half of what the list does
		return nil, nil
	}
	return CgroupMembers(dir)
}

// marked finds processes by a variable or by their session.
func (p Place) marked(variable string, session int) ([]ProcStat, error) {
	var out []ProcStat
	err := EachProcess(func(st ProcStat) {
		if session > 0 && st.Session == session || environ(st.Pid, variable) == p.mark() {
			out = append(out, st)
		}
	})
	return out, err
}

func CgroupMembers(dir string) ([]ProcStat, error) {
	b, err := ReadKernel(filepath.Join(dir, "cgroup.procs"))
	// A threaded group has no processes of its own: a group above lists those of its threads.
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENODEV) || errors.Is(err, unix.EOPNOTSUPP) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var out []ProcStat
	for _, f := range bytes.Fields(b) {
		pid, err := strconv.Atoi(string(f))
		if err != nil {
			return nil, fmt.Errorf("%s/cgroup.procs: %w", dir, err)
		}
		if st, err := ReadStat(pid); err == nil && !st.Zombie {
			out = append(out, st)
		}
	}
	return out, nil
}

// Roots are the members that were not started by another member.
func Roots(members []ProcStat) []Process {
	in := map[int]bool{}
	for _, m := range members {
		in[m.Pid] = true
	}
	var out []Process
	for _, m := range members {
		if !in[m.Parent] {
			out = append(out, m.Process)
		}
	}
	return out
}

// Kill ends all processes of the service at once and returns when none is left, or with an error when ctx ends.
func (p Place) Kill(ctx context.Context) error {
	if p.Host.Cgroup != "" {
		return p.Host.killDir(ctx, p.ServiceDir())
	}
	return p.killMarked(ctx, serviceVariable, p.Record().Session)
}

// killCall ends what is left of a call.
func (p Place) killCall(ctx context.Context, session int) error {
	if p.Host.Cgroup != "" {
		return p.Host.killDir(ctx, p.CallDir())
	}
	return p.killMarked(ctx, callVariable, session)
}

// killDir ends what is in a control group. One that is empty already is not touched, so that programs can go on to be
// born in it (see startInside).
func (h *Host) killDir(ctx context.Context, dir string) error {
	if !Populated(dir) {
		return nil
	}
	h.fresh.forget(dir)
	return KillCgroup(ctx, dir)
}

// Populated: there are live processes in a control group or below it; also if that can't be told.
func Populated(dir string) bool {
	fd, err := unix.Open(filepath.Join(dir, "cgroup.events"), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return !errors.Is(err, unix.ENOENT)
	}
	defer unix.Close(fd)
	var b [256]byte
	n, err := unix.Pread(fd, b[:], 0)
	if err != nil {
		return !errors.Is(err, unix.ENODEV)
	}
	return !bytes.Contains(b[:n], []byte("populated 0"))
}

func (p Place) killMarked(ctx context.Context, variable string, session int) error {
	for {
		left, err := p.marked(variable, session)
		if err != nil || len(left) == 0 {
			return err
		}
		for _, m := range left {
			if err := m.Signal(unix.SIGKILL); err != nil {
				return err
			}
		}
		for _, m := range left {
			if err := m.WaitGone(ctx); err != nil {
				return err
			}
		}
	}
}

func KillCgroup(ctx context.Context, dir string) error {
	if err := WriteCgroup(dir, "cgroup.kill", "1"); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
				return nil
			}
		}
		// A kernel before 5.14: one by one, until no new ones appear.
		return killOneByOne(ctx, dir)
	}
	return waitEmpty(ctx, dir)
}

func killOneByOne(ctx context.Context, dir string) error {
	for {
		members, err := CgroupMembers(dir)
		if err != nil || len(members) == 0 {
			return err
		}
		for _, m := range members {
			if err := m.Signal(unix.SIGKILL); err != nil {
				return err
			}
		}
		for _, m := range members {
			if err := m.WaitGone(ctx); err != nil {
				return err
			}
		}
	}
}

func WriteCgroup(dir, file, value string) error {
	f, err := os.OpenFile(filepath.Join(dir, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// waitEmpty waits until no process is left in a control group or below it. The kernel wakes it.
func waitEmpty(ctx context.Context, dir string) error {
	fd, err := unix.Open(filepath.Join(dir, "cgroup.events"), unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	defer unix.Close(fd)
	for {
		var b [256]byte
		n, err := unix.Pread(fd, b[:], 0)
		if errors.Is(err, unix.ENODEV) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
		if bytes.Contains(b[:n], []byte("populated 0")) {
			return nil
		}
		if ctx.Err() != nil {
			return fmt.Errorf("processes in %s are still there: %w", dir, ctx.Err())
		}
		if _, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLPRI}}, PollTime(ctx)); err != nil &&
			!errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// PollTime bounds a poll so that the end of ctx is noticed.
func PollTime(ctx context.Context) int {
	const atMost = 100 * time.Millisecond
	left := atMost
	if end, ok := ctx.Deadline(); ok {
		left = min(left, time.Until(end))
	}
	return max(1, int(left.Milliseconds()))
}

// WaitGone waits until the process has ended.
func (p Process) WaitGone(ctx context.Context) error {
	fd, err := p.open()
	if err != nil {
		return nil
	}
	defer unix.Close(fd)
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, PollTime(ctx))
		if n > 0 {
			return nil
		}
		if err != nil && !errors.Is(err, unix.EINTR) {
			return err
		}
		if ctx.Err() != nil {
			return fmt.Errorf("process %d is still there: %w", p.Pid, ctx.Err())
		}
	}
}

// findCgroup returns the directory of the control group below which groups get theirs, made and writable; empty with
// the reason if this machine has none.
func findCgroup(node, root string) (string, string) {
	if root == "" {
		own, err := OwnCgroup()
		if err != nil {
			return "", err.Error()
		}
		root = own
	}
	dir := filepath.Join(root, "holdfast-"+FileName(node))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", fmt.Sprintf("control groups can't be made: %v", err)
	}
	f, err := os.OpenFile(filepath.Join(dir, "cgroup.procs"), os.O_WRONLY, 0)
	if err != nil {
		return "", fmt.Sprintf("%s is not a writable control group of version 2: %v", dir, err)
	}
	f.Close()
	return dir, ""
}

// OwnCgroup is the directory of this process's control group of version 2.
func OwnCgroup() (string, error) {
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	where := ""
	for _, line := range strings.Split(string(own), "\n") {
		if p, ok := strings.CutPrefix(line, "0::"); ok {
			where = p
		}
	}
	if where == "" {
		return "", errors.New("this process is in no control group of version 2")
	}
	return CgroupDir(where)
}

// TakeIn moves a process that somebody else has started to the service's control group, where guard finds it.
func (p Place) TakeIn(pid int) error {
	if p.Host.Cgroup == "" {
		return nil
	}
	p.Host.dirs.RLock()
	defer p.Host.dirs.RUnlock()
	return errors.Join(os.MkdirAll(p.ServiceDir(), 0o755),
		WriteCgroup(p.ServiceDir(), "cgroup.procs", strconv.Itoa(pid)))
}

// Missing: there is no such file, which for an optional program is no fault.
func Missing(name string) bool {
	_, err := os.Stat(name)
	return os.IsNotExist(err)
}

func (p Place) Key() Key { return Key{p.Group, p.Resource} }
