package sites

import (
	"path"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

// An inspection finds what speaks against a start of a global group at this site. Package health weighs that.
type inspection struct {
	s      *statepb.State
	g      *v1.Group
	ticket *statepb.Ticket
	holder string
	// atHolder is nil unless another site has the ticket.
	atHolder *statepb.GroupNews
	found    []*v1.SiteFinding
}

func inspect(s *statepb.State, group string, here planner.Global) []*v1.SiteFinding {
	i := &inspection{s: s, g: asInUse(s, group), ticket: s.GetSites().GetTickets()[group]}
	i.holder = state.HolderOf(state.ValueOf(i.ticket))
	i.atHolder = s.GetSites().GetPeers()[i.holder].GetNews().GetGroups()[group]
	i.found = slices.Concat(health.NoNode.Because(here.CannotStart), health.Crowded.Because(here.Crowded))
	if state.MayVeto(i.g) {
		i.add(health.MayVeto, nil)
	}
	i.node(here.Target)
	i.copies()
	i.likeHolder()
	i.volumes()
	i.drill()
	return i.found
}

func (i *inspection) add(o *health.Objection, a health.Args) { i.found = append(i.found, o.With(a)) }

// node is the one that would start the group. It does not see the data, so the holder tells their format.
func (i *inspection) node(node string) {
	statuses := i.s.GetGroupStatus()[i.g.GetName()].GetNodes()[node].GetResources()
	for _, resource := range state.SortedKeys(statuses) {
		own, format := statuses[resource].GetFormats(), i.atHolder.GetFormats()[resource]
		switch {
		case statuses[resource].GetUndrilled():
			i.add(health.NotChecked, health.Args{"resource": resource, "node": node})
		case own == nil || i.atHolder == nil || len(state.ReplicasOf(i.g)) == 0:
		case format == "" || len(own.GetSupported()) == 0:
			i.add(health.FormatUnknown, health.Args{"resource": resource})
		case !slices.Contains(own.GetSupported(), format):
			i.add(health.OtherFormat,
				health.Args{"resource": resource, "node": node, "format": format, "supported": own.GetSupported()})
		}
	}
}

// formatsOf a group's data, by resource, while it runs at this site.
func formatsOf(s *statepb.State, group string) map[string]string {
	formats := map[string]string{}
	for resource, status := range s.GetGroupStatus()[group].GetNodes()[state.OrderedOn(s, group)].GetResources() {
		if found := status.GetFormats().GetFound(); found != "" {
			formats[resource] = found
		}
	}
	return formats
}

// copies goes by what each replica says of its role. The warnings of its monitor are about much else.
func (i *inspection) copies() {
	for _, replica := range state.ReplicasOf(i.g) {
		if resource := offlineResource(i.s, replica); resource != "" {
			i.add(health.ReplicaOffline, health.Args{"resource": resource})
		}
		if why := i.ticket.GetReplicas()[replica].GetUnready(); why != "" {
			i.add(health.ReplicaUnready, health.Args{"replica": replica, "why": why})
		}
	}
}

// offlineResource names a replica's resource of the type Replica; empty: it is online, or there is none.
func offlineResource(s *statepb.State, replica string) string {
	for _, group := range state.SortedKeys(s.GetGroups()) {
		for _, r := range s.Groups[group].GetResources() {
			a := r.GetAttributes()
			if r.GetType() != "Replica" || !state.SameReplica(path.Join(a["DiskGroup"], a["Replica"]), replica) {
				continue
			}
			for _, on := range s.GetGroupStatus()[group].GetNodes() {
				if on.GetResources()[r.GetName()].GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE {
					return ""
				}
			}
			return r.GetName()
		}
	}
	return ""
}

// likeHolder looks for data that the group has only where it runs.
func (i *inspection) likeHolder() {
	identities, volumes := replicaIdentities(i.ticket, i.g), volumesOf(i.g)
	for _, identity := range i.atHolder.GetReplicas() {
		if identity != "" && unknownReplica(i.ticket, i.g) == "" && !slices.Contains(identities, identity) {
			i.add(health.RoleMissing, health.Args{"group": i.g.GetName(), "holder": i.holder})
		}
	}
	for _, theirs := range i.atHolder.GetVolumes() {
		same := func(own string) bool { return path.Base(own) == path.Base(theirs) } // disk groups may differ
		if !slices.ContainsFunc(volumes, same) {
			i.add(health.Unused, health.Args{"volume": theirs, "holder": i.holder})
		}
	}
}

func (i *inspection) volumes() {
	foreign := otherSources(i.g)
	if len(state.ReplicasOf(i.g)) == 0 { // something else may copy them
		foreign = append(foreign, volumesOf(i.g)...)
	} else if f := unreplicated(i.ticket, i.g); f != nil {
		i.found = append(i.found, f)
	}
	for _, source := range foreign {
		i.add(health.ForeignData, health.Args{"source": source})
	}
	for _, volume := range Unattached(i.s, i.g.GetName()) {
		if slices.Contains(volumesIn(i.g, needsDevices), volume) {
			i.add(health.Unattached, health.Args{"volume": volume})
		}
	}
}

func (i *inspection) drill() {
	d := state.LastDrill(i.s, i.g.GetName(), state.DrillPassed, state.DrillFailed)
	switch {
	case d == nil:
		i.add(health.NeverDrilled, health.Args{"group": i.g.GetName()})
	case d.GetState() == state.DrillFailed:
		i.add(health.DrillFailed, health.Args{"why": d.GetMessage()})
	case d.GetConfigRevision() != i.s.GetConfigRevision():
		i.add(health.DrillOutdated, health.Args{"group": i.g.GetName()})
	}
	for _, step := range d.GetSteps() {
		if step.GetLeftOut() {
			i.add(health.DrillPartial, health.Args{"resource": step.GetName()})
		}
	}
}
