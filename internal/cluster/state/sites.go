package state

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/cluster/ticket"
)

// The commands about other clusters, which are called sites here. tickets.go says what a ticket allows.

const (
	// SitesProtocol is the first with which all members know global groups.
	SitesProtocol = 3
	// MostTickets is how many global groups a cluster may have.
	MostTickets = 1000
)

// Voter names a site in tickets. A cluster that has lost its votes has a new key, and so is another voter (T14).
func Voter(name string, key []byte) string {
	sum := sha256.Sum256(key)
	return name + "/" + hex.EncodeToString(sum[:8])
}

// SplitVoter returns the site's name, and the fingerprint of its key.
func SplitVoter(voter string) (name, fingerprint string) {
	name, fingerprint, _ = strings.Cut(voter, "/")
	return name, fingerprint
}

// SiteKey is the public half of this cluster's key.
func SiteKey(seed []byte) []byte { return ed25519.NewKeyFromSeed(seed).Public().(ed25519.PublicKey) }

func (a *applier) changeSites(c *pb.ChangeSites) *Refused {
	if a.s.GetProtocol() < SitesProtocol {
		return refuse(CodeConflict, "a member runs an older release without sites: upgrade all nodes first")
	}
	if a.s.Sites == nil && c.GetSeed() == nil {
		return refuse(CodeConflict, "this cluster has joined no site: run holdfast site join")
	}
	var refused *Refused
	switch what := c.GetWhat().(type) {
	case *pb.ChangeSites_Seed:
		refused = a.makeSiteKey(what.Seed)
	case *pb.ChangeSites_LaterSeed:
		refused = a.replaceSiteKey(what.LaterSeed)
	case *pb.ChangeSites_SetRole:
		refused = a.setSiteRole(what.SetRole)
	case *pb.ChangeSites_Invite:
		refused = a.inviteSite(what.Invite)
	case *pb.ChangeSites_Join:
		refused = a.joinSite(what.Join)
	case *pb.ChangeSites_Remove:
		refused = a.removeSite(what.Remove)
	case *pb.ChangeSites_SetAddresses:
		refused = a.setSiteAddresses(what.SetAddresses)
	case *pb.ChangeSites_Doubt:
		a.doubtTickets()
	case *pb.ChangeSites_Force:
		refused = a.forceTicket(what.Force)
	case *pb.ChangeSites_BeginProvisional:
		refused = a.beginProvisional(what.BeginProvisional)
	case *pb.ChangeSites_EndProvisional:
		a.endProvisional(what.EndProvisional)
	case *pb.ChangeSites_Progress:
		refused = a.sitesProgress(what.Progress)
	case *pb.ChangeSites_Node: // for these, a new revision would restart the leader's waits
		return a.setNodeTickets(what.Node)
	case *pb.ChangeSites_BeginDrill:
		return a.beginDrill(what.BeginDrill)
	case *pb.ChangeSites_EndDrill:
		return a.endDrill(what.EndDrill)
	case *pb.ChangeSites_CancelDrill:
		return a.cancelDrill(what.CancelDrill)
	case *pb.ChangeSites_BeginPlan:
		return a.beginPlan(what.BeginPlan)
	case *pb.ChangeSites_ChangePlan:
		return a.changePlan(what.ChangePlan)
	default:
		refused = refuse(CodeInvalid, "the command about sites has no change in it")
	}
	if refused != nil {
		return refused
	}
	a.s.Sites.Revision++
	a.s.Sites.WrittenBy = c.GetProgress().GetId()
	a.planChanged()
	return nil
}

func (a *applier) makeSiteKey(seed []byte) *Refused {
	if len(seed) != ed25519.SeedSize {
		return refuse(CodeInvalid, "a site's key has %d bytes, not %d", ed25519.SeedSize, len(seed))
	}
	if a.s.Sites == nil {
		a.s.Sites = &pb.Sites{Seed: bytes.Clone(seed), Voter: Voter(a.s.GetCluster().GetName(), SiteKey(seed))}
	}
	a.same = true // the command that follows tells who has asked
	return nil
}

