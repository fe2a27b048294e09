package machine

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/virt"
)

const (
	// usageSpan lies between the two readings.
	usageSpan = 250 * time.Millisecond
	// ticksPerSecond is the unit of the times in /proc, on all architectures.
	ticksPerSecond = 100
)

// A measuredGuest has the processor time of each of its processes at the first reading.
type measuredGuest struct {
	*v1.GuestUsage
	ticks map[int]uint64
}

func (m *Machine) Usage(
	ctx context.Context, _ *connect.Request[v1.UsageRequest],
) (*connect.Response[v1.UsageResponse], error) {
	guests, err := m.runningGuests(ctx)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	before, err := readProcessors()
	if err != nil {
		return nil, err
	}
	if err := retry.Sleep(ctx, usageSpan); err != nil {
		return nil, err
	}
	after, err := readProcessors()
	if err != nil {
		return nil, err
	}
	resp := &v1.UsageResponse{Processors: after.count, Busy: after.busySince(before)}
	for _, g := range guests {
		g.finish(time.Since(began))
		resp.Guests = append(resp.Guests, g.GuestUsage)
	}
	meminfo, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return nil, err
	}
	resp.Memory, resp.MemoryUsed = parseMemory(string(meminfo))
	return connect.NewResponse(resp), nil
}

func (m *Machine) runningGuests(ctx context.Context) (guests []measuredGuest, _ error) {
	st, err := m.State(ctx)
	if err != nil {
		return nil, err
	}
	for _, group := range state.SortedKeys(st.GetGroups()) {
		for _, r := range st.GetGroups()[group].GetResources() {
			g := measuredGuest{&v1.GuestUsage{Group: group, Resource: r.GetName()}, map[int]uint64{}}
			for _, p := range m.processesOf(group, r) {
				if ticks, _, ok := readProcess(p.Pid); ok {
					g.ticks[p.Pid] = ticks
				}
			}
			if len(g.ticks) > 0 {
				guests = append(guests, g)
			}
		}
	}
	return guests, nil
}

// processesOf a guest. One whose processes can't be listed is left out, as is any other resource.
func (m *Machine) processesOf(group string, r *v1.Resource) (all []host.ProcStat) {
	switch r.GetType() {
	case "VirtualMachine":
		all, _ = m.Host.Place(host.Key{Group: group, Resource: r.GetName()}).Members()
	case "Libvirt":
		if p, err := host.ReadStat(virt.Process(m.domainOf(r))); err == nil {
			all = append(all, p)
		}
	case "Container":
		_ = filepath.WalkDir(m.Host.ContainerDir(r.GetName()), func(dir string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				members, _ := host.CgroupMembers(dir)
				all = append(all, members...)
			}
			return nil
		})
	}
	return all
}

func (g measuredGuest) finish(span time.Duration) {
	for pid, before := range g.ticks {
		if ticks, resident, ok := readProcess(pid); ok && ticks >= before {
			g.Busy += float64(ticks-before) / ticksPerSecond / span.Seconds()
			g.MemoryUsed += resident
		}
	}
}

// readProcess returns the processor time of a process, and its bytes in memory.
func readProcess(pid int) (ticks, resident uint64, ok bool) {
	const utime, stime, rss = 11, 12, 21 // fields after the command, which may hold anything
	line, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	fields := strings.Fields(string(line[bytes.LastIndexByte(line, ')')+1:]))
	if len(fields) <= rss {
		return 0, 0, false
	}
	number := func(i int) uint64 {
		n, _ := strconv.ParseUint(fields[i], 10, 64) // the kernel writes digits
		return n
	}
	return number(utime) + number(stime), number(rss) * uint64(os.Getpagesize()), true
}

// processors is one reading of /proc/stat.
type processors struct {
	count       uint32
	busy, total uint64
}

func readProcessors() (processors, error) {
	stat, err := os.ReadFile("/proc/stat")
	if err != nil {
		return processors{}, err
	}
	return parseProcessors(string(stat))
}

func parseProcessors(stat string) (p processors, _ error) {
	var user, nice, system, idle, wait, irq, soft, steal uint64
	_, err := fmt.Sscanf(stat, "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &wait, &irq, &soft, &steal)
	if err != nil {
		return p, fmt.Errorf("/proc/stat: %w", err)
	}
	p.count, p.busy = uint32(strings.Count(stat, "\ncpu")), user+nice+system+irq+soft+steal
	p.total = p.busy + idle + wait
	return p, nil
}

// busySince says how many processors were busy between two readings.
func (p processors) busySince(before processors) float64 {
	if p.total <= before.total || p.busy < before.busy {
		return 0
	}
	return float64(p.count) * min(1, float64(p.busy-before.busy)/float64(p.total-before.total))
}

func parseMemory(meminfo string) (all, used uint64) {
	var available uint64
	for line := range strings.Lines(meminfo) {
		_, _ = fmt.Sscanf(line, "MemTotal: %d", &all) // other lines are not meant
		_, _ = fmt.Sscanf(line, "MemAvailable: %d", &available)
	}
	return all << 10, (all - min(all, available)) << 10
}
