package storage

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
)

// lingering: it is unmounted here, but another mount namespace held it when it was last looked at.
const lingering host.Stage = "lingering"

// errUsed marks the error for a file system that processes still use. Its text is the middle of that message.
var errUsed = errors.New("is busy: used")

// offline unmounts; afterwards nothing on this node uses the device any more, or there is an error.
func (m fileSystem) offline(ctx context.Context, kill bool, termWait time.Duration) error {
	did, err := m.unmountAll(ctx, kill, termWait)
	if err != nil {
		return err
	}
	if !did && m.Record().Stage == "" {
		return nil
	}
	if kill {
		m.unmountInherited()
	}
	where, err := m.elsewhere()
	if err != nil {
		return err
	}
	if where != "" {
		return errors.Join(errors.New(where), m.Save(host.Record{Stage: lingering}))
	}
	if !did {
		if err := m.freeDetached(ctx, kill, termWait); err != nil {
			return err
		}
	}
	return m.ForgetRecord()
}

// freeDetached ends the processes that keep the file system after somebody's lazy unmount. No table shows it then, but
// the kernel goes on writing to its device.
func (m fileSystem) freeDetached(ctx context.Context, kill bool, termWait time.Duration) error {
	f, err := m.look()
	var device unix.Stat_t
	if err != nil || !f.block || len(f.other) > 0 || m.fstype == cfsType || unix.Stat(m.device, &device) != nil {
		return err
	}
	search := mountSearch{point: m.point, devices: [][2]uint32{{unix.Major(device.Rdev), unix.Minor(device.Rdev)}}}
	for try := 0; ; try++ {
		users, err := m.find(search)
		if err != nil || len(users) == 0 {
			return err
		}
		if err := m.end(ctx, users, kill && try < m.retries, termWait); err != nil {
			return err
		}
		termWait = 0
	}
}

// unmountAll unmounts until nothing of it is left at the mount point, and says whether anything was.
func (m fileSystem) unmountAll(ctx context.Context, kill bool, termWait time.Duration) (did bool, err error) {
	for try := 0; ; {
		f, err := m.look()
		switch {
		case err != nil:
			return did, err
		case f.own < 0:
			return did, nil
		case !f.top():
			return did, m.hidden(f)
		case ctx.Err() != nil:
			return did, ctx.Err()
		}
		next, f, err := m.nextToUnmount(f)
		if err != nil {
			return did, err
		}
		flags := unix.UMOUNT_NOFOLLOW
		if kill && termWait == 0 && !f.block && m.fstype != "bind" && next.point == m.point {
			flags |= unix.MNT_FORCE // ends what waits for a server
		}
		if m.unmount != nil {
			err = m.unmount(ctx, next.point)
		} else {
			if f.block && mounts.Thaw(next.point) {
				m.Host.Log.Warn("a frozen file system was thawed for its unmount", "mountpoint", next.point)
			}
			err = unix.Unmount(next.point, flags)
		}
		switch {
		case err == nil && next.point != m.point:
			m.Host.Log.Warn("a bind mount of a file system, or a mount below it, was unmounted",
				"group", m.Group, "resource", m.Resource, "mountpoint", next.point)
			try = 0
			continue
		case err == nil:
			did = true
			continue
		case !errors.Is(err, unix.EBUSY):
			return did, fmt.Errorf("%s can't be unmounted: %w", next.point, err)
		}
		if err := next.free(ctx, f, kill && try < m.retries, termWait); err != nil {
			return did, err
		}
		if try++; try > 1 {
			termWait = 0
		}
	}
}

