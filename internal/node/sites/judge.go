package sites

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/link"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

// Whether a group can move. Status, dry run and the move itself all go by the judgement here.

// Addresses at which other sites reach this one.
func Addresses(s *statepb.State) []string {
	if chosen := s.GetSites().GetAddresses(); len(chosen) > 0 {
		return slices.Clone(chosen)
	}
	var all []string
	for _, node := range state.SortedKeys(s.GetNodes()) {
		for _, l := range s.Nodes[node].GetLinks() {
			if endpoint, err := link.Parse(l.GetAddress()); err == nil {
				all = append(all, endpoint.Addr().String())
			}
		}
	}
	return all
}

func groupNews(s *statepb.State, group string, g planner.Global) *statepb.GroupNews {
	t := s.GetSites().GetTickets()[group]
	news := &statepb.GroupNews{
		ClusterList: slices.Clone(s.GetGroups()[group].GetClusterList()),
		EverHeld:    state.TicketValue(s, group).GetTerm() > 0,
		Active:      g.Active,
		Remnant:     isRemnant(s, group, g),
		ShouldRun:   state.HoldsTicket(s, group) && !state.IsHeldOffline(s, group),
		Nodes:       g.Nodes,
		ReadyNodes:  g.ReadyNodes,
		Stays:       g.CannotStop,
		Crowded:     g.Crowded,
		Displaces:   g.Displaces,
		MayVeto:     state.MayVeto(s.GetGroups()[group]),
		Behind:      sitesBehind(s, group),
		FailedDrill: state.FailedDrill(s, group),
		Provisional: t.GetProvisional(),
		Volumes:     volumesOf(asInUse(s, group)),
		Formats:     formatsOf(s, group),
		Replicas:    replicaIdentities(t, s.GetGroups()[group]),
	}
	if state.IsAutomatic(s.GetGroups()[group]) {
		news.Automatic, news.Hindrance = true, t.GetHindrance()
	}
	health.Tell(news, inspect(s, group, g))
	return news
}

// sitesBehind says why a site's copy of the group's data will not be current soon, as the Primaries here see it.
func sitesBehind(s *statepb.State, group string) map[string]string {
	behind := map[string]string{}
	for _, replica := range state.ReplicasOf(s.GetGroups()[group]) {
		for site, why := range s.GetSites().GetTickets()[group].GetReplicas()[replica].GetBehind() {
			behind[site] = fmt.Sprintf("replica %s: %s; see holdfast replica status", replica, why)
		}
	}
	return behind
}

// takeoverBy a site has the last words of that site and of the holder.
func takeoverBy(s *statepb.State, group, site string, here planner.Global) health.Takeover {
	holder := state.HolderOf(state.TicketValue(s, group))
	return health.Takeover{
		Group: group, Site: site, Holder: holder,
		AtSite: newsAt(s, group, site, here), AtHolder: newsAt(s, group, holder, here),
		Silent: site != s.GetCluster().GetName() && !s.GetSites().GetPeers()[site].GetConnected(),
	}
}

// WhyOldData says why the group would not find all its data here after a move or takeover; empty: nothing is known.
func WhyOldData(s *statepb.State, group string) string {
	return takeoverBy(s, group, s.GetCluster().GetName(), planner.Global{}).OldData()
}

// whyUnreachable says why a site could not get a group's ticket from this one; empty: it could.
func whyUnreachable(s *statepb.State, group, site string) string {
	peer := s.GetSites().GetPeers()[site]
	switch {
	case peer == nil:
		return fmt.Sprintf("site %s has not joined", site)
	case !peer.GetConnected():
		return fmt.Sprintf("site %s does not answer", site)
	case peer.GetNews().GetGroups()[group] == nil:
		return fmt.Sprintf("site %s has no global group %s", site, group)
	case !slices.Contains(state.TicketValue(s, group).GetSetup().GetVoters(), peer.GetVoter()):
		return fmt.Sprintf("site %s has no vote on the ticket; if that lasts, run holdfast site takeover %s at the "+
			"site that has served last", site, group)
	}
	return whyNoVotes(s, group)
}

