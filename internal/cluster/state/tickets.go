package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// What its ticket allows a global group. The planner, status and the commands all go by the judgement here.

// IsGlobal says whether a group needs a ticket.
func IsGlobal(g *v1.Group) bool { return len(g.GetClusterList()) > 0 }

// FailsOverToSites says whether a group moves to another site when no node here can run it.
func FailsOverToSites(g *v1.Group) bool {
	return g.GetClusterFailOverPolicy() == "connected" || g.GetClusterFailOverPolicy() == "auto"
}

// HolderOf a ticket is a site's name; empty: none has it.
func HolderOf(v *pb.TicketValue) string {
	if v.GetState() == pb.TicketValue_STATE_RELEASED {
		return ""
	}
	name, _ := SplitVoter(v.GetBallot().GetVoter())
	return name
}

// TicketValue is the newest value of a group's ticket that this site knows.
func TicketValue(s *pb.State, group string) *pb.TicketValue {
	return ValueOf(s.GetSites().GetTickets()[group])
}

// ValueOf is TicketValue for a ticket that need not be committed.
func ValueOf(t *pb.Ticket) *pb.TicketValue { return cmp.Or(t.GetNewer(), t.GetRecord().GetAccepted()) }

// HoldsTicket says whether a group's ticket is this site's, as far as it knows.
func HoldsTicket(s *pb.State, group string) bool {
	v := TicketValue(s, group)
	return HolderOf(v) != "" && v.GetBallot().GetVoter() == s.GetSites().GetVoter()
}

// MoveOf returns the running operation that moves a group to another site; nil: none.
func MoveOf(s *pb.State, group string) *v1.Operation {
	for _, op := range s.GetOperations() {
		moves := op.GetKind() == v1.OperationKind_OPERATION_KIND_SITE_SWITCH && op.GetGroup() == group
		if moves && op.GetState() == v1.OperationState_OPERATION_STATE_RUNNING {
			return op
		}
	}
	return nil
}

func refuseWhileMoving(move *v1.Operation) *Refused {
	return refuse(CodeConflict, "%s is moving to site %s: wait for operation %d", move.GetGroup(), move.GetSite(),
		move.GetId())
}

// A Permit says whether a group may start at this site. The zero value allows it.
type Permit struct {
	// Lacks says why it may not, and what to do.
	Lacks string
	// Awaited: that will pass without a person, so an operation waits for it.
	Awaited bool
	// Gone: another site has the ticket, or this one is releasing it. So what runs here must stop.
	Gone bool
}

// PermitOf a group.
func PermitOf(s *pb.State, g *v1.Group) Permit {
	if !IsGlobal(g) {
		return permitWithoutList(s, g.GetName())
	}
	group, here := g.GetName(), s.GetCluster().GetName()
	t := s.GetSites().GetTickets()[group]
	holder, holds := HolderOf(ValueOf(t)), HoldsTicket(s, group)
	switch move := MoveOf(s, group); {
	case t.GetForce():
		return Permit{Lacks: "this site is taking its ticket over", Awaited: true}
	case servesProvisionally(s, t) && !holds:
		return Permit{}
	case holder == here && !holds:
		return Permit{Lacks: "this site had its ticket before it was restored" + takeoverHint(group), Gone: true}
	case holder != "" && !holds:
		return Permit{Lacks: "site " + holder + " has its ticket" + fetchHint(s, group, holder), Gone: true}
	case holds && t.GetRecord().GetLeaving():
		return Permit{Lacks: "this site is releasing its ticket", Awaited: move == nil, Gone: true}
	case move != nil:
		return Permit{Lacks: fmt.Sprintf("it is moving to site %s (operation %d)", move.GetSite(), move.GetId())}
	case holds && ProvisionalSite(s, group) != "":
		return Permit{Lacks: whyRivalled(s, group, ProvisionalSite(s, group))}
	case holds && stoppingSite(s, group) != "":
		return Permit{Awaited: true, Lacks: "it has yet to stop at site " + stoppingSite(s, group) +
			"; if it can't, switch the nodes of that site off"}
	case holds && IsLapsing(t):
		return Permit{Lacks: "this site can't run it, and leaves its ticket to another"}
	case holds && NeedsDeadline(t.GetRecord().GetGrant()) && expiredEverywhere(s, g):
		return Permit{Lacks: "its ticket has expired, because this site reaches too few of the other sites and " +
			"arbiters" + takeoverHint(group)}
	case holds && isGranted(s, t) && awaitedRole(t, g) != "":
		return Permit{Lacks: awaitedRole(t, g), Awaited: true}
	case holds && isGranted(s, t):
		return Permit{}
	}
	if why := WhyNoTicket(s, g); why != "" {
		return Permit{Lacks: why}
	}
	if holds {
		return Permit{Lacks: "it waits until the other sites have confirmed its ticket", Awaited: true}
	}
	return Permit{Lacks: "no site has its ticket yet; bringing it online takes that", Awaited: true}
}

