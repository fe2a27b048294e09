//go:build linux

package sitedrill

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

const (
	cgroupTop = "/sys/fs/cgroup"
	// allDrills lies at the top: the kernel limits nothing below a control group with processes, such as clusterd's.
	allDrills = "holdfast-drills"
)

// Cgroups are the directories of a drill's control groups; empty: it has none.
type Cgroups struct {
	// Unified is of version 2, and Legacy has the controller blkio of version 1.
	Unified, Legacy string
}

// makeCgroups makes those that the node allows. Whoever needs one that is missing says so.
func makeCgroups(node string) (c Cgroups) {
	// A node runs one drill at a time. So with one name for all, the next finds what a crash has left (D5).
	var network unix.Stat_t
	_ = unix.Stat("/proc/thread-self/ns/net", &network) // it only tells the nodes of one machine apart
	name := fmt.Sprint(host.FileName(node), "-", network.Ino)
	for _, top := range []string{cgroupTop, cgroupTop + "/unified"} {
		if !host.Missing(top + "/cgroup.controllers") {
			c.Unified = renewCgroup(filepath.Join(top, allDrills, name))
			break
		}
	}
	if c.Unified != "" {
		parent := filepath.Dir(c.Unified)
		for _, dir := range []string{filepath.Dir(parent), parent, c.Unified} {
			passControllers(dir)
		}
		_ = host.WriteCgroup(parent, "cpu.weight", cpuWeight) // without that controller, the nice value counts
	}
	if !host.Missing(cgroupTop + "/blkio/cgroup.procs") {
		c.Legacy = renewCgroup(filepath.Join(cgroupTop, "blkio", allDrills, name))
	}
	return c
}

// passControllers gives the groups below those that the node has.
func passControllers(dir string) {
	// Not cpu: some kernels refuse guard its real-time priority under that controller.
	for _, controller := range []string{"+io", "+memory", "+pids"} {
		_ = host.WriteCgroup(dir, "cgroup.subtree_control", controller)
	}
}

func renewCgroup(dir string) string {
	host.RemoveCgroup(dir)
	if os.MkdirAll(dir, 0o755) != nil {
		return ""
	}
	return dir
}

func (c Cgroups) all() []string {
	return slices.DeleteFunc([]string{c.Unified, c.Legacy}, func(dir string) bool { return dir == "" })
}

func (c Cgroups) remove() {
	for _, dir := range c.all() {
		host.RemoveCgroup(dir)
	}
}

// join moves this process in. It can then reach neither the limits nor another control group of the node.
func (c Cgroups) join() error {
	var err error
	if c.Unified != "" {
		err = enterCgroup(c.Unified + "/copy")
	}
	if c.Legacy != "" { // its limits do not apply to the groups below
		err = errors.Join(err, enterCgroup(c.Legacy))
	}
	return errors.Join(err, unix.Unshare(unix.CLONE_NEWCGROUP))
}

// mountCgroups shows systemd and a container's runtime the drill's own control group as the whole hierarchy.
func mountCgroups(p *Plan) error {
	switch {
	case !p.HasContainers && len(p.Units) == 0:
		return nil
	case p.Cgroups.Unified == "": // the hierarchy would be clusterd's
		return errors.New("containers and units need writable control groups of version 2, which this node lacks")
	}
	if err := mount("cgroup2", cgroupTop, "cgroup2", 0, ""); err != nil {
		return err
	}
	err := enterCgroup(cgroupTop + "/agents") // a group with processes passes no controller on
	passControllers(cgroupTop)
	return err
}

func enterCgroup(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return host.WriteCgroup(dir, "cgroup.procs", "0")
}

func hasController(dir, name string) bool {
	text, _ := os.ReadFile(filepath.Join(dir, "cgroup.controllers")) // then it has none
	return dir != "" && slices.Contains(strings.Fields(string(text)), name)
}