// nextToUnmount begins with the bind mounts that somebody has made of the file system: they keep its device in use.
func (m fileSystem) nextToUnmount(f mountFinding) (fileSystem, mountFinding, error) {
	all, err := mounts.Read(mounts.Own)
	if err != nil {
		return m, f, err
	}
	own := f.stack[f.own]
	// What was mounted earlier is no copy of this mount, and may belong to the machine.
	for _, x := range slices.Backward(all[slices.Index(all, own)+1:]) {
		inside := own.Root == "/" || strings.HasPrefix(x.Root+"/", own.Root+"/")
		stack := at(all, x.Point)
		if inside && slices.Contains(f.other, x) && stack[len(stack)-1] == x &&
			!strings.HasPrefix(x.Point, m.point+"/") {
			view := fileSystem{Place: m.Place, point: x.Point}
			return view.innermost(mountFinding{stack: []mounts.Mount{x}}, all)
		}
	}
	return m.innermost(f, all)
}

// innermost returns something that is mounted below the file system, or else itself.
func (m fileSystem) innermost(f mountFinding, all []mounts.Mount) (fileSystem, mountFinding, error) {
	// Of two mounts on one file system the shorter path may cover the longer one.
	slices.SortStableFunc(all, func(a, b mounts.Mount) int { return len(a.Point) - len(b.Point) })
	inner := f.stack[f.own]
	for {
		i := slices.IndexFunc(all, func(x mounts.Mount) bool { return x.Parent == inner.ID })
		if i < 0 {
			break
		}
		// Below a second view of a directory (rbind of /dev, say) an unmount would reach the original, too.
		if m.alsoOutside(inner, all) {
			if err := unix.Mount("", inner.Point, "", unix.MS_SLAVE, ""); err != nil {
				return m, f, fmt.Errorf("%s can't be separated from its original: %w", inner.Point, err)
			}
		}
		inner = all[i]
	}
	if inner == f.stack[f.own] {
		return m, f, nil
	}
	return fileSystem{Place: m.Place, point: inner.Point}, mountFinding{stack: []mounts.Mount{inner}}, nil
}

// alsoOutside: the same file system is mounted somewhere that is not at or below the mount point.
func (m fileSystem) alsoOutside(inner mounts.Mount, all []mounts.Mount) bool {
	return slices.ContainsFunc(all, func(x mounts.Mount) bool {
		return x.Major == inner.Major && x.Minor == inner.Minor && !strings.HasPrefix(x.Point+"/", m.point+"/")
	})
}

// free makes processes let go of a busy file system, or says why it can't.
func (m fileSystem) free(ctx context.Context, f mountFinding, kill bool, termWait time.Duration) error {
	users, err := m.users(f)
	if err != nil {
		return err
	}
	if len(users) == 0 {
		if !kill {
			return fmt.Errorf("%s is busy, though no process uses it: a swap file, a loop device or an export of it?",
				m.point)
		}
		pause := time.NewTimer(100 * time.Millisecond) // whoever it was may just be ending
		defer pause.Stop()
		select {
		case <-pause.C:
		case <-ctx.Done():
		}
		return nil
	}
	return m.end(ctx, users, kill, termWait)
}

// end processes that use the file system, or say why not.
func (m fileSystem) end(ctx context.Context, users []mountUser, kill bool, termWait time.Duration) error {
	var names []string
	for _, u := range users[:min(len(users), 10)] {
		names = append(names, fmt.Sprintf("%d (%s: %s)", u.Pid, u.name, u.how))
	}
	who := strings.Join(names, ", ")
	switch {
	case !kill:
		return fmt.Errorf("%s %w by %d processes: %s", m.point, errUsed, len(users), who)
	case slices.ContainsFunc(users, func(u mountUser) bool { return u.spared }):
		return fmt.Errorf("%s is busy, and may not be freed: used by %s", m.point, who)
	}
	m.Host.Log.Warn("processes are ended because they keep a file system from being unmounted", "group", m.Group,
		"resource", m.Resource, "mountpoint", m.point, "processes", who)
	signal := unix.SIGTERM
	if termWait == 0 {
		signal, termWait = unix.SIGKILL, host.KillTime
	}
	for _, u := range users {
		if err := u.Signal(signal); err != nil {
			return err
		}
	}
	patient, cancel := context.WithTimeout(ctx, termWait)
	defer cancel()
	for _, u := range users {
		if err := u.WaitGone(patient); err != nil && ctx.Err() != nil {
			return err
		}
	}
	return nil
}

