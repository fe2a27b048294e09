package replica

import (
	"cmp"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// A need is work that the replica waits for, and that only the volume manager can do.
type need struct {
	*replicapb.Need
	met bool
}

// post a need. Whoever does clears it again.
func (r *replica) post(n *replicapb.Need) *need {
	n.Id = r.random()
	r.need = &need{Need: n}
	return r.need
}

func (r *replica) proceed(id uint64) {
	if r.need != nil && r.need.Id == id {
		r.need.met = true
	}
}

// currentNeed returns what the volume manager is to do now, or nil if there is nothing to do.
func (r *replica) currentNeed() *replicapb.Need {
	switch c := r.wantedConfig(); {
	case r.need != nil && !r.need.met:
		return r.need.Need
	case c != nil:
		return &replicapb.Need{Id: c.Term<<32 | c.Version, Kind: &replicapb.Need_Config{Config: c}}
	case r.roomNeeded > 0:
		return &replicapb.Need{Id: 1, Kind: &replicapb.Need_Room{Room: r.roomNeeded}}
	}
	return nil
}

// kept is the label of the snapshots that a takeover would go back to, or soon will.
func (r *replica) kept() string {
	if n := r.need; n != nil && n.met && n.Purpose != replicapb.Purpose_PURPOSE_MESSAGE && n.GetSnapshot() != "" {
		return n.GetSnapshot()
	}
	return r.header.Repair.GetLabel()
}

// awaitRoom waits until so many bytes can be overwritten without breaking the kept snapshots: L9.
func (r *replica) awaitRoom(bytes int64, goesOn func() bool) bool {
	lacksRoom := func() bool {
		for _, v := range r.bound {
			if r.header.Repair.GetLabel() != "" && bytes > 0 && v.closed == nil && !r.Room(v.id, bytes) {
				return true
			}
		}
		return false
	}
	for !r.closing() && goesOn() && lacksRoom() {
		r.roomNeeded = bytes
		r.waitFor(tick/5, func() bool { return !goesOn() })
	}
	r.roomNeeded = 0
	return goesOn() && !r.closing()
}

// applyBlocker says what a Secondary waits for before it applies more, or returns "" if it does not wait.
func (r *replica) applyBlocker() string {
	switch {
	case r.applyError != "":
		return r.applyError
	case r.frozen != nil:
		return "it is frozen at a message"
	case r.roomNeeded > 0:
		return "the cache that keeps its old state has yet to grow; if that lasts, add a disk to its disk group"
	case r.need != nil:
		return "its volume manager has yet to take or restore snapshots"
	case r.wantedConfig() != nil:
		return "its volume manager has yet to follow the configuration"
	}
	return ""
}

// configObstacle says why the volume manager can't follow the configuration that the volumes have reached. They get
// nothing more until a person helps. The result is empty if the manager can, or has nothing to follow.
func (r *replica) configObstacle() string {
	for _, f := range r.survey.GetFlaws() {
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
