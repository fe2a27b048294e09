package health

import (
	"cmp"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
)

const (
	proven   = v1.Assurance_ASSURANCE_HOLDS
	unproven = v1.Assurance_ASSURANCE_UNPROVEN
	broken   = v1.Assurance_ASSURANCE_BROKEN
)

// A finding is how an item of evidence stands, and why unless it holds.
type finding struct {
	state v1.Assurance
	why   string
}

var seen = finding{state: proven}

func (c claim) evidence(group, node string, f finding) *v1.Evidence {
	text := fill(c.text, args{"group": group, "node": node})
	return &v1.Evidence{Code: c.code, Node: node, State: f.state, Message: text, Why: f.why}
}

func (c claim) promise(group, node string, evidence ...*v1.Evidence) *v1.Promise {
	text := fill(c.text, args{"group": group, "node": node})
	p := &v1.Promise{Code: c.code, Group: group, Node: node, Message: text, Evidence: evidence}
	for _, e := range evidence {
		p.State = max(p.State, e.GetState())
	}
	return p
}

// Promises judges what survives the loss of a member: the quorum, and each group that would have to leave it. It asks
// the planner that would decide then.
func Promises(f *Facts, env planner.Env, node string) []*v1.Promise {
	l := &loss{Facts: f, node: node, moves: map[string]*v1.SimulatedGroup{}, judged: map[string]*v1.Promise{}}
	l.votes = enoughVotes.evidence("", node, l.majority())
	all := []*v1.Promise{quorumSurvives.promise("", node, l.votes)}
	leaving := slices.DeleteFunc(f.sortedGroups(), func(g *v1.Group) bool { return !l.mustLeave(g) })
	if len(leaving) == 0 {
		return all
	}
	l.soleCopies, _ = state.SoleCopies(f.State, node)
	step := &v1.SimulateStep{Step: &v1.SimulateStep_FailNodes{FailNodes: &v1.NodeNames{Nodes: []string{node}}}}
	for _, m := range planner.Simulate(f.State, env, &v1.SimulateRequest{Steps: []*v1.SimulateStep{step}}).GetGroups() {
		l.moves[m.GetGroup()] = m
	}
	for _, g := range leaving {
		all = append(all, l.survival(g))
	}
	return all
}

// A loss is that of one node, which has not happened.
type loss struct {
	*Facts
	node       string
	votes      *v1.Evidence
	soleCopies []string
	moves      map[string]*v1.SimulatedGroup
	judged     map[string]*v1.Promise
}

func (l *loss) mustLeave(g *v1.Group) bool {
	return (!g.GetParallel() || g.GetHybrid()) && l.on(g.GetName(), l.node).GetWant() == v1.Want_WANT_ONLINE
}

func (l *loss) majority() finding {
	unable, unknown := without(l.voters(broken), l.node), without(l.voters(unproven), l.node)
	blame := func(node string) string { return node + ": " + l.voter(node).why }
	switch t := l.tolerance(); {
	case !l.hasQuorum():
		return finding{unproven, l.Local.Node + " has no quorum, so its facts may be old"}
	case t.AtOnce == 0 && t.Votes:
		return finding{broken, "too few coordination points can be used"}
	case t.AtOnce == 0:
		return finding{broken, "too few voters would be left"}
	case len(unable) >= t.AtOnce:
		return finding{broken, blame(unable[0])}
	case len(unable)+len(unknown) >= t.AtOnce:
		return finding{unproven, blame(unknown[0])}
	}
	return seen
}

func (l *loss) survival(g *v1.Group) *v1.Promise {
	group := g.GetName()
	if p := l.judged[group]; p != nil {
		return p
	}
	evidence := []*v1.Evidence{l.votes, hasCopies.evidence(group, l.node, l.copies(g))}
	if l.mustLeave(g) {
		evidence = append(evidence, canBeProven.evidence(group, l.node, l.proof(g)),
			isPlaced.evidence(group, "", l.placement(group)))
	}
	evidence = append(evidence, l.ofArrivals(g)...)
	evidence = append(evidence, l.ofOtherInstances(g, l.node)...)
	evidence = append(evidence, l.ofFollowers(group, l.node)...)
	for _, child := range l.required(g) {
		evidence = append(evidence, childSurvives.evidence(child.GetName(), "", weakest(l.survival(child))))
	}
	l.judged[group] = groupSurvives.promise(group, l.node, evidence...)
	return l.judged[group]
}

// ofArrivals is the evidence about the nodes to which a group would move.
func (l *loss) ofArrivals(g *v1.Group) (evidence []*v1.Evidence) {
	group := g.GetName()
	for _, target := range arrivals(l.moves[group]) {
		evidence = append(evidence, canVote.evidence(group, target, l.voter(target)),
			isDrilled.evidence(group, target, l.drill(g, target)), isSound.evidence(group, target, l.sound(g, target)))
	}
	return evidence
}

// ofOtherInstances is the evidence about the nodes on which a parallel group stays. They take on the work of the lost
// ones, as a cluster file system's next server does, so it is not enough that they run now.
func (f *Facts) ofOtherInstances(g *v1.Group, lost ...string) (evidence []*v1.Evidence) {
	homes := f.homes(g)
	isLost := func(node string) bool { return slices.Contains(lost, node) }
	if !g.GetParallel() || !slices.ContainsFunc(homes, isLost) {
		return nil
	}
	for _, node := range slices.DeleteFunc(homes, isLost) {
		for _, r := range g.GetResources() {
			if why := f.on(g.GetName(), node).GetResources()[r.GetName()].GetUnready(); why != "" {
				found := finding{unproven, r.GetName() + ": " + why}
				evidence = append(evidence, isDrilled.evidence(g.GetName(), node, found))
			}
		}
	}
	return evidence
}

