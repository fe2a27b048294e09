package health

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
)

// Stranded are the groups that list other nodes, of which none would take them. Finding them runs the planner for each
// member, so a node does that beforehand, and not for each status.
type Stranded struct {
	// PlanRevision of the state for which this is true.
	PlanRevision uint64
	// Why, by group.
	Why map[string]string
	// ByZones are those that no node of another zone would take.
	ByZones []ZoneStranded
}

// FindStranded asks the promises. It leaves out the losses that the quorum does not survive, which the verdict tells.
func FindStranded(f *Facts, env planner.Env) Stranded {
	s := Stranded{f.GetPlanRevision(), map[string]string{}, findStrandedByZones(f, env)}
	for _, m := range f.GetView().GetMembers() {
		for _, p := range Promises(f, env, m.GetNode()) {
			mayMove := len(f.GetGroups()[p.GetGroup()].GetSystemList()) > 1
			if why := whyBroken(p, isPlaced); why != "" && mayMove && whyBroken(p, enoughVotes) == "" {
				s.Why[p.GetGroup()] = why
			}
		}
	}
	return s
}

func whyBroken(p *v1.Promise, c claim) string {
	for _, e := range p.GetEvidence() {
		if e.GetCode() == c.code && e.GetState() == broken {
			return e.GetWhy()
		}
	}
	return ""
}

func (f *Facts) strandedIsCurrent() bool {
	return f.Local.Stranded.PlanRevision == f.GetPlanRevision() && f.hasQuorum()
}

// strandedGroups are none while they were not sought in the present state.
func (f *Facts) strandedGroups() []string {
	if !f.strandedIsCurrent() {
		return nil
	}
	return state.SortedKeys(f.Local.Stranded.Why)
}

// stranded tells of those that no other condition names.
func (j *judge) stranded() {
	if len(j.absent) > 0 {
		return
	}
	named := map[string]bool{}
	for _, c := range j.found {
		named[c.arg("group")] = true
	}
	for _, group := range j.strandedGroups() {
		if !named[group] {
			j.add(noStandby, args{"group": group, "why": j.Local.Stranded.Why[group]})
		}
	}
}
