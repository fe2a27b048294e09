//go:build linux

package iod

import (
	"math"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

// budget of iod's memory, bytes.
type budget struct {
	// heap is what Go may use: the tables, this program, and the checksums that are in memory.
	heap, sums int
	// requests have so much locked memory from the start, and more when it is needed.
	requests int
	// clients by NBD can have so much data on its way together.
	clients int
	// dirty pages of a block device; 0: no limit. The kernel's own limit ignores control groups of version 1. One that
	// fills with dirty pages makes all its processes wait until these are written, iod too.
	dirty int
}

// budgetOf a machine, or a control group, with so much memory.
func budgetOf(available int) budget {
	some := min(max(available/8, 4<<20), 64<<20)
	data := min(some, 32<<20)
	b := budget{heap: max(some, 16<<20), sums: some / 3, requests: data, clients: data}
	if available < installed() {
		b.dirty = available / 16
	}
	return b
}

// touchHeap gets the pages through which garbage passes between two collections, and starts the collector's threads.
// Later, an answer to vold could need a fresh page just when the kernel waits for this process to free some.
func touchHeap() {
	spare := make([]byte, 6<<20)
	for i := 0; i < len(spare); i += os.Getpagesize() {
		spare[i] = 1
	}
	runtime.KeepAlive(spare)
	runtime.GC()
}

// installed memory of the machine.
func installed() int {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return math.MaxInt
	}
	return int(min(uint64(info.Totalram)*uint64(info.Unit), math.MaxInt))
}

// available to this process: the machine's memory, or what its control groups may have.
func available() int {
	most := uint64(installed())
	groups, _ := os.ReadFile("/proc/self/cgroup")
	for line := range strings.Lines(string(groups)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(fields) < 3 {
			continue
		}
		mount, file := "/sys/fs/cgroup/memory", "memory.limit_in_bytes"
		if fields[1] == "" {
			_, mount = supervise.CgroupMount()
			file = "memory.max"
		} else if fields[1] != "memory" {
			continue
		}
		for dir := fields[2]; mount != ""; dir = filepath.Dir(dir) {
			if text, err := os.ReadFile(filepath.Join(mount, dir, file)); err == nil {
				if limit, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil {
					most = min(most, limit)
				}
			}
			if dir == "/" || dir == "." {
				break
			}
		}
	}
	return int(most)
}