// permitWithoutList stops a group that has lost its clusterList while this site was cut off, and another one took over.
func permitWithoutList(s *pb.State, group string) Permit {
	if s.GetSites().GetTickets()[group] == nil {
		return Permit{}
	}
	holder := HolderOf(TicketValue(s, group))
	news := s.Sites.GetPeers()[holder].GetNews().GetGroups()[group]
	if !slices.Contains(news.GetClusterList(), s.GetCluster().GetName()) {
		return Permit{}
	}
	return Permit{Lacks: "site " + holder + " has its ticket: give it the clusterList that it has there", Gone: true}
}

func isGranted(s *pb.State, t *pb.Ticket) bool {
	hasBasis := t.GetRecord().GetGrant().GetBasis() != pb.TicketGrant_BASIS_NONE
	return hasBasis && t.GetDoubts() == s.GetSites().GetDoubts()
}

// WhyNoRole says that this site has a group's ticket, but has failed to get a replica's role while the Primary is out
// of reach. That happens when the source of a move is lost, or its disks are. Empty: it is not so.
func WhyNoRole(s *pb.State, group string) string {
	g := s.GetGroups()[group]
	cause := whyNoPrimary(s, g)
	if cause == "" || !HoldsTicket(s, group) {
		return ""
	}
	hasFaulted := false
	for _, on := range s.GetGroupStatus()[group].GetNodes() {
		if on.GetWant() == v1.Want_WANT_ONLINE {
			return ""
		}
		hasFaulted = hasFaulted || slices.ContainsFunc(g.GetResources(), func(r *v1.Resource) bool {
			status := on.GetResources()[r.GetName()]
			return r.GetType() == "ReplicaPrimary" && status.GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED
		})
	}
	if !hasFaulted {
		return ""
	}
	return "it lacks the role of a replica, and " + cause + takeoverHint(group)
}

func whyNoPrimary(s *pb.State, g *v1.Group) string {
	for _, site := range g.GetClusterList() {
		if site != s.GetCluster().GetName() && !s.GetSites().GetPeers()[site].GetConnected() {
			return "site " + site + " does not answer"
		}
	}
	for _, replica := range ReplicasOf(g) {
		if why := s.GetSites().GetTickets()[g.GetName()].GetReplicas()[replica].GetUnready(); why != "" {
			return replica + " can't get it: " + why
		}
	}
	return ""
}

// stoppingSite is one for which a start has to wait; empty: there is none. An older node waits for a remnant too.
func stoppingSite(s *pb.State, group string) string {
	for _, name := range SortedKeys(s.GetSites().GetPeers()) {
		peer := s.Sites.Peers[name]
		news := peer.GetNews().GetGroups()[group]
		isHarmless := news.GetRemnant() && s.GetProtocol() >= HealthProtocol
		if peer.GetConnected() && news.GetActive() && !isHarmless {
			return name
		}
	}
	return ""
}

// IsHeldOffline says whether a person has taken a group offline at this site, and wants none of its instances online.
func IsHeldOffline(s *pb.State, group string) (held bool) {
	for _, instance := range s.GetGroupStatus()[group].GetInstances() {
		if instance.GetIntentOnline() {
			return false
		}
		held = held || instance.GetHeldOffline()
	}
	return held
}

