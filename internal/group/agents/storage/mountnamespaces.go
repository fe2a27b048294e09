package storage

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
	"github.com/holdfast-ha/holdfast/internal/linux/thread"
)

// A new mount namespace gets a copy of each mount. If it is private, the copy outlasts the unmount here, and keeps the
// device in use.

// A foreignMount is one of the device in another mount namespace of this machine.
type foreignMount struct {
	// pid is a process in that namespace, and point the path that it sees.
	pid   int
	point string
	// covered is true if something else is mounted on top of it.
	covered bool
}

// foreignMounts of the device.
func (m fileSystem) foreignMounts() (found []foreignMount, _ error) {
	if !strings.HasPrefix(m.device, "/") || m.fstype == "bind" {
		return nil, nil
	}
	var st unix.Stat_t
	switch err := unix.Stat(m.device, &st); {
	case errors.Is(err, unix.ENOENT):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("%s: %w", m.device, err)
	case st.Mode&unix.S_IFMT != unix.S_IFBLK:
		return nil, nil
	}
	own, err := os.Readlink("/proc/self/ns/mnt")
	if err != nil {
		return nil, err
	}
	seen := map[string]bool{own: true}
	err = host.EachProcess(func(p host.ProcStat) {
		namespace, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/mnt", p.Pid))
		if err != nil || seen[namespace] {
			return
		}
		seen[namespace] = true
		all, _ := mounts.Read(fmt.Sprintf("/proc/%d/mountinfo", p.Pid)) // the process may have ended
		for _, x := range all {
			if x.Device() == st.Rdev {
				stack := at(all, x.Point)
				found = append(found, foreignMount{pid: p.Pid, point: x.Point, covered: stack[len(stack)-1] != x})
			}
		}
	})
	return found, err
}

// elsewhere says which other mount namespace of this machine has the device mounted; empty: none.
func (m fileSystem) elsewhere() (string, error) {
	found, err := m.foreignMounts()
	if len(found) == 0 {
		return "", err
	}
	first := found[0]
	name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", first.pid))
	return fmt.Sprintf("%s is still mounted at %s in the mount namespace of process %d (%s): end that, or let its "+
		"mounts follow those of the node", m.device, first.point, first.pid, strings.TrimSpace(string(name))), nil
}

// unmountInherited does in other namespaces what an unmount does by itself where mounts follow the node's. It takes the
// copies at the node's own path, also below a prefix such as /host, and only if nobody uses them. Somebody has made any
// other mount on purpose, and its users would write to the directory below it.
func (m fileSystem) unmountInherited() {
	found, _ := m.foreignMounts() // elsewhere reports that
	for _, f := range slices.Backward(found) {
		if f.covered || !strings.HasSuffix(f.point, m.point) {
			continue
		}
		if f.unmount() == nil { // else elsewhere reports it
			m.Host.Log.Warn("a copy of a mount was unmounted in another mount namespace", "group", m.Group,
				"resource", m.Resource, "mountpoint", f.point, "process", f.pid)
		}
	}
}

func (f foreignMount) unmount() error {
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/mnt", f.pid))
	if err != nil {
		return err
	}
	defer namespace.Close()
	root, err := os.Open(fmt.Sprintf("/proc/%d/root", f.pid))
	if err != nil {
		return err
	}
	defer root.Close()
	return thread.Run(func() error {
		if err := unix.Unshare(unix.CLONE_FS); err != nil { // a thread that shares its root can't change it
			return err
		}
		if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNS); err != nil {
			return err
		}
		if err := unix.Fchdir(int(root.Fd())); err != nil {
			return err
		}
		return unix.Unmount("."+f.point, unix.UMOUNT_NOFOLLOW)
	})
}
