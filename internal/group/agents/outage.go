package agents

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// excusePatience is how long a failure waits for vold to say whether volumes have caused it.
const excusePatience = 2 * time.Second

// diskGroups are those that DiskGroup resources have online on this node.
type diskGroups struct {
	mu sync.Mutex
	// by service group and resource.
	by map[string]map[string]string
}

func (d *diskGroups) set(c agent.Call, online bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !online {
		delete(d.by[c.Group], c.Resource)
		return
	}
	if d.by == nil {
		d.by = map[string]map[string]string{}
	}
	if d.by[c.Group] == nil {
		d.by[c.Group] = map[string]string{}
	}
	d.by[c.Group][c.Resource] = c.Attributes["DiskGroup"]
}

func (d *diskGroups) of(group string) []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Sorted(maps.Values(d.by[group]))
}

// excuse a resource that has failed while the volumes of its group were away. A database that gets errors from its
// disks ends; that says nothing about the database or the node, and must not keep the group from this node for good.
func (h *Host) excuse(ctx context.Context, c agent.Call, r agent.Result) agent.Result {
	down := r.State == v1.ResourceState_RESOURCE_STATE_OFFLINE || r.State == v1.ResourceState_RESOURCE_STATE_FAULTED
	if c.Entry != agent.Monitor || !down || r.Verdict != v1.Verdict_VERDICT_UNSPECIFIED {
		return r
	}
	for _, name := range h.diskGroups.of(c.Group) {
		if why := h.outage(ctx, name); why != "" {
			r.Verdict, r.Message = v1.Verdict_VERDICT_PASSING, strings.TrimPrefix(r.Message+"; "+why, "; ")
		}
	}
	return r
}

// outage of a disk group that should be imported here; "": none.
func (h *Host) outage(ctx context.Context, name string) string {
	ctx, cancel := context.WithTimeout(ctx, excusePatience)
	defer cancel()
	switch g, err := h.volumeManager().imported(ctx, name); {
	case err != nil:
		return "the volume manager does not answer"
	case g == nil:
		return "this node has lost disk group " + name
	default:
		return g.Outage
	}
}

// passing marks a result whose cause ends by itself.
func passing(r agent.Result) agent.Result {
	r.Verdict = v1.Verdict_VERDICT_PASSING
	return r
}