func (a *applier) inviteSite(c *pb.SiteInvitation) *Refused {
	open := map[string]int64{c.GetHash(): c.GetExpiresMs()}
	maps.Copy(open, a.s.Sites.GetInvitations())
	maps.DeleteFunc(open, func(_ string, expires int64) bool { return expires <= a.c.GetTimeMs() })
	if len(open) > MostInvitations {
		return refuse(CodeConflict, "%d tokens are unused: use one, or wait until they expire", MostInvitations)
	}
	a.s.Sites.Invitations = open
	return nil
}

// MayJoin says why a cluster can't become one of this one's sites; nil: it can. A cluster that was restored from a
// backup has a new key, and replaces its former self.
func MayJoin(s *pb.State, name string, key []byte) *Refused {
	known := s.GetSites().GetPeers()[name]
	switch {
	case name == s.GetCluster().GetName():
		return refuse(CodeConflict, "both clusters are called %s: use the token in a cluster of another name", name)
	case known.GetConnected() && !bytes.Equal(known.GetKey(), key):
		return refuse(CodeConflict, "another cluster called %s is connected to %s", name, s.GetCluster().GetName())
	case known == nil && len(s.GetSites().GetPeers()) >= ticket.MaxSites-1:
		return refuse(CodeConflict, "%s has joined %d sites already: remove one with holdfast site remove",
			s.GetCluster().GetName(), ticket.MaxSites-1)
	}
	return nil
}

func (a *applier) joinSite(c *pb.JoinSite) *Refused {
	sites, name := a.s.Sites, c.GetName()
	if refused := MayJoin(a.s, name, c.GetKey()); refused != nil {
		return refused
	}
	again := bytes.Equal(sites.GetPeers()[name].GetKey(), c.GetKey())
	if c.GetHash() != "" && !again && sites.GetInvitations()[c.GetHash()] <= a.c.GetTimeMs() {
		return refuse(CodeConflict, "the token was used already, or has expired: make another with holdfast site join")
	}
	delete(sites.Invitations, c.GetHash())
	if !again {
		if sites.Peers == nil {
			sites.Peers = map[string]*pb.Site{}
		}
		sites.Peers[name] = &pb.Site{
			Key: c.GetKey(), Voter: Voter(name, c.GetKey()), ChangedMs: a.c.GetTimeMs(),
			Role: sites.Peers[name].GetRole(),
		}
		a.siteEvent(v1.Severity_SEVERITY_INFORMATION, "site.joined", "", "site %s has joined", name)
	}
	sites.Peers[name].Addresses = c.GetAddresses()
	return nil
}

func noSite(name string) *Refused {
	return refuse(CodeNotFound, "there is no other site %s: holdfast site list shows all", name)
}

func (a *applier) removeSite(name string) *Refused {
	if a.s.Sites.GetPeers()[name] == nil {
		return noSite(name)
	}
	for g := range values(a.s.GetGroups()) {
		if slices.Contains(g.GetClusterList(), name) {
			return refuse(CodeConflict, "group %s has %s on its clusterList: take it off first", g.GetName(), name)
		}
	}
	delete(a.s.Sites.Peers, name)
	a.siteEvent(v1.Severity_SEVERITY_INFORMATION, "site.removed", "", "site %s was removed", name)
	return nil
}

func (a *applier) setSiteAddresses(c *pb.SiteAddresses) *Refused {
	switch peer := a.s.Sites.GetPeers()[c.GetName()]; {
	case c.GetName() == "":
		a.s.Sites.Addresses = c.GetAddresses()
	case peer == nil:
		return noSite(c.GetName())
	default:
		peer.Addresses = c.GetAddresses()
	}
	return nil
}

func (a *applier) doubtTickets() {
	a.s.Sites.Doubts++
	for _, t := range a.s.Sites.GetTickets() {
		t.Force = false // the person who has ordered it knew nothing of what has happened since
	}
}

