package health

import (
	"cmp"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/states"
)

// Flows says whether writes travel between this site and another member of a replica.
func Flows(r *v1.ReplicaInfo, m *v1.ReplicaMember) bool {
	if r.GetBunkerOf() != "" && r.GetBunkerOf() != r.GetPrimary() {
		return false
	}
	return r.GetRole() == states.RolePrimary || m.GetSite() == r.GetPrimary()
}

// WantsSynchronous says whether a link is set to be synchronous.
func WantsSynchronous(m *v1.ReplicaMember) bool {
	mode := m.GetSettings().GetSynchronous()
	return mode != "" && mode != "off"
}

// addToReplica adds a condition of a replica. part is one of its sites or volumes, or empty.
func (j *judge) addToReplica(k *kind, r *v1.ReplicaInfo, part, why string) *condition {
	return j.add(k, args{"name": r.GetGroup() + "/" + r.GetName(), "diskGroup": r.GetGroup(), "part": part, "why": why})
}

func (j *judge) replica(r *v1.ReplicaInfo) {
	if b := r.GetBranch(); b != nil {
		c := j.addToReplica(replicaBranch, r, "", "")
		c.args["size"], c.args["snapshots"] = human.Size(b.GetWritten()), b.GetSnapshots()
	}
	before := len(j.found)
	switch {
	case r.GetState() == states.ReplicaFailed:
		j.addToReplica(replicaFailed, r, "", r.GetSummary())
	case r.GetBunkerOf() != "":
		if len(r.GetConditions()) > 0 {
			j.addToReplica(bunkerWarning, r, "", remarks(r.GetConditions()))
		}
		return
	case r.GetReplay() != nil, r.GetBunkerObstacle() != "":
		j.addToReplica(replicaWarning, r, "", r.GetSummary())
	case !r.GetUsable() && len(r.GetFitness().GetReasons()) > 0 && r.GetState() == states.ReplicaDegraded:
		j.addToReplica(copyUnusable, r, "", remarks(r.GetFitness().GetReasons()))
	case r.GetThrottle() != "":
		j.addToReplica(replicaThrottled, r, "", r.GetThrottle())
	case len(r.GetMembers()) == 0:
		j.addToReplica(replicaAlone, r, "", "")
	}
	if why := r.GetNoSpareLog(); why != "" {
		j.addToReplica(noSpareLog, r, "", why)
	}
	for _, v := range r.GetVolumes() {
		if v.GetTorn() {
			j.addToReplica(replicaTorn, r, v.GetName(), "")
		} else if v.GetLacking() > 0 {
			j.addToReplica(replicaLacking, r, v.GetName(), "")
		}
	}
	for _, m := range r.GetMembers() {
		j.replicaLink(r, m)
	}
	if len(j.found) == before && r.GetState() != states.ReplicaOK { // a trouble that no rule above knows
		j.addToReplica(replicaWarning, r, "", cmp.Or(remarks(r.GetConditions()), r.GetSummary()))
	}
}

// restingLinks are the states that somebody has asked for, or that end by themselves.
var restingLinks = []string{states.LinkPaused, states.LinkStopped, states.LinkResynchronising, states.LinkIdle}

func (j *judge) replicaLink(r *v1.ReplicaInfo, m *v1.ReplicaMember) {
	switch site := m.GetSite(); {
	case m.GetState() == states.LinkConflict:
		j.addToReplica(replicaConflict, r, site, m.GetSummary())
	case m.GetVerification().GetState() == states.VerifyDifferent:
		j.addToReplica(replicaDiffers, r, site, "")
	case !Flows(r, m):
	case m.GetState() != states.LinkReplicating && !slices.Contains(restingLinks, m.GetState()):
		j.addToReplica(replicaCut, r, site, m.GetSummary())
	case m.GetState() != states.LinkReplicating || !m.GetUsable():
		j.addToReplica(replicaResting, r, site, m.GetSummary())
	case m.GetWhyNotCovered() != "":
		j.addToReplica(notCovered, r, site, m.GetWhyNotCovered()).args["bunker"] = m.GetReliesOn()
	case WantsSynchronous(m) && !m.GetSynchronous():
		j.addToReplica(notSynchronous, r, site, m.GetWhyNotSynchronous())
	}
}
