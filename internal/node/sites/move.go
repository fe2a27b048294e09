package sites

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// A planned move (T11). The source takes the group offline, releases the ticket, and offers it to the target. The
// target brings the group online, which takes the ticket, and tells how that goes.

const (
	online  = v1.OperationKind_OPERATION_KIND_GROUP_ONLINE
	offline = v1.OperationKind_OPERATION_KIND_GROUP_OFFLINE

	running = v1.OperationState_OPERATION_STATE_RUNNING
	done    = v1.OperationState_OPERATION_STATE_DONE
	failed  = v1.OperationState_OPERATION_STATE_FAILED
)

// failOverPause keeps a move that fails at once from being repeated without end.
const failOverPause = 10 * time.Second

func lastOperation(s *statepb.State, group string, is func(*v1.Operation) bool) *v1.Operation {
	for _, op := range slices.Backward(s.GetOperations()) {
		if op.GetGroup() == group && is(op) {
			return op
		}
	}
	return nil
}

// send takes the source's next step.
func (k *keeper) send(progress *statepb.SitesProgress) {
	move := state.MoveOf(k.c.s, k.group)
	if move == nil {
		k.failOver(progress)
		return
	}
	var now v1.OperationState
	var message string
	if move.GetId() == k.draft.OfferOperation {
		now, message = k.awaitTarget(move.GetSite())
	} else {
		now, message = k.stop(move, progress)
	}
	if now != move.GetState() || message != move.GetMessage() {
		progress.Moves = append(progress.Moves,
			&v1.Operation{Id: move.GetId(), Group: k.group, State: now, Message: message})
	}
}

// failOver begins a move by itself, under the policies connected and auto. A site where the group has faulted is not
// ready until somebody clears that, so the group can't go back and forth.
func (k *keeper) failOver(progress *statepb.SitesProgress) {
	s, here := k.c.s, k.c.globals[k.group]
	g := s.GetGroups()[k.group]
	allowed := state.FailsOverToSites(g) && state.PermitOf(s, g).Lacks == ""
	if !allowed || !here.Failed || k.c.now < k.failOverAfter {
		return
	}
	site := k.readySite()
	if site == "" {
		return
	}
	why := fmt.Sprintf("no node here can run %s, and %s is the first ready site of its clusterList", k.group, site)
	progress.Begin = append(progress.Begin,
		&v1.Operation{Kind: v1.OperationKind_OPERATION_KIND_SITE_SWITCH, Group: k.group, Site: site, Message: why})
	k.failOverAfter = k.c.now + failOverPause
}

// readySite is the first to which a planned move could take the group; empty: there is none.
func (k *keeper) readySite() string {
	s := k.c.s
	if !k.hasData() && hasHadRole(s, k.group) {
		return "" // the role could not follow the ticket, although the other site may not know that yet
	}
	for _, site := range s.GetGroups()[k.group].GetClusterList() {
		unready := s.GetSites().GetPeers()[site].GetNews().GetGroups()[k.group].GetUnready()
		isOther := site != s.GetCluster().GetName()
		if isOther && unready == "" && refuseMove(s, k.group, site, k.c.globals[k.group]) == "" {
			return site
		}
	}
	return ""
}

// stop takes the group offline, and then makes the offer.
func (k *keeper) stop(move *v1.Operation, progress *statepb.SitesProgress) (v1.OperationState, string) {
	s, target := k.c.s, move.GetSite()
	stop := lastOperation(s, k.group, func(op *v1.Operation) bool {
		return op.GetKind() == offline && op.GetId() > move.GetId() && op.GetSite() == target
	})
	switch {
	case !state.HoldsTicket(s, k.group):
		return failed, "this site no longer has the ticket of " + k.group
	case stop == nil:
		progress.Begin = append(progress.Begin, &v1.Operation{Kind: offline, Group: k.group, Site: target})
		return running, "taking " + k.group + " offline"
	case stop.GetState() == running:
		return running, "taking " + k.group + " offline"
	case stop.GetState() == failed:
		return k.stay(progress, stop.GetMessage())
	}
	if why := cmp.Or(k.c.globals[k.group].NotClear, whyUnreachable(s, k.group, target)); why != "" {
		return k.stay(progress, why)
	}
	k.draft.OfferOperation, k.draft.OfferedTerm = move.GetId(), state.TicketValue(s, k.group).GetTerm()
	return running, "handing the ticket to site " + target
}

