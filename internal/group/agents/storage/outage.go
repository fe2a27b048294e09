package storage

import (
	"context"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// excusePatience is how long a failure waits for vold to say whether volumes have caused it.
const excusePatience = 2 * time.Second

// excuse a resource that has failed while the volumes of its group were away. A database that gets errors from its
// disks ends; that says nothing about the database or the node, and must not keep the group from this node for good.
func excuse(ctx context.Context, h *host.Host, c agent.Call, r agent.Result) agent.Result {
	down := r.State == v1.ResourceState_RESOURCE_STATE_OFFLINE || r.State == v1.ResourceState_RESOURCE_STATE_FAULTED
	if h.Vold.Process == nil || !down || r.Verdict != v1.Verdict_VERDICT_UNSPECIFIED {
		return r
	}
	for _, name := range c.DiskGroups {
		if why := outage(ctx, h, name); why != "" {
			r.Verdict, r.Message = v1.Verdict_VERDICT_PASSING, strings.TrimPrefix(r.Message+"; "+why, "; ")
		}
	}
	return r
}

// outage of a disk group that should be imported here; "": none.
func outage(ctx context.Context, h *host.Host, name string) string {
	ctx, cancel := context.WithTimeout(ctx, excusePatience)
	defer cancel()
	switch g, err := VolumeManager(h).imported(ctx, name); {
	case err != nil:
		return "the volume manager does not answer"
	case g == nil:
		return "this node has lost disk group " + name
	default:
		return g.Outage
	}
}
