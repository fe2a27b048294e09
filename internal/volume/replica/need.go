package replica

import (
	"cmp"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// applyBlocker says what a Secondary waits for before it applies more, or returns "" if it does not wait.
func (r *replica) applyBlocker() string {
	switch {
	case r.applyError != "":
		return r.applyError
	case r.inbox.Frozen() != nil:
		return "it is frozen at a message"
	case r.needs.AwaitsRoom():
		return "the cache that keeps its old state has yet to grow; if that lasts, add a disk to its disk group"
	case r.needs.Posted() != nil:
		return "its volume manager has yet to take or restore snapshots"
	case r.wantedConfig() != nil:
		return "its volume manager has yet to follow the configuration"
	}
	return ""
}

// configObstacle says why the volume manager can't follow the configuration that the volumes have reached. They get
// nothing more until a person helps. The result is empty if the manager can, or has nothing to follow.
func (r *replica) configObstacle() string {
	for _, f := range r.examiner.Survey().GetFlaws() {
		if f.Kind == replicapb.Flaw_KIND_NO_ROOM && r.wantedConfig() != nil {
			return f.Text
		}
	}
	return ""
}

// applyFault says why the log does not drain by itself, or returns "" if it does. No request may wait for that.
func (r *replica) applyFault() string { return cmp.Or(r.applyError, r.configObstacle()) }

// absent says which volume of a configuration the replica can't use. The result is empty if the replica can use all.
func (r *replica) absent(c *replicapb.Config) string {
	if r.isBunker() {
		return ""
	}
	for _, want := range c.GetVolumes() {
		if v := r.volume(want.Number); v == nil || v.length() < want.Length {
			return fmt.Sprintf("volume %s is not served with %d bytes", want.Name, want.Length)
		}
	}
	return ""
}
