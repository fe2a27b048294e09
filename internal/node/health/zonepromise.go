package health

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
)

// This file is the one judgement of a zone's loss. Conditions, promises and simulations all read it.
//
//	Z1  no promise holds if the loss of the zone's nodes and points would stop its quorum or its group
//	Z2  no promise holds while a node or a point lacks a zone
//	Z3  a cluster without zones gets neither a promise nor a condition about them

// ZonePromises judges the loss of each zone.
func ZonePromises(f *Facts, env planner.Env) (all []*v1.Promise) {
	for _, zone := range LayoutOf(f.State).Zones() {
		all = append(all, PromisesOfZone(f, env, zone)...)
	}
	return all
}

// PromisesOfZone judges what survives the loss of a zone: the quorum, and each group that runs. One that runs elsewhere
// may still lose its data.
func PromisesOfZone(f *Facts, env planner.Env, zone string) []*v1.Promise {
	z := &zoneLoss{Facts: f, layout: LayoutOf(f.State), zone: zone, moves: map[string]*v1.SimulatedGroup{},
		judged: map[string]*v1.Promise{}}
	z.quorum = []*v1.Evidence{
		z.evidence(zonesKnown, "", z.layout.known()),
		z.evidence(votesOutside, "", f.votesWithout(z.layout, zone)),
	}
	lost := &v1.NodeNames{Nodes: z.members(), Points: z.layout.Points.In(zone)}
	step := &v1.SimulateStep{Step: &v1.SimulateStep_FailNodes{FailNodes: lost}}
	for _, m := range planner.Simulate(f.State, env, &v1.SimulateRequest{Steps: []*v1.SimulateStep{step}}).GetGroups() {
		z.moves[m.GetGroup()] = m
	}
	all := []*v1.Promise{z.promise(quorumSurvivesZone, "", z.quorum)}
	for _, g := range f.sortedGroups() {
		if len(f.homes(g)) > 0 {
			all = append(all, z.survival(g))
		}
	}
	return all
}

// votesWithout a zone: they hold only if the voters that are sure to be left suffice.
func (f *Facts) votesWithout(l Layout, zone string) finding {
	members, points := len(f.GetView().GetMembers()), f.reachable()
	able, doubtful := f.voters(proven), f.voters(unproven)
	atBest := l.tally(members, slices.Concat(able, doubtful), points, zone)
	switch {
	case !f.hasQuorum():
		return finding{unproven, f.Local.Node + " has no quorum, so its facts may be old"}
	case !atBest.HasQuorum():
		return finding{broken, tooFew(atBest)}
	case !l.tally(members, able, points, zone).HasQuorum():
		outside := slices.DeleteFunc(doubtful, func(node string) bool { return l.Nodes[node] == zone })
		return finding{unproven, outside[0] + ": " + f.voter(outside[0]).why}
	case !l.tally(members, able, points, zone, "").HasQuorum():
		return l.known()
	}
	return seen
}

func tooFew(t state.Tally) string {
	text := fmt.Sprintf("%d of %s could still vote", t.MembersLeft, human.Count(t.Members, "member"))
	if t.Points > 0 {
		text += fmt.Sprintf(", with %d of %s", t.PointsLeft, human.Count(t.Points, "coordination point"))
	}
	return text
}

// homes are the members that are to run a group.
func (f *Facts) homes(g *v1.Group) (nodes []string) {
	for _, m := range f.GetView().GetMembers() {
		if f.on(g.GetName(), m.GetNode()).GetWant() == v1.Want_WANT_ONLINE {
			nodes = append(nodes, m.GetNode())
		}
	}
	return nodes
}

// A zoneLoss has not happened.
type zoneLoss struct {
	*Facts
	layout Layout
	zone   string
	// quorum is the evidence that all promises share.
	quorum []*v1.Evidence
	moves  map[string]*v1.SimulatedGroup
	judged map[string]*v1.Promise
}

// members of the view that are in the zone.
func (z *zoneLoss) members() []string {
	return slices.DeleteFunc(z.layout.Nodes.In(z.zone), func(node string) bool { return !z.isMember(node) })
}

func (z *zoneLoss) evidence(c claim, group string, f finding) *v1.Evidence {
	text := fill(c.text, args{"group": group, "zone": z.zone})
	return &v1.Evidence{Code: c.code, State: f.state, Message: text, Why: f.why}
}

func (z *zoneLoss) promise(c claim, group string, evidence []*v1.Evidence) *v1.Promise {
	p := c.promise(group, "", evidence...)
	p.Zone, p.Message = z.zone, fill(c.text, args{"group": group, "zone": z.zone})
	return p
}

