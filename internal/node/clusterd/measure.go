//go:build linux

package clusterd

import (
	"context"
	"fmt"
	"maps"
	"os"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// With measureLoad each node measures itself, so that groups can go to where most is available. A load is told
// in the units of the node's capacity, and only when it has changed by so much that it may make a difference.

const (
	measureEvery = 10 * time.Second
	// The least change that is told, as a part of the capacity.
	measureStep = 0.1
	// Weight of the newest reading of the processors in the average: a moment's work moves nothing.
	measureWeight = 0.3
	// A load counts for so long unless it is said again.
	measureLife = 10 * time.Minute
)

// meter keeps what has been read of the processors.
type meter struct {
	busy, total uint64
	cpu         float64
	known       bool
}

// read /proc/stat and /proc/meminfo: parts of the processors' time and of the memory that are in use.
func (m *meter) read(stat, meminfo string) (in map[string]float64, err error) {
	line, _, _ := strings.Cut(stat, "\n")
	var user, nice, system, idle, wait, irq, soft, steal uint64
	if _, err := fmt.Sscanf(line, "cpu %d %d %d %d %d %d %d %d", &user, &nice, &system, &idle, &wait, &irq, &soft, &steal); err != nil {
		return nil, fmt.Errorf("/proc/stat begins with %q: %w", line, err)
	}
	busy := user + nice + system + irq + soft + steal
	total := busy + idle + wait
	in = map[string]float64{}
	if m.total > 0 && total > m.total && busy >= m.busy {
		now := float64(busy-m.busy) / float64(total-m.total)
		if !m.known {
			m.cpu, m.known = now, true
		}
		m.cpu += (now - m.cpu) * measureWeight
		in["cpu"] = m.cpu
	}
	m.busy, m.total = busy, total
	var all, available float64
	for l := range strings.Lines(meminfo) {
		_, _ = fmt.Sscanf(l, "MemTotal: %f", &all) // other lines are not meant
		_, _ = fmt.Sscanf(l, "MemAvailable: %f", &available)
	}
	if all > 0 {
		in["memory"] = (all - available) / all
	}
	return in, nil
}

// loads that are to be told of a node, given what the cluster knows; nil: nothing has changed that matters.
func loads(capacity, known map[string]int64, in map[string]float64) map[string]int64 {
	out, news := maps.Clone(known), false
	if out == nil {
		out = map[string]int64{}
	}
	for dim, part := range in {
		limit := capacity[dim]
		if limit == 0 {
			continue
		}
		load := int64(part * float64(limit))
		was, told := known[dim]
		if diff := float64(load - was); !told || diff >= measureStep*float64(limit) || -diff >= measureStep*float64(limit) {
			out[dim], news = load, true
		}
	}
	if !news {
		return nil
	}
	return out
}

// measured is what is to be told of a node at a reading of the cluster's clock; nil: what is known will do. What others measure
// there counts for as long as they have said, and no longer because this node repeats it.
func measured(capacity map[string]int64, st *statepb.NodeStatus, in map[string]float64, clockMs int64) *statepb.SetLoad {
	known, until := st.GetDynamicLoad(), st.GetLoadUntilMs()
	if until != 0 && clockMs >= until {
		known, until = nil, 0
	}
	others := false
	for dim := range known {
		_, own := in[dim]
		others = others || !own
	}
	load := loads(capacity, known, in)
	if load == nil {
		if len(known) == 0 || until != 0 && (others || until-clockMs > measureLife.Milliseconds()/2) {
			return nil
		}
		load = known
	}
	if until == 0 || !others {
		until = clockMs + measureLife.Milliseconds()
	}
	return &statepb.SetLoad{Load: load, UntilMs: until}
}

// measure this node for as long as it runs.
func (n *node) measure() {
	b := &backend{n}
	ctx, end := context.WithCancel(context.Background())
	defer end()
	var m meter
	again := time.NewTicker(measureEvery)
	defer again.Stop()
	for {
		select {
		case <-again.C:
		case <-n.done:
			return
		}
		var on bool
		var capacity map[string]int64
		var known *statepb.NodeStatus
		var clockMs int64
		err := b.ask(ctx, func() {
			if n.engine == nil || n.engine.State() == nil {
				return
			}
			s := n.engine.State()
			on = s.GetCluster().GetMeasureLoad()
			st := s.GetNodeStatus()[n.id.Node]
			capacity, clockMs = maps.Clone(s.GetNodes()[n.id.Node].GetCapacity()), n.engine.ClockMs()
			known = &statepb.NodeStatus{DynamicLoad: maps.Clone(st.GetDynamicLoad()), LoadUntilMs: st.GetLoadUntilMs()}
		})
		if err != nil || !on {
			m = meter{}
			continue
		}
		stat, err := os.ReadFile("/proc/stat")
		if err != nil {
			n.log.Error("the load of this node can't be measured", "error", err)
			continue
		}
		meminfo, err := os.ReadFile("/proc/meminfo")
		if err != nil {
			n.log.Error("the load of this node can't be measured", "error", err)
			continue
		}
		in, err := m.read(string(stat), string(meminfo))
		if err != nil {
			n.log.Error("the load of this node can't be measured", "error", err)
			continue
		}
		if load := measured(capacity, known, in, clockMs); load != nil {
			load.Node = n.id.Node
			limit, cancel := context.WithTimeout(ctx, measureEvery)
			_, err := b.Submit(limit, &statepb.Command{Change: &statepb.Command_SetLoad{SetLoad: load}})
			cancel()
			if err != nil {
				n.log.Debug("the load of this node was not reported; the next measurement will be", "error", err)
			}
		}
	}
}