// stay ends a move that has failed before its offer. Nobody has asked for the group to be offline, so the start has a
// cause: the group then stays wanted, also if it can't start yet.
func (k *keeper) stay(progress *statepb.SitesProgress, why string) (v1.OperationState, string) {
	cause := "the move of " + k.group + " to another site has failed"
	progress.Begin = append(progress.Begin, &v1.Operation{Kind: online, Group: k.group, Cause: cause})
	return failed, "this site keeps the ticket, and starts it again: " + why
}

// awaitTarget follows the start at the other site.
func (k *keeper) awaitTarget(target string) (v1.OperationState, string) {
	s := k.c.s
	peer := s.GetSites().GetPeers()[target]
	news, value := peer.GetNews().GetGroups()[k.group], state.TicketValue(s, k.group)
	accepted := news.GetAcceptedTerm() == k.draft.OfferedTerm
	holder := state.HolderOf(value)
	switch {
	case accepted && news.GetStart() == done:
		return done, fmt.Sprintf("%s at site %s", news.GetStartMessage(), target)
	case accepted && news.GetStart() == failed:
		return failed, fmt.Sprintf("it is offline here. Site %s starts it when a node can run it, and says: %s",
			target, news.GetStartMessage())
	case !peer.GetConnected():
		return failed, fmt.Sprintf("it is offline here, and site %s no longer answers, so it may run there", target)
	case news == nil:
		return failed, fmt.Sprintf("it is offline here, and site %s no longer has it as a global group", target)
	case accepted:
		return running, fmt.Sprintf("at site %s: %s", target, cmp.Or(news.GetStartMessage(), "starting "+k.group))
	case state.HoldsTicket(s, k.group) && k.c.globals[k.group].NotClear != "":
		return running, "the ticket waits: " + k.c.globals[k.group].NotClear
	case value.GetTerm() > k.draft.OfferedTerm && holder != target,
		news.GetAcceptedTerm() > k.draft.OfferedTerm: // it has left the target, and has come back by a later move
		return failed, "another command has moved its ticket meanwhile"
	}
	return running, "handing the ticket to site " + target
}

// offeringMove is the one whose offer stands; nil: there is none. The offer outlasts a move whose target was lost, or
// no site would start the group. It ends when a site takes the ticket, or a person gives the group another order here.
func offeringMove(s *statepb.State, group string) *v1.Operation {
	t := s.GetSites().GetTickets()[group]
	move := state.MoveOf(s, group)
	if value := state.ValueOf(t); move == nil && value.GetState() == released && value.GetTerm() == t.GetOfferedTerm() {
		move = lastOperation(s, group, func(op *v1.Operation) bool { // the move's own offline names the site
			return op.GetKind() != offline || op.GetSite() == ""
		})
	}
	if move.GetId() != t.GetOfferOperation() {
		return nil
	}
	return move
}

// receive takes an offer up, once.
func (k *keeper) receive(progress *statepb.SitesProgress) {
	s := k.c.s
	value := state.TicketValue(s, k.group)
	for _, source := range state.SortedKeys(s.GetSites().GetPeers()) {
		news := s.Sites.Peers[source].GetNews().GetGroups()[k.group]
		term := news.GetOfferedTerm()
		if news.GetOfferedTo() != s.GetCluster().GetName() || term <= k.draft.AcceptedTerm {
			continue
		}
		isFree := value.GetTerm() == term && value.GetState() == released
		if isFree || value.GetTerm() > term && state.HoldsTicket(s, k.group) {
			k.draft.AcceptedTerm = term
			cause := "site " + source + " has handed " + k.group + " over"
			start := &v1.Operation{Kind: online, Group: k.group, Site: source, Cause: cause}
			// The group has stopped at the source. If its node has failed since, another one is better than none.
			if slices.Contains(k.c.globals[k.group].ReadyNodes, news.GetOfferedNode()) {
				start.Node = news.GetOfferedNode()
			}
			progress.Begin = append(progress.Begin, start)
		}
	}
}