func whyNoVotes(s *statepb.State, group string) string {
	if absent := state.AbsentVoters(s, group); absent != "" {
		return "the ticket needs the vote of " + absent
	}
	return ""
}

// RefuseMove says why this site would not move a group to another; empty: it would.
func RefuseMove(s *statepb.State, group, site string) string {
	if why := refuseRelease(s, group, site); why != "" {
		return why
	}
	return refuseMove(s, group, site, globalsOf(s)[group])
}

// RefuseElected is RefuseMove for the last step of an election. The winner has the data, and may serve already.
func RefuseElected(s *statepb.State, group, winner string) string {
	here := globalsOf(s)[group]
	why := cmp.Or(refuseRelease(s, group, winner), whyUnreachable(s, group, winner), here.CannotStop)
	if rival := state.ProvisionalSite(s, group); why == "" && rival != "" && (here.Active || rival != winner) {
		return awaitsElection(group, rival)
	}
	return why
}

func awaitsElection(group, rival string) string {
	return "site " + rival + " has taken it over provisionally" + state.ElectHint(group)
}

// refuseRelease says why this site has no ticket to give to another.
func refuseRelease(s *statepb.State, group, site string) string {
	g, holder := s.GetGroups()[group], state.HolderOf(state.TicketValue(s, group))
	switch {
	case !state.IsGlobal(g):
		return fmt.Sprintf("%s has no clusterList", group)
	case !slices.Contains(g.GetClusterList(), site):
		return fmt.Sprintf("the clusterList of %s has only %s", group, strings.Join(g.GetClusterList(), ", "))
	case holder == "":
		return fmt.Sprintf("no site has the ticket of %s: run holdfast group online %[1]s at site %s", group, site)
	case !state.HoldsTicket(s, group):
		return state.PermitOf(s, g).Lacks
	case holder == site:
		return fmt.Sprintf("site %s has the ticket of %s already", site, group)
	}
	return ""
}

// RefuseNode says why a move could not name a node of the other site; empty: it could, or it names none.
func RefuseNode(s *statepb.State, group, site, node string) string {
	ready := s.GetSites().GetPeers()[site].GetNews().GetGroups()[group].GetReadyNodes()
	switch {
	case node == "" || slices.Contains(ready, node):
		return ""
	case len(ready) == 0:
		return fmt.Sprintf("no node of site %s is ready for it", site)
	}
	return fmt.Sprintf("%s is not among the nodes of site %s that are ready for it: %s", node, site,
		strings.Join(ready, ", "))
}

// refuseMove is for the site that has the ticket.
func refuseMove(s *statepb.State, group, site string, here planner.Global) string {
	if why := cmp.Or(whyUnreachable(s, group, site), here.CannotStop); why != "" {
		return why
	}
	if rival := state.ProvisionalSite(s, group); rival != "" {
		return awaitsElection(group, rival)
	}
	unready := takeoverBy(s, group, site, here).Obstacle()
	isStranded := !here.Active && here.CannotStart != ""
	switch {
	case unready == "", isStranded && !hasHadRole(s, group): // it goes back to its data after a failed move
		return ""
	case isStranded:
		return fmt.Sprintf("site %s is not ready: %s; holdfast site takeover %s there says what a start would lose",
			site, unready, group)
	}
	return fmt.Sprintf("site %s is not ready: %s", site, unready)
}

// hasHadRole says whether this site may have written to one of a group's replicas since it has got the ticket.
func hasHadRole(s *statepb.State, group string) bool {
	t := s.GetSites().GetTickets()[group]
	return slices.ContainsFunc(state.ReplicasOf(s.GetGroups()[group]), func(replica string) bool {
		return t.GetReplicas()[replica].GetPrimaryInTerm() == state.ValueOf(t).GetTerm()
	})
}