// ofNode lends the rules for the loss of one node.
func (z *zoneLoss) ofNode(node string) *loss {
	return &loss{Facts: z.Facts, node: node, moves: z.moves}
}

func (z *zoneLoss) survival(g *v1.Group) *v1.Promise {
	group := g.GetName()
	if p := z.judged[group]; p != nil {
		return p
	}
	evidence := append(slices.Clone(z.quorum),
		z.evidence(copiesOutside, group, z.copies(g)), z.evidence(hasNodeOutside, group, z.placement(group)))
	var left *loss
	for _, node := range z.members() {
		if l := z.ofNode(node); l.mustLeave(g) {
			evidence, left = append(evidence, canBeProven.evidence(group, node, l.proof(g))), l
		}
	}
	// A group also moves from outside the zone, if it must follow one that it requires.
	evidence = append(evidence, cmp.Or(left, z.ofNode(z.moves[group].GetBefore())).ofArrivals(g)...)
	evidence = append(evidence, z.ofOtherInstances(g, z.members()...)...)
	evidence = append(evidence, z.ofFollowers(group, z.members()...)...)
	for _, child := range z.required(g) {
		evidence = append(evidence, childSurvives.evidence(child.GetName(), "", weakest(z.survival(child))))
	}
	z.judged[group] = z.promise(groupSurvivesZone, group, evidence)
	return z.judged[group]
}

func (z *zoneLoss) placement(group string) finding {
	if m := z.moves[group]; len(m.GetNodesBefore()) > 0 && len(m.GetNodesAfter()) == 0 {
		return finding{broken, cmp.Or(m.GetReason(), "no node of another zone takes it")}
	}
	return seen
}

func (z *zoneLoss) copies(g *v1.Group) finding {
	if f := z.lostCopies(g); f != seen {
		return f
	}
	for _, node := range z.homes(g) {
		if f := z.ofNode(node).copies(g); f != seen {
			return f
		}
	}
	if lack := z.moves[g.GetName()].GetLoss(); lack != "" { // of a database that replicates by itself
		return finding{unproven, lack}
	}
	return z.unknownCopies(g)
}

// lostCopies looks for a volume of a group that has no complete copy outside the zone.
func (z *zoneLoss) lostCopies(g *v1.Group) finding {
	var volumes []string
	for _, c := range z.toldByMembers(copiesInOneZone) {
		if c.arg("part") == z.zone {
			volumes = append(volumes, c.volumes()...)
		}
	}
	for _, node := range z.members() {
		sole, _ := state.SoleCopies(z.State, node)
		volumes = append(volumes, sole...)
	}
	if volume := usedBy(g, volumes); volume != "" {
		return finding{broken, "no complete copy of " + volume + " lies outside zone " + z.zone}
	}
	return seen
}

// unknownCopies looks for a reason why nobody would have told of such a volume.
func (z *zoneLoss) unknownCopies(g *v1.Group) finding {
	for _, c := range z.toldByMembers(copiesZoneUnknown) {
		if usedBy(g, c.volumes()) != "" {
			return finding{unproven, c.brief()}
		}
	}
	for _, c := range z.toldByMembers(storageUnknown) {
		diskGroups, _ := c.args["diskGroups"].([]string)
		if slices.ContainsFunc(diskGroups, func(name string) bool { return usedBy(g, []string{name + "/"}) != "" }) {
			return finding{unproven, c.brief()}
		}
	}
	for _, m := range z.GetView().GetMembers() {
		if len(z.GetDiskGroups()) > 0 && z.GetStandings()[m.GetNode()].GetProtocolMax() < state.HealthProtocol {
			return finding{unproven, "the release of " + m.GetNode() + " does not tell in which zones copies lie"}
		}
	}
	return seen
}

// toldByMembers returns the conditions of one kind that the members have found in their storage.
func (f *Facts) toldByMembers(k *kind) (all []*condition) {
	for _, m := range f.GetView().GetMembers() {
		for _, raw := range f.Local.Storage[m.GetNode()] {
			if raw.GetCode() == k.code {
				c := newCondition(k, untyped(raw.GetArguments()))
				c.args["node"] = m.GetNode()
				all = append(all, c)
			}
		}
	}
	return all
}

// usedBy returns the first of some volumes that a group may use; empty: none.
func usedBy(g *v1.Group, volumes []string) string {
	for _, volume := range volumes {
		if slices.ContainsFunc(g.GetResources(), func(r *v1.Resource) bool { return mayUse(r, volume) }) {
			return volume
		}
	}
	return ""
}