// AwaitsStart says whether this site has a group's ticket, and nobody has since asked for the group to be online or
// offline. An interrupted takeover leaves that behind.
func AwaitsStart(s *pb.State, group string) bool {
	for _, instance := range s.GetGroupStatus()[group].GetInstances() {
		if instance.GetIntentOnline() || instance.GetHeldOffline() {
			return false
		}
	}
	return HoldsTicket(s, group)
}

func takeoverHint(group string) string {
	return "; if it runs at no other site: holdfast site takeover " + group
}

func fetchHint(s *pb.State, group, holder string) string {
	if !s.GetSites().GetPeers()[holder].GetConnected() {
		return ", and does not answer" + takeoverHint(group)
	}
	return fmt.Sprintf(": holdfast group switch %s --to-site %s", group, s.GetCluster().GetName())
}

// WhyNoTicket says why the sites can't give or confirm a group's ticket to this one now; empty: they can.
func WhyNoTicket(s *pb.State, g *v1.Group) string {
	group := g.GetName()
	v := TicketValue(s, group)
	if site := stoppingSite(s, group); site != "" {
		return "it runs at site " + site
	}
	if v.GetTerm() == 0 {
		return whyNoFirstTicket(s, g)
	}
	if absent := AbsentVoters(s, group); absent != "" {
		return "its ticket needs the vote of " + absent + takeoverHint(group)
	}
	return ""
}

func activeElsewhere(s *pb.State, group string) (site string) {
	for _, name := range SortedKeys(s.GetSites().GetPeers()) {
		if peer := s.Sites.Peers[name]; peer.GetConnected() && peer.GetNews().GetGroups()[group].GetActive() {
			return name
		}
	}
	return ""
}

// whyNoFirstTicket wants all sites to agree on the list. Otherwise two majorities could each begin a ticket.
func whyNoFirstTicket(s *pb.State, g *v1.Group) string {
	if s.GetSites() == nil {
		return "this cluster has joined no site: run holdfast site join"
	}
	for _, site := range g.GetClusterList() {
		peer := s.GetSites().GetPeers()[site]
		news := peer.GetNews().GetGroups()[g.GetName()]
		switch {
		case site == s.GetCluster().GetName():
		case peer == nil:
			return fmt.Sprintf("site %s has not joined: run holdfast site join", site)
		case !peer.GetConnected():
			return fmt.Sprintf("site %s does not answer%s", site, takeoverHint(g.GetName()))
		case !slices.Equal(news.GetClusterList(), g.GetClusterList()):
			return fmt.Sprintf("site %s has no group %s with the same clusterList: apply it there", site, g.GetName())
		case news.GetEverHeld():
			return fmt.Sprintf("site %s has yet to tell who has its ticket", site)
		}
	}
	return whyDataMayBeOld(s, g)
}

// whyDataMayBeOld stands in for a ticket that the sites have forgotten, as after a restore of all of them. Only the
// replicas then know where the group has run last. A site that runs it already goes on.
func whyDataMayBeOld(s *pb.State, g *v1.Group) string {
	known := s.GetSites().GetTickets()[g.GetName()].GetReplicas()
	for _, replica := range ReplicasOf(g) {
		if why := known[replica].GetUnready(); why != "" && OrderedOn(s, g.GetName()) == "" {
			return fmt.Sprintf("no site has its ticket, and replica %s may lack writes here: %s%s", replica, why,
				takeoverHint(g.GetName()))
		}
	}
	return ""
}

// AbsentVoters names the sites without which this one has no majority for a group's ticket; empty: it has one.
func AbsentVoters(s *pb.State, group string) string {
	voters := TicketValue(s, group).GetSetup().GetVoters()
	if !slices.Contains(voters, s.GetSites().GetVoter()) {
		return "this site, which has a new key or is not on the clusterList at the ticket's last site"
	}
	var absent []string
	for _, voter := range voters {
		name, _ := SplitVoter(voter)
		switch peer := s.GetSites().GetPeers()[name]; {
		case voter == s.GetSites().GetVoter():
		case peer.GetVoter() != voter:
			absent = append(absent, "site "+name+", which was removed or has a new key")
		case !peer.GetConnected():
			absent = append(absent, "site "+name+", which does not answer")
		}
	}
	if HasTicketMajority(s, group, len(voters)-len(absent)) {
		return ""
	}
	return strings.Join(absent, ", or ")
}