// Sites describes this cluster and those that it has joined; nil: it has no key yet.
func Sites(s *statepb.State, version string) []*v1.GlobalSite {
	if s.GetSites() == nil {
		return nil
	}
	name, fingerprint := state.SplitVoter(s.GetSites().GetVoter())
	all := []*v1.GlobalSite{
		{Name: name, Local: true, Connected: true, Addresses: Addresses(s), Fingerprint: fingerprint, Version: version},
	}
	for _, name := range state.SortedKeys(s.GetSites().GetPeers()) {
		peer := s.Sites.Peers[name]
		_, fingerprint := state.SplitVoter(peer.GetVoter())
		all = append(all, &v1.GlobalSite{
			Name: name, Connected: peer.GetConnected(), ChangedMs: peer.GetChangedMs(), Fault: peer.GetFault(),
			Addresses: peer.GetAddresses(), Fingerprint: fingerprint, Version: peer.GetNews().GetVersion(),
			Role: peer.GetRole(),
		})
	}
	return all
}

// Groups describes the global groups at all their sites.
// unfit is as in [Connector].
func Groups(s *statepb.State, unfit string) (all []*v1.GlobalGroup) {
	globals := globalsOf(s)
	for _, group := range state.SortedKeys(globals) {
		value := state.TicketValue(s, group)
		g := &v1.GlobalGroup{Name: group, Holder: state.HolderOf(value), Term: value.GetTerm()}
		g.Replicas = state.ReplicasOf(s.Groups[group])
		here := globals[group]
		here.CannotStart = cmp.Or(unfit, here.CannotStart)
		for _, site := range s.Groups[group].GetClusterList() {
			g.Sites = append(g.Sites, groupAtSite(s, group, site, here))
		}
		all = append(all, g)
	}
	return all
}

func groupAtSite(s *statepb.State, group, site string, here planner.Global) *v1.GroupAtSite {
	t := takeoverBy(s, group, site, here)
	news := t.AtSite
	at := &v1.GroupAtSite{
		Site: site, Current: !t.Silent && news != nil, Active: news.GetActive(),
		Nodes: news.GetNodes(), FailedDrill: news.GetFailedDrill(), Provisional: news.GetProvisional(),
		Displaces: news.GetDisplaces(), MayVeto: news.GetMayVeto(), Remnant: news.GetRemnant(),
	}
	if t.Holder == site {
		return at
	}
	at.TakesOver, at.NoTakeover = judgeTakeover(s, t)
	t.OfTicket = slices.Concat(health.TicketStays.Because(whyTicketStays(s, t, here)),
		health.NeedsPerson.Because(at.NoTakeover))
	at.Unready = t.Obstacle()
	if t.Holder != "" {
		at.Promise = t.Promise()
	}
	return at
}

// whyTicketStays says why a site would not get a group's ticket by a planned move; empty: it would.
func whyTicketStays(s *statepb.State, t health.Takeover, here planner.Global) string {
	switch {
	case t.AtSite.GetProvisional():
		return "it has taken the group over provisionally"
	case t.Holder == "":
		return state.WhyNoTicket(s, s.GetGroups()[t.Group])
	case t.Site == s.GetCluster().GetName():
		return cmp.Or(whyHolderKeeps(s, t.Group, here), whyNoVotes(s, t.Group))
	}
	return cmp.Or(whyUnreachable(s, t.Group, t.Site), whyHolderKeeps(s, t.Group, here))
}

// withSilentReplicas keeps a move from stopping a group that works, if its replica could not hand the role over.
func withSilentReplicas(s *statepb.State, globals map[string]planner.Global) map[string]planner.Global {
	for group, g := range globals {
		for _, replica := range state.ReplicasOf(s.GetGroups()[group]) {
			known := s.GetSites().GetTickets()[group].GetReplicas()[replica]
			if known.GetSilent() && len(g.Nodes) > 0 {
				why := fmt.Sprintf("the volume manager does not answer for replica %s: %s", replica, known.GetUnready())
				g.CannotStop = cmp.Or(g.CannotStop, why)
				globals[group] = g
			}
		}
	}
	return globals
}

// whyHolderKeeps says why the site that has a group's ticket would move it nowhere; empty: it would.
func whyHolderKeeps(s *statepb.State, group string, here planner.Global) string {
	value := state.TicketValue(s, group)
	holder := state.HolderOf(value)
	peer := s.GetSites().GetPeers()[holder]
	switch news := peer.GetNews().GetGroups()[group]; {
	case state.HoldsTicket(s, group):
		return here.CannotStop
	case !peer.GetConnected():
		return state.PermitOf(s, s.GetGroups()[group]).Lacks
	case peer.GetVoter() != value.GetBallot().GetVoter():
		return fmt.Sprintf("site %s had the ticket before it was restored: run holdfast site takeover %s",
			holder, group)
	case news == nil:
		return fmt.Sprintf("site %s has the ticket, but the group has no clusterList there", holder)
	case news.GetStays() != "":
		return fmt.Sprintf("at site %s, %s", holder, news.GetStays())
	}
	return ""
}

