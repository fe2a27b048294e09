package agent

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Duties are what a leader group asks of the copy on one node. Like wants they are levels: each look at the copy's
// role brings it in line with them.
type Duties struct {
	// Resource is the promotable resource.
	Resource string
	// Outsider: the leader group may not come to this node.
	Outsider bool
	// Ballot is open; 0: none is.
	Ballot uint64
	// Source has newer data than this copy. If it is unset, the copy follows the leader.
	Source Source
	// Generation is the lowest one that a promotion may begin; 0: any.
	Generation uint64
	// Commits is set on the node that is ordered to lead.
	Commits Commits
	// Last is what the cluster remembers of its last leader. It is unset before the first one.
	Last Last
}

// Last is the leader that the cluster has chosen last. Any other one was started or promoted by hand.
type Last struct {
	Node string
	// Generation is the one that it has reported, and Issued the highest that any promotion was ordered to begin.
	Generation, Issued uint64
	// Gone: it leads no more, and no successor is ordered. Ended: it has even told where its data ends.
	Gone, Ended bool
}

// Bars says whether the copy on a node has no right to lead.
func (l Last) Bars(node string) bool { return l.Gone || l.Node != "" && l.Node != node }

func lastLeader(s *statepb.State, group string, e *state.Election) Last {
	status := s.GetGroupStatus()[group]
	l := state.Book(status, "").GetLead()
	if l.GetNode() == "" {
		return Last{}
	}
	ordered := false
	for _, on := range status.GetNodes() { // in any order: one is enough
		ordered = ordered || on.GetWant() == v1.Want_WANT_ONLINE
	}
	// One that is being demoted still sends the rest of its log.
	role := status.GetNodes()[l.GetNode()].GetResources()[e.Leader]
	leads := state.MemberOf(s, l.GetNode()) != nil && role.GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE
	return Last{Node: l.GetNode(), Generation: l.GetGeneration(), Issued: l.GetIssuedGeneration(),
		Gone: !ordered && (l.GetEnded() || !leads), Ended: l.GetEnded()}
}

// Source is the copy with the newest data of a ballot.
type Source struct {
	Node                 string
	Generation, Position uint64
}

// Commits says when a leader acknowledges a commit.
type Commits struct {
	// Step numbers these orders; 0: there are none, and the agent leaves the database's settings alone.
	Step uint64
	// Confirmed: the leader has reported before that this step is in force.
	Confirmed bool
	// Replication is unspecified if the database's own settings decide.
	Replication v1.Replication
	// Acknowledgers are the nodes of which one must have a commit first.
	Acknowledgers []string
}

// asksTheSame: no monitor is needed to carry out the other duties, or to answer them.
func (d Duties) asksTheSame(other Duties) bool {
	return d.Ballot == other.Ballot && d.Source == other.Source && d.Commits.Step == other.Commits.Step &&
		d.Last.Gone == other.Last.Gone
}

// DutiesOn returns the duties of a node's copies, under the names of both of their groups.
func DutiesOn(s *statepb.State, node string) map[string]Duties {
	all := map[string]Duties{}
	for name, g := range s.GetGroups() { // in any order: each copy has one Leader
		e := state.ElectionOf(g)
		if e == nil {
			continue
		}
		book := state.Book(s.GetGroupStatus()[name], "")
		d := Duties{Resource: e.Promotes, Ballot: book.GetBallot(), Last: lastLeader(s, name, e)}
		if c := book.GetCatchUp(); c != nil && c.GetNode() != node {
			d.Source = Source{Node: c.GetNode(), Generation: c.GetGeneration(), Position: c.GetPosition()}
		}
		if l := book.GetLead(); l.GetNode() == node {
			d.Generation = l.GetIssuedGeneration()
			d.Commits = Commits{Step: l.GetStep(), Confirmed: l.GetConfirmed(),
				Acknowledgers: slices.Clone(l.GetAcknowledgers())}
			if l.GetChosen() {
				d.Commits.Replication = l.GetReplication()
			}
		}
		all[name] = d
		if copies, _ := state.CopiesOf(s, g); copies != nil {
			d.Outsider = slices.Contains(state.Outsiders(s, g), node)
			all[copies.GetName()] = d
		}
	}
	return all
}
