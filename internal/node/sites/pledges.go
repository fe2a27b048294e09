package sites

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticketwire"
)

// A Primary pledges the members without which it answers no flush. The keeper copies that into the ticket's list, and
// confirms the pledge when the list is chosen (T7). It has one call for each replica under way, and takes only answers
// to its own calls. So no older pledge can follow a newer one into the ticket.

const (
	// listName is that of the ticket's one list. It has the sites that all the group's replicas have pledged.
	listName = "data"
	// idleCallEvery is for a replica that has no pledge, and should get none. Its volumes may change, and a deposed
	// leader may ask for a pledge yet.
	idleCallEvery = 5 * time.Second
)

// A ReplicaCall is for this node's volume manager. The driver answers each one with a ReplicaAnswer.
type ReplicaCall struct {
	Number  uint64
	Group   string
	Request *v1.PledgeReplicaRequest
}

// A ReplicaAnswer has a response, or a fault.
type ReplicaAnswer struct {
	ReplicaCall
	Response *v1.PledgeReplicaResponse
	Fault    string
	// Down: the volume manager has answered that the replica does not work at this site.
	Down bool
	// Ambiguous: the call has named only a disk group, and that has several replicas.
	Ambiguous bool
}

// call is the last one about a replica.
type call struct {
	ReplicaCall
	open bool
	at   time.Duration
	// term of the ticket that this site had then; 0: it had none.
	term uint64
}

// heldTerm is that of the ticket while this site has it; 0: it does not.
func (k *keeper) heldTerm() uint64 {
	value := state.ValueOf(k.draft)
	if value.GetBallot().GetVoter() != k.c.s.GetSites().GetVoter() || value.GetState() == released {
		return 0
	}
	return value.GetTerm()
}

// callReplicas goes by the committed ticket. So a replica has its entry there before it can have a pledge.
func (k *keeper) callReplicas(tick bool) {
	committed := k.c.s.GetSites().GetTickets()[k.group]
	for _, replica := range state.SortedKeys(committed.GetReplicas()) {
		last, q := k.calls[replica], k.requestFor(committed, replica)
		isNews := q.Wanted != last.Request.GetWanted() || q.TakeOver != last.Request.GetTakeOver() ||
			q.Confirmed != 0 && q.Confirmed != last.Request.GetConfirmed() || last.term != k.heldTerm()
		known := committed.Replicas[replica]
		awaitsRole := k.heldTerm() != 0 && known.GetPrimaryInTerm() != k.heldTerm()
		isUnready := known.GetUnready() != "" || len(known.GetBehind()) > 0
		holdsUpMoves := (isUnready || awaitsRole) && slices.Contains(k.replicas(), replica)
		matters := k.protects(replica) || known.GetPledge() != 0 || holdsUpMoves
		isDue := last.Number == 0 || isNews || tick && (matters || k.c.now >= last.at+idleCallEvery)
		if last.open || !isDue || k.draft.Replicas[replica] == nil {
			continue
		}
		k.c.lastID++
		next := ReplicaCall{Number: k.c.lastID, Group: k.group, Request: q}
		k.calls[replica] = call{ReplicaCall: next, open: true, at: k.c.now, term: k.heldTerm()}
		k.c.out.ReplicaCalls = append(k.c.out.ReplicaCalls, next)
	}
}

// replicas are those of the group, while it is global.
func (k *keeper) replicas() []string {
	if g := k.c.s.GetGroups()[k.group]; state.IsGlobal(g) {
		return state.ReplicasOf(g)
	}
	return nil
}

// protects says whether the ticket's list is about a replica.
func (k *keeper) protects(replica string) bool {
	g := k.c.s.GetGroups()[k.group]
	return state.IsAutomatic(g) && slices.Contains(state.ReplicasOf(g), replica)
}

func (k *keeper) requestFor(committed *statepb.Ticket, replica string) *v1.PledgeReplicaRequest {
	q := &v1.PledgeReplicaRequest{Ticket: k.group}
	q.Group, q.Replica, _ = strings.Cut(replica, "/")
	record, value, known := committed.GetRecord(), state.ValueOf(committed), committed.GetReplicas()[replica]
	switch {
	case value.GetBallot().GetVoter() != k.c.s.GetSites().GetVoter():
		// If the replica is still a Primary, its flushes must wait: the other site may be taking it over.
	case value.GetState() == released:
		q.Confirmed = known.GetPledge() // the group has stopped here
	case record.GetGrant().GetBasis() != statepb.TicketGrant_BASIS_NONE:
		inGroup := slices.Contains(state.ReplicasOf(k.c.s.GetGroups()[k.group]), replica)
		q.TakeOver = inGroup && state.AwaitsRole(committed, replica)
		q.Wanted = k.protects(replica) && committed.GetHindrance() == ""
		isChosen := record.GetConfirmed()[listName].GetSerial() == record.GetAsked()[listName].GetSerial()
		if isChosen && known.GetPrimaryInTerm() == value.GetTerm() {
			q.Confirmed = known.GetPledge()
		}
	}
	return q
}