func (a *applier) forceTicket(group string) *Refused {
	if refused := MayForce(a.s, group); refused != nil {
		return refused
	}
	forced := proto.CloneOf(a.s.Sites.GetTickets()[group])
	if forced == nil {
		forced = &pb.Ticket{}
	}
	forced.Force = true
	forced.Overruled = forced.Overruled || ProvisionalSite(a.s, group) != ""
	a.setTicket(group, forced)
	a.siteEvent(v1.Severity_SEVERITY_WARNING, "site.takeover", group,
		"an administrator takes %s over without the other sites", group)
	return nil
}

func (a *applier) setTicket(group string, t *pb.Ticket) {
	if a.s.Sites.Tickets == nil {
		a.s.Sites.Tickets = map[string]*pb.Ticket{}
	}
	before, after := TicketValue(a.s, group), ValueOf(t)
	if IsLapsing(t) && !IsLapsing(a.s.Sites.Tickets[group]) {
		a.siteEvent(v1.Severity_SEVERITY_WARNING, "site.failover", group,
			"this site can neither run %s nor hand it over, and leaves its ticket to another", group)
	}
	a.s.Sites.Tickets[group] = t
	switch holder := HolderOf(after); {
	case holder == "" || after.GetTerm() == before.GetTerm():
	case HoldsTicket(a.s, group) && t.GetRecord().GetInherited():
		a.siteEvent(v1.Severity_SEVERITY_WARNING, "site.takeover", group,
			"this site takes %s over, because site %s no longer renews its ticket", group, HolderOf(before))
	default:
		a.siteEvent(v1.Severity_SEVERITY_INFORMATION, "site.ticket", group,
			"site %s has the ticket of %s", holder, group)
	}
}

func (a *applier) sitesProgress(c *pb.SitesProgress) *Refused {
	if c.GetBaseRevision() != a.s.Sites.GetRevision() {
		return refuse(CodeStale, "the sites have changed meanwhile")
	}
	for _, name := range SortedKeys(c.GetPeers()) {
		a.updateSite(name, proto.CloneOf(c.GetPeers()[name]))
	}
	for _, group := range SortedKeys(c.GetTickets()) {
		a.setTicket(group, proto.CloneOf(c.GetTickets()[group]))
	}
	for _, move := range c.GetMoves() {
		if op := MoveOf(a.s, move.GetGroup()); op != nil && op.GetId() == move.GetId() {
			a.endOperation(op, move.GetState(), move.GetMessage())
		}
	}
	for _, op := range c.GetBegin() {
		refused := a.operate(&pb.Operate{Operation: op}) // the group may be gone, which the leader then sees
		if refused == nil && op.GetKind() == v1.OperationKind_OPERATION_KIND_SITE_SWITCH {
			a.siteEvent(v1.Severity_SEVERITY_WARNING, "site.failover", op.GetGroup(), "%s moves to site %s: %s",
				op.GetGroup(), op.GetSite(), op.GetMessage())
		}
	}
	return nil
}

func (a *applier) updateSite(name string, now *pb.Site) {
	before := a.s.Sites.GetPeers()[name]
	if before == nil {
		return
	}
	a.s.Sites.Peers[name], now.ChangedMs = now, before.GetChangedMs()
	a.tellOfNewSiteKey(name, before, now)
	if now.GetConnected() == before.GetConnected() {
		return
	}
	now.ChangedMs = a.c.GetTimeMs()
	if now.GetConnected() {
		a.siteEvent(v1.Severity_SEVERITY_INFORMATION, "site.connected", "", "site %s is connected", name)
	} else {
		a.siteEvent(v1.Severity_SEVERITY_WARNING, "site.lost", "", "site %s does not answer", name)
	}
}

func (a *applier) siteEvent(severity v1.Severity, code, group, format string, args ...any) {
	a.event(&v1.Event{Severity: severity, Code: code, Group: group, Message: fmt.Sprintf(format, args...)})
}