// mountUser is a process that uses a file system.
type mountUser struct {
	host.Process
	name, how string
	// spared: the cluster itself, or the first process of the machine.
	spared bool
}

// users finds the processes that keep the file system from being unmounted.
func (m fileSystem) users(f mountFinding) ([]mountUser, error) {
	own := f.stack[f.own]
	search := mountSearch{id: uint64(own.ID), point: m.point}
	// If the whole file system has to go, so has everybody who uses it from elsewhere; not if it has a second mount
	// here.
	if f.block && len(f.other) == 0 {
		search.devices = append(search.devices, [2]uint32{own.Major, own.Minor})
		var st unix.Statx_t
		if unix.Statx(unix.AT_FDCWD, m.point, unix.AT_STATX_DONT_SYNC|unix.AT_NO_AUTOMOUNT, unix.STATX_BASIC_STATS,
			&st) == nil {
			search.devices = append(search.devices, [2]uint32{st.Dev_major, st.Dev_minor})
		}
	}
	return m.find(search)
}

func (m fileSystem) find(search mountSearch) ([]mountUser, error) {
	var out []mountUser
	err := host.EachProcess(func(st host.ProcStat) {
		if how := search.uses(st.Pid); how != "" && !slices.Contains(m.spare, st.Pid) {
			name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", st.Pid))
			out = append(out, mountUser{
				Process: st.Process, name: strings.TrimSpace(string(name)), how: how,
				spared: st.Pid == 1 || st.Pid == os.Getpid() || st.Pid == os.Getppid(),
			})
		}
	})
	return out, err
}

// mountSearch is what to look for in /proc.
type mountSearch struct {
	// id is that of a mount; 0: of none. The kernel shows 0 for its own, such as that of shared memory.
	id      uint64
	point   string
	devices [][2]uint32
}

func (s mountSearch) uses(pid int) string {
	dir := fmt.Sprintf("/proc/%d/", pid)
	for link, how := range map[string]string{"cwd": "works in it", "root": "has its root in it",
		"exe": "is a program on it"} {
		if s.is(dir + link) {
			return how
		}
	}
	fds, _ := os.ReadDir(dir + "fd")
	for _, e := range fds {
		if s.is(dir + "fd/" + e.Name()) {
			return "has a file open"
		}
	}
	if s.maps(dir) {
		return "has a file in its memory"
	}
	return ""
}

// is looks where a link of /proc leads, without asking servers.
func (s mountSearch) is(link string) bool {
	var st unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, link, unix.AT_STATX_DONT_SYNC|unix.AT_NO_AUTOMOUNT,
		unix.STATX_BASIC_STATS|unix.STATX_MNT_ID, &st) != nil {
		return false
	}
	return st.Mask&unix.STATX_MNT_ID != 0 && s.id != 0 && st.Mnt_id == s.id ||
		slices.Contains(s.devices, [2]uint32{st.Dev_major, st.Dev_minor})
}

// maps looks at the files in a process's memory: address permissions offset major:minor inode path.
func (s mountSearch) maps(dir string) bool {
	fd, err := os.Open(dir + "maps")
	if err != nil {
		return false
	}
	defer fd.Close()
	ns, _ := os.Readlink(dir + "ns/mnt")
	own, _ := os.Readlink("/proc/self/ns/mnt")
	lines := bufio.NewScanner(fd)
	for lines.Scan() {
		f := strings.Fields(lines.Text())
		if len(f) < 6 || f[4] == "0" {
			continue
		}
		ma, mi, _ := strings.Cut(f[3], ":")
		major, err1 := strconv.ParseUint(ma, 16, 32)
		minor, err2 := strconv.ParseUint(mi, 16, 32)
		if err1 == nil && err2 == nil && slices.Contains(s.devices, [2]uint32{uint32(major), uint32(minor)}) ||
			s.id != 0 && ns == own && strings.HasPrefix(f[5], s.point+"/") {
			return true
		}
	}
	return false
}