// RefuseStart says why a global group would not start here even with its ticket; empty: it would. node may be empty.
func RefuseStart(s *statepb.State, group, node string) string {
	here := globalsOf(s)[group]
	if here.Refusal != "" || node == "" || slices.Contains(here.ReadyNodes, node) || slices.Contains(here.Nodes, node) {
		return here.Refusal
	}
	return node + " is not ready for it: name another node, or none"
}

// ClearRoleFaults returns the commands that clear the faults which a takeover repairs, and the state after them.
func ClearRoleFaults(s *statepb.State, group string) (commands []*statepb.Command, after *statepb.State) {
	if state.WhyNoRole(s, group) == "" {
		return nil, s
	}
	after = state.Clone(s)
	for _, r := range s.Groups[group].GetResources() {
		if r.GetType() == "ReplicaPrimary" {
			faults := &statepb.Clear{Group: group, Resource: r.GetName()}
			command := &statepb.Command{Change: &statepb.Command_Clear{Clear: faults}}
			state.Apply(after, command)
			commands = append(commands, command)
		}
	}
	return commands, after
}

// RiskOfForce says what a person must make sure of before this site takes a ticket over; empty: it needs no force.
func RiskOfForce(s *statepb.State, group string) string {
	g := s.GetGroups()[group]
	permit := state.PermitOf(s, g)
	if permit.Awaited || permit.Lacks == "" && !hasLostVoters(s, group) && !state.IsProvisional(s, group) {
		return ""
	}
	var silent []string
	for _, site := range g.GetClusterList() {
		if site != s.GetCluster().GetName() && !s.GetSites().GetPeers()[site].GetConnected() {
			silent = append(silent, site)
		}
	}
	if len(silent) == 0 && state.IsStrandedElsewhere(s, group) {
		return fmt.Sprintf("Site %s has the ticket of %s, and is not ready to run it. Repair it there if you can, "+
			"which loses nothing. Else make sure that nobody starts it there now.",
			state.HolderOf(state.TicketValue(s, group)), group)
	}
	if len(silent) == 0 {
		return fmt.Sprintf("The sites can't agree on the ticket of %s. Make sure that it runs at no other site, and "+
			"that none has served after this one: this site may lack those writes.", group)
	}
	if rival := state.ProvisionalSite(s, group); rival != "" {
		return fmt.Sprintf("Site %s has taken %s over provisionally. It may still serve, and this site lacks all that "+
			"it has written. When the two meet, you must elect one.", rival, group)
	}
	if state.HoldsTicket(s, group) {
		return fmt.Sprintf("%s may have taken %s over while this site was down. If so, that site wins when the two "+
			"meet: the group then stops here, and only snapshots keep what it has written.",
			strings.Join(silent, " or "), group)
	}
	risk := fmt.Sprintf("%s may still run at %s, which does not answer. Make sure that it has stopped there: "+
		"a site that is only cut off goes on serving.", group, strings.Join(silent, " or "))
	hasReplicas := len(state.ReplicasOf(g)) > 0
	if state.IsAutomatic(g) && hasReplicas && !isListed(state.TicketValue(s, group), s.GetSites().GetVoter()) {
		risk += " This site has not taken over by itself, because by the ticket it may LACK FLUSHED WRITES."
	}
	return risk
}

// hasLostVoters: the ticket names keys that no site has any more. Only a majority of those could replace them.
func hasLostVoters(s *statepb.State, group string) bool {
	return slices.ContainsFunc(state.TicketValue(s, group).GetSetup().GetVoters(), func(voter string) bool {
		name, _ := state.SplitVoter(voter)
		return voter != s.GetSites().GetVoter() && voter != s.GetSites().GetPeers()[name].GetVoter()
	})
}
