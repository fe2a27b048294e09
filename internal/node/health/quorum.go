package health

import (
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// lease finds what keeps this node from starting or changing anything.
func (j *judge) lease() {
	switch {
	case j.missingVotes() != nil: // the verdict names the silent nodes, which says more than the lease's reason
		j.add(noLease, args{"node": j.Local.Node, "lease": j.Local.Lease.Reason})
	case !j.Local.Lease.Held:
		j.add(noLease, args{"node": j.Local.Node, "why": j.Local.Lease.Reason})
	case j.Local.Leader == "":
		j.add(noLeader, nil)
	case j.awaitsSeed():
		if c := j.add(j.whyNotSeeded()); len(j.Groups) == 0 {
			c.level = warns
		}
	}
}

func (f *Facts) awaitsSeed() bool { return f.Local.Peers != nil && !f.Local.Peers.GetSeeded() }

func (f *Facts) whyNotSeeded() (*kind, args) {
	if len(f.Local.MayServe) > 0 {
		return startWaits, args{"node": f.Local.Node, "nodes": f.Local.MayServe, "leader": f.Local.Leader}
	}
	a := args{"node": f.Local.Node, "needed": int(config.SeedNodes(state.Configuration(f.State)))}
	if f.Local.SeedGrace > 0 {
		a["grace"] = f.Local.SeedGrace
	}
	return notSeeded, a
}

// NotSeeded says what groups wait for after a cold start, and what to do; empty: they do not.
func (f *Facts) NotSeeded() string {
	if !f.awaitsSeed() {
		return ""
	}
	return newCondition(f.whyNotSeeded()).message()
}

func (j *judge) quorum() {
	j.troubles()
	for _, m := range j.GetView().GetMembers() {
		if p := state.PaceOf(j.State, m.GetNode()); state.Auto(j.State) && p.GetBeyond() {
			j.add(irregular, args{"node": m.GetNode(), "why": p.GetWhy()})
		}
	}
	if c := j.missingVotes(); c != nil {
		j.found = append(j.found, c)
	}
	j.points()
}

// missingVotes names the members that this node misses for a quorum; nil: it misses none.
func (f *Facts) missingVotes() *condition {
	silent := f.silentMembers()
	a := args{"node": f.Local.Node, "nodes": silent}
	switch {
	case f.Local.Lease.Held || len(silent) == 0:
		return nil
	case f.Outvoted():
		return newCondition(leftBehind, a)
	}
	return newCondition(noQuorum, a)
}

// WhyNoQuorum says whom this node misses, and what to do; empty: nobody.
func (f *Facts) WhyNoQuorum() string {
	if c := f.missingVotes(); c != nil {
		return c.message()
	}
	return ""
}

// SpareVotes is how many more members may fail at once. One that is known to be unable to vote counts as failed.
// So does one of two that do not hear each other.
func (f *Facts) SpareVotes() int {
	failed := len(f.voters(broken))
	if f.someAreUnheard() {
		failed = max(failed, 1)
	}
	return max(0, f.tolerance().AtOnce-failed)
}

func (f *Facts) someAreUnheard() bool {
	return slices.ContainsFunc(f.LiveMembers(), func(node string) bool { return f.trouble(PeerUnheard, node) != "" })
}

// UnableVoters says why each member that is heard can't vote.
func (f *Facts) UnableVoters() (all []string) {
	for _, node := range f.voters(broken) {
		if f.hears(node) {
			all = append(all, node+" can't vote, because "+f.voter(node).why)
		}
	}
	return all
}

// CannotCommit says why the cluster could record no decision, although it has its lease; empty: it could.
func (f *Facts) CannotCommit() string {
	var unable []string
	for _, m := range f.GetView().GetMembers() {
		if f.trouble(StoreUnwritable, m.GetNode()) != "" {
			unable = append(unable, m.GetNode())
		}
	}
	if len(unable) == 0 || len(unable) <= f.tolerance().AtOnce {
		return ""
	}
	return "the state directory of " + words(unable) + " takes no writes"
}

// voters returns the members whose ability to vote stands so.
func (f *Facts) voters(how v1.Assurance) (names []string) {
	for _, m := range f.GetView().GetMembers() {
		if f.voter(m.GetNode()).state == how {
			names = append(names, m.GetNode())
		}
	}
	return names
}

// voter judges whether a member would vote. Each proves its writes by itself, and tells its peers when a proof fails
// or is overdue. So one that is heard, and has told of nothing, has written lately.
func (f *Facts) voter(node string) finding {
	standing := f.GetStandings()[node]
	ends := time.UnixMilli(standing.GetCertificateEndsMs())
	switch {
	case !f.hears(node):
		return finding{broken, "it is silent"}
	case f.Peer(node).GetEngineDown():
		return finding{broken, "its engine is down"}
	case f.trouble(StoreUnwritable, node) != "":
		return finding{broken, f.trouble(StoreUnwritable, node)}
	case f.trouble(PeerUnheard, node) != "": // its vote may not reach those that are left
		return finding{unproven, f.trouble(PeerUnheard, node)}
	case standing.GetProtocolMax() < state.HealthProtocol:
		return finding{unproven, "its release does not prove its writes"}
	case ends.Before(f.Now.Add(f.CertificatesAhead)):
		return finding{unproven, "no valid certificate of it is known"}
	}
	return seen
}

func (f *Facts) hears(node string) bool {
	p := f.Peer(node)
	return node == f.Local.Node || f.Local.Peers == nil || p != nil && !p.GetSuspected() && !isSilent(p)
}

func isSilent(p *guardpb.PeerState) bool {
	return p.GetState() == guardpb.LinkState_LINK_STATE_DOWN || p.GetState() == guardpb.LinkState_LINK_STATE_CONNECTING
}

// LiveMembers of the view are those that this node hears, itself included.
func (f *Facts) LiveMembers() (names []string) {
	for _, m := range f.GetView().GetMembers() {
		if f.hears(m.GetNode()) {
			names = append(names, m.GetNode())
		}
	}
	return names
}

func (f *Facts) silentMembers() (names []string) {
	for _, p := range f.Local.Peers.GetPeers() {
		if isSilent(p) && p.GetNode() != f.Local.Node && f.isMember(p.GetNode()) {
			names = append(names, p.GetNode())
		}
	}
	return names
}

// Outvoted: this node has no lease, and the coordination points have sided against it.
func (f *Facts) Outvoted() bool {
	return !f.Local.Lease.Held && slices.ContainsFunc(f.Local.Points, func(p PointStatus) bool { return p.Against })
}

// tolerance of the present view, as if all its members were there.
func (f *Facts) tolerance() Tolerance {
	return Tolerates(len(f.GetView().GetMembers()), len(f.GetWitness().GetPoints()), len(f.reachable()))
}

// Tolerance of a view whose members are all there.
type Tolerance struct {
	// AtOnce is how many members may fail at the same moment.
	AtOnce int
	// InTurn is how many may fail one after another, each after the others have gone on.
	InTurn int
	// Votes: the coordination points have a vote now; Usable: enough of them answer.
	Votes, Usable bool
}

// Tolerates says what a view of so many members survives, with so many
// coordination points of which some can be reached.
func Tolerates(members, points, reachable int) Tolerance {
	t := Tolerance{Votes: points > 0 && members > 0 && members%2 == 0, Usable: points > 0 &&
		reachable >= state.Majority(points)}
	if members == 0 {
		return t
	}
	voters, here := members, members
	if t.Votes {
		voters++
		if t.Usable {
			here++
		}
	}
	t.AtOnce = min(here-state.Majority(voters), members-1)
	// Healthy members alone are always a majority; only the last two need the points.
	t.InTurn = max(members-2, 0)
	if t.Usable {
		t.InTurn = members - 1
	}
	return t
}
