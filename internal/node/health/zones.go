package health

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
)

// This file makes conditions of what would not survive the loss of a zone.

func (j *judge) zones() {
	l := LayoutOf(j.State)
	j.found = append(j.found, l.conditions()...)
	for _, zone := range l.Zones() {
		// Without a spare vote, the verdict says more: any node is needed.
		if f := j.votesWithout(l, zone); f.state == broken && l.survives(zone) && j.SpareVotes() > 0 {
			j.add(zoneNeeded, args{"name": zone, "why": f.why})
		}
	}
	j.strandedByZones()
	j.found = slices.DeleteFunc(j.found, j.isOwnAffair)
	for _, c := range j.found {
		if c.kind == copiesInOneZone && j.hasMirror(c.arg("name")) {
			c.args["service"] = c.arg("name")
		}
	}
}

// isOwnAffair: the condition is about the zones of a private disk group that no group uses. Its machine is meant to
// take it along.
func (j *judge) isOwnAffair(c *condition) bool {
	if c.kind != copiesInOneZone && c.kind != copiesZoneUnknown || c.arg("private") == "" {
		return false
	}
	return !slices.ContainsFunc(j.sortedGroups(), func(g *v1.Group) bool { return usedBy(g, c.volumes()) != "" })
}

// A ZoneStranded group finds no node if a zone is lost.
type ZoneStranded struct{ Group, Zone, Why string }

// findStrandedByZones leaves out the zones whose loss the quorum does not survive, which have their own condition.
func findStrandedByZones(f *Facts, env planner.Env) (all []ZoneStranded) {
	for _, p := range ZonePromises(f, env) {
		mayMove := len(f.GetGroups()[p.GetGroup()].GetSystemList()) > 1
		if why := whyBroken(p, hasNodeOutside); why != "" && mayMove && whyBroken(p, votesOutside) == "" {
			all = append(all, ZoneStranded{p.GetGroup(), p.GetZone(), why})
		}
	}
	return all
}

func (j *judge) strandedByZones() {
	if !j.strandedIsCurrent() || len(j.absent) > 0 {
		return
	}
	for _, s := range j.Local.Stranded.ByZones {
		if j.Local.Stranded.Why[s.Group] != "" { // the loss of its node is enough
			continue
		}
		c := j.add(zoneNoStandby, args{"group": s.Group, "name": s.Zone, "why": s.Why})
		// A database with copies takes no further node.
		if g := j.GetGroups()[s.Group]; state.LeaderOf(g) == nil && g.GetService().GetName() != "" {
			c.args["service"] = g.GetService().GetName()
		}
	}
}

// zonesOfCopies tells of the volumes of a disk group that depend on one zone, or may.
func (j *judge) zonesOfCopies(g *v1.DiskGroupInfo, volumes []*v1.VolumeInfo) {
	var unknown []string
	sole := map[string][]string{}
	for _, v := range volumes {
		if v.GetGroup() != g.GetName() || !hasOwnCopies(v) {
			continue
		}
		for _, zone := range v.GetZones().GetSole() {
			sole[zone] = append(sole[zone], volumeName(v))
		}
		if v.GetZones() == nil || v.GetZones().GetUnknown() {
			unknown = append(unknown, volumeName(v))
		}
	}
	add := func(k *kind, zone string, volumes []string) {
		c := j.add(k, args{"name": g.GetName(), "diskGroup": g.GetName(), "part": zone, "volumes": volumes})
		if !g.GetShared() {
			c.args["private"] = "yes"
		}
	}
	for _, zone := range state.SortedKeys(sole) {
		add(copiesInOneZone, zone, sole[zone])
	}
	if len(unknown) > 0 {
		add(copiesZoneUnknown, "", unknown)
	}
}

// hasOwnCopies leaves out the volumes that serve nobody, and snapshots. A degraded one has a worse condition, which
// already keeps promises from holding.
func hasOwnCopies(v *v1.VolumeInfo) bool {
	works := v.GetState() == v1.VolumeState_VOLUME_STATE_HEALTHY || v.GetState() == v1.VolumeState_VOLUME_STATE_SYNCING
	return works && v.GetRole() != states.VolumeSnapshot
}

func (c *condition) volumes() []string {
	names, _ := c.args["volumes"].([]string)
	return names
}