// HasTicketMajority says whether so many sites can decide on a group's ticket, with its arbiters if those answer.
func HasTicketMajority(s *pb.State, group string, sites int) bool {
	setup := TicketValue(s, group).GetSetup()
	if len(setup.GetArbiters()) > 0 && s.GetSites().GetTickets()[group].GetHearsArbiters() {
		sites++ // arbiters vote only with an even number of sites, so the majority is the same with them
	}
	return sites >= Majority(len(setup.GetVoters()))
}

// IsStrandedElsewhere says whether the site with a group's ticket answers, and neither runs it nor is ready to. It may
// have lost its disks, and a move could not bring the data then.
func IsStrandedElsewhere(s *pb.State, group string) bool {
	holder := s.GetSites().GetPeers()[HolderOf(TicketValue(s, group))]
	news := holder.GetNews().GetGroups()[group]
	return holder.GetConnected() && !news.GetActive() && news.GetUnready() != "" && news.GetStays() == ""
}

// MayForce says why a person can't take a group's ticket over at this site; nil: they can.
func MayForce(s *pb.State, group string) *Refused {
	g := s.GetGroups()[group]
	holder := s.GetSites().GetPeers()[HolderOf(TicketValue(s, group))]
	switch move := MoveOf(s, group); {
	case g == nil:
		return noGroup(group)
	case !IsGlobal(g):
		return refuse(CodeConflict, "group %s has no clusterList, so it needs no ticket", group)
	case move != nil:
		return refuseWhileMoving(move)
	case IsProvisional(s, group) && holder.GetConnected(),
		s.GetSites().GetPeers()[ProvisionalSite(s, group)].GetConnected():
		return refuse(CodeConflict, "two sites may serve %s%s", group, ElectHint(group))
	case holder.GetConnected() && holder.GetVoter() == TicketValue(s, group).GetBallot().GetVoter() &&
		!IsStrandedElsewhere(s, group):
		return refuse(CodeConflict, "the site that has the ticket answers: holdfast group switch %s --to-site %s",
			group, s.GetCluster().GetName())
	case activeElsewhere(s, group) != "":
		return refuse(CodeConflict, "%s runs at site %s: take it offline there first", group, activeElsewhere(s, group))
	}
	return nil
}

// staysGlobal refuses to take the clusterList off a group that another site serves. It could then start here too.
func staysGlobal(s *pb.State, old, now *v1.Group) *Refused {
	group := old.GetName()
	if !IsGlobal(old) || IsGlobal(now) {
		return nil
	}
	if move := MoveOf(s, group); move != nil {
		return refuseWhileMoving(move)
	}
	if IsProvisional(s, group) || ProvisionalSite(s, group) != "" {
		return refuse(CodeConflict, "group %s needs its clusterList until an election%s", group, ElectHint(group))
	}
	t := s.GetSites().GetTickets()[group]
	isPinned := isGranted(s, t) && !NeedsDeadline(t.GetRecord().GetGrant())
	if now != nil && HoldsTicket(s, group) && !isPinned {
		return refuse(CodeConflict, "group %s needs its clusterList while another site may take it over, or may "+
			"have done so: first set its clusterFailOverPolicy to manual, and see holdfast status", group)
	}
	holder := HolderOf(TicketValue(s, group))
	if now != nil && s.GetSites().GetPeers()[holder].GetNews().GetGroups()[group] != nil {
		return refuse(CodeConflict, "group %s needs its clusterList while site %s has its ticket: "+
			"take the list off there first, or remove the group here", group, holder)
	}
	if holder != "" && holder != s.GetCluster().GetName() && len(now.GetAutoStartList()) > 0 {
		return refuse(CodeConflict, "without its clusterList, group %s would start here by itself, although site %s "+
			"has it: take its autoStartList off too, or remove the group here", group, holder)
	}
	return nil
}