// required are the groups that must run for one.
func (f *Facts) required(g *v1.Group) (children []*v1.Group) {
	for _, d := range g.GetDependsOn() {
		if child := f.GetGroups()[d.GetGroup()]; child != nil && d.GetCategory() != v1.GroupDependency_OFFLINE {
			children = append(children, child)
		}
	}
	return children
}

func weakest(p *v1.Promise) finding {
	e := slices.MaxFunc(p.GetEvidence(), func(a, b *v1.Evidence) int { return cmp.Compare(a.State, b.State) })
	return finding{e.GetState(), e.GetWhy()}
}

// sound looks for trouble that has come since a node's drill: with the node, or with what the group requires there.
func (l *loss) sound(g *v1.Group, node string) finding {
	for _, c := range l.Judged {
		ofNode := c.GetNode() == node && c.GetGroup() == "" && c.GetArguments()["name"] == nil
		if ofNode && c.GetHealth() > v1.Health_HEALTH_HEALTHY {
			return finding{unproven, c.GetBrief()}
		}
	}
	for _, d := range g.GetDependsOn() {
		statuses := l.on(d.GetGroup(), node).GetResources()
		for _, name := range state.SortedKeys(statuses) {
			if why := ProblemOf(statuses[name]); why != "" && d.GetCategory() != v1.GroupDependency_OFFLINE {
				return finding{unproven, name + ": " + why}
			}
		}
	}
	return seen
}

func (l *loss) placement(group string) finding {
	if m := l.moves[group]; len(arrivals(m)) == 0 {
		return finding{broken, cmp.Or(m.GetReason(), "no other node takes it")}
	}
	return seen
}

func (l *loss) proof(g *v1.Group) finding {
	switch {
	case !l.needsFencing(g):
		return seen
	case len(l.GetNodes()[l.node].GetFenceLevels()) == 0:
		return finding{broken, "nothing can switch " + l.node + " off"}
	case len(l.Local.FenceFaults) > 0:
		return finding{unproven, l.Local.FenceFaults[0]}
	}
	return finding{unproven, "nothing tries the fence devices of " + l.node + " before they are needed"}
}

func (l *loss) copies(g *v1.Group) finding {
	for _, volume := range l.soleCopies {
		if slices.ContainsFunc(g.GetResources(), func(r *v1.Resource) bool { return mayUse(r, volume) }) {
			return finding{broken, l.node + " has the only complete copy of " + volume}
		}
	}
	for _, r := range g.GetResources() {
		if st := l.on(g.GetName(), l.node).GetResources()[r.GetName()]; st.GetCopies() != nil && ProblemOf(st) != "" {
			return finding{unproven, r.GetName() + ": " + ProblemOf(st)}
		}
	}
	return l.disksOf(g)
}

// disksOf looks for trouble with the disk groups and volumes of a group. Its monitors need not watch them.
func (l *loss) disksOf(g *v1.Group) finding {
	for _, c := range l.Judged {
		if TopicOf(c) != TopicStorage || c.GetHealth() <= v1.Health_HEALTH_HEALTHY {
			continue
		}
		name := words(untyped(c.GetArguments())["name"])
		if name == "" {
			continue // that is a trouble of the node
		}
		if !strings.Contains(name, "/") { // all volumes of a disk group
			name += "/"
		}
		if slices.ContainsFunc(g.GetResources(), func(r *v1.Resource) bool { return mayUse(r, name) }) {
			return finding{unproven, c.GetBrief()}
		}
	}
	return seen
}

// mayUse says whether a resource names a volume or its disk group. In doubt it does.
func mayUse(r *v1.Resource, volume string) bool {
	diskGroup, _, _ := strings.Cut(volume, "/")
	for _, value := range r.GetAttributes() {
		if value == diskGroup || strings.Contains(value, volume) {
			return true
		}
	}
	return false
}

func (l *loss) drill(g *v1.Group, node string) finding {
	s := l.Standby(g, node)
	if why := l.unready(s); why != "" {
		return finding{broken, why}
	}
	if !l.on(g.GetName(), node).GetProbed() || l.undrilled(g, node) {
		return finding{unproven, "its drill has not ended"}
	}
	for _, r := range g.GetResources() {
		t := l.GetTypes()[r.GetType()]
		switch {
		case !state.Enabled(r), r.GetMonitorOnly(), t.GetOperations() == v1.Operations_OPERATIONS_NONE:
		case l.on(g.GetName(), node).GetResources()[r.GetName()].GetBid() != nil: // the planner has judged its bid
		case !t.GetBundled() || !slices.Contains(t.GetSupportedActions(), agent.DrillAction):
			return finding{unproven, r.GetName() + ": no drill of type " + r.GetType() + " runs by itself"}
		case len(l.pending(r, l.node, l.on(g.GetName(), l.node).GetResources()[r.GetName()])) > 0:
			return finding{unproven, r.GetName() + ": it has not run with its changed attributes yet"}
		case s.FormatUnknown(r):
			return finding{unproven, r.GetName() + ": its programs were not compared with its data"}
		}
	}
	return seen
}