func (k *keeper) hearReplica(a *ReplicaAnswer) {
	for replica, last := range k.calls {
		if last.Number != a.Number {
			continue
		}
		last.open = false
		k.calls[replica] = last
		k.answers[replica] = a
		if known := k.draft.Replicas[replica]; known != nil && last.term == k.heldTerm() {
			k.noteReplica(known, a)
		}
	}
}

func (k *keeper) noteReplica(known *statepb.TicketReplica, a *ReplicaAnswer) {
	m, here := a.Response, k.c.s.GetCluster().GetName()
	trouble := cmp.Or(a.Fault, m.GetUnfit())
	if m != nil && m.GetSite() != here {
		trouble = fmt.Sprintf("it calls this site %s, and not %s", m.GetSite(), here)
	}
	if trouble == "" || known.Trouble == "" || a.Request.GetTakeOver() { // each new one would cost a commit
		known.Trouble = trouble
	}
	known.Unready, known.Behind = m.GetUnready(), m.GetBehind()
	if known.Silent = m == nil; known.Silent {
		known.Unready = "this site does not serve it"
		if a.Ambiguous {
			known.Unready = "its disk group has several replicas: set the attribute Replica in each of its Replica " +
				"and ReplicaPrimary resources, and restart them"
		}
		return // the pledge that was heard last still holds
	}
	term := known.PrimaryInTerm
	if m.GetPrimary() {
		term = cmp.Or(k.heldTerm(), term)
	}
	k.listIsDue = k.listIsDue || known.Pledge != m.GetPledge() || known.PrimaryInTerm != term
	known.Identity, known.PrimaryInTerm, known.Pledge, known.Sites = m.GetIdentity(), term, m.GetPledge(), m.GetSites()
	known.Volumes = inDiskGroup(a.Request.GetGroup(), m.GetVolumes())
	known.Unattached = inDiskGroup(a.Request.GetGroup(), m.GetUnattached())
}

func inDiskGroup(diskGroup string, names []string) (volumes []string) {
	for _, name := range names {
		volumes = append(volumes, diskGroup+"/"+name)
	}
	return volumes
}

// keepList asks for the list that the pledges allow.
func (k *keeper) keepList() {
	g := k.c.s.GetGroups()[k.group]
	own := k.replicas()
	k.addReplicas(own)
	maps.DeleteFunc(k.draft.Replicas, func(replica string, _ *statepb.TicketReplica) bool {
		return !slices.Contains(own, replica) && k.c.hasTicket(replica)
	})
	asked := k.draft.Record.GetAsked()[listName]
	if k.heldTerm() == 0 || asked == nil && !state.IsAutomatic(g) && len(k.draft.Replicas) == 0 {
		return
	}
	sites := slices.DeleteFunc(slices.Clone(k.draft.Record.GetAccepted().GetSetup().GetVoters()), k.lacksData)
	if k.listIsDue || asked.GetSerial() == 0 || !slices.Equal(sites, asked.GetVoters()) {
		k.listIsDue = false
		k.site.SetList(listName, k.heldTerm(), ticket.List{Serial: asked.GetSerial() + 1,
			Sites: ticketwire.Keys(sites)})
	}
}

// hasTicket says whether a global group has a replica, under any name. Only that entry may confirm its pledges then.
func (c *Connector) hasTicket(replica string) bool {
	same := func(other string) bool { return state.SameReplica(replica, other) }
	for group := range c.globals {
		if slices.ContainsFunc(state.ReplicasOf(c.s.GetGroups()[group]), same) {
			return true
		}
	}
	return false
}

func (k *keeper) addReplicas(replicas []string) {
	for _, replica := range replicas {
		if k.draft.Replicas == nil {
			k.draft.Replicas = map[string]*statepb.TicketReplica{}
		}
		if k.draft.Replicas[replica] == nil {
			k.draft.Replicas[replica] = &statepb.TicketReplica{}
		}
	}
}

// lacksData says whether the list must leave a voter out.
func (k *keeper) lacksData(voter string) bool {
	if voter == k.c.s.GetSites().GetVoter() {
		return false
	}
	g := k.c.s.GetGroups()[k.group]
	site, _ := state.SplitVoter(voter)
	return !state.IsAutomatic(g) || slices.ContainsFunc(state.ReplicasOf(g), func(replica string) bool {
		known := k.draft.Replicas[replica]
		return known.GetPrimaryInTerm() != k.heldTerm() || !slices.Contains(known.GetSites(), site)
	})
}

// replicaIdentities are those of a group's replicas, sorted.
func replicaIdentities(t *statepb.Ticket, g *v1.Group) (identities []string) {
	for _, replica := range state.ReplicasOf(g) {
		identities = append(identities, t.GetReplicas()[replica].GetIdentity())
	}
	slices.Sort(identities)
	return slices.Compact(identities)
}
