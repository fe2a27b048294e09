package disks

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// A Port is a block device as the kernel describes it. To learn that, no disk is asked.
type Port struct {
	Device string
	// Access is its state by ALUA or ANA, and Controller its adapter. Both may be empty.
	Access, Controller string
	// Volatile: it has a write cache. Offline: the kernel sends it no requests.
	Volatile, Offline bool

	// number is MAJOR:MINOR. No other device has the same instance until the machine restarts.
	number, instance string
	// hardware is the same for all paths to a disk; "": unknown.
	hardware string
	// claimed: it is a path of a device-mapper multipath device. mapped are the paths, if it is such a device.
	claimed bool
	mapped  []string
}

var controllerName = regexp.MustCompile(`/(host\d+|nvme\d+)/`)

// describe a block device; false: it is none.
func describe(device string) (Port, bool) {
	var st unix.Stat_t
	// A file elsewhere may be on a file system that hangs.
	if !strings.HasPrefix(device, "/dev/") || unix.Stat(device, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFBLK {
		return Port{}, false
	}
	p := Port{Device: device, number: fmt.Sprintf("%d:%d", unix.Major(st.Rdev), unix.Minor(st.Rdev))}
	dir, err := filepath.EvalSymlinks("/sys/dev/block/" + p.number)
	if err != nil {
		return Port{}, false
	}
	part := attribute(dir, "partition")
	if part != "" {
		dir = filepath.Dir(dir)
	}
	for _, name := range []string{"wwid", "device/wwid", "loop/backing_file"} {
		if s := attribute(dir, name); s != "" {
			p.hardware = s + "/" + part
		}
	}
	p.instance = device + "#" + attribute(dir, "diskseq")
	p.Access = cmp.Or(attribute(dir, "device/access_state"), attribute(dir, "ana_state"))
	p.Controller = strings.Trim(controllerName.FindString(dir), "/")
	p.Volatile = attribute(dir, "queue/write_cache") != "write through"
	p.Offline = !slices.Contains([]string{"", "running", "live"}, attribute(dir, "device/state"))
	holders, _ := filepath.Glob(dir + "/holders/*")
	if p.claimed = slices.ContainsFunc(holders, mapsPaths); mapsPaths(dir) {
		below, _ := os.ReadDir(dir + "/slaves")
		for _, e := range below {
			p.mapped = append(p.mapped, "/dev/"+e.Name())
		}
	}
	return p, true
}

func mapsPaths(dir string) bool { return strings.HasPrefix(attribute(dir, "dm/uuid"), "mpath-") }

// Rank of the path: the array prefers lower ones.
func (p Port) Rank() uint32 {
	switch p.Access {
	case "", "active/optimized", "optimized":
		return 0
	case "active/non-optimized", "non-optimized", "lba-dependent":
		return 1
	}
	return 2
}
