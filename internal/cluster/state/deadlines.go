package state

import (
	"fmt"
	"maps"
	"path"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Under the policy auto a ticket may be leased. Another site can then take it, so each node has a deadline.

// IsAutomatic says whether another site may take a group over by itself.
func IsAutomatic(g *v1.Group) bool { return IsGlobal(g) && g.GetClusterFailOverPolicy() == "auto" }

// StartsByItself says whether a group starts after a power cut of its whole cluster.
func StartsByItself(g *v1.Group) bool {
	return len(g.GetAutoStartList()) > 0 && (g.AutoStart == nil || g.GetAutoStart())
}

// WhyNeverAutomatic says why time is no proof that another site has stopped a group; empty: it is.
func WhyNeverAutomatic(types map[string]*v1.ResourceType, g *v1.Group) string {
	if Requirement(types, g) == v1.Takeover_TAKEOVER_TIME {
		return ""
	}
	return "it needs fencing before a takeover, and no site can fence another"
}

// ReplicasOf a group are those whose role it holds. Each is DISKGROUP or DISKGROUP/REPLICA.
func ReplicasOf(g *v1.Group) (replicas []string) {
	for _, role := range g.GetResources() {
		if role.GetType() == "ReplicaPrimary" {
			replicas = append(replicas, path.Join(role.GetAttributes()["DiskGroup"], role.GetAttributes()["Replica"]))
		}
	}
	slices.Sort(replicas)
	return slices.Compact(replicas)
}

// SameReplica says whether two names of [ReplicasOf] may mean one replica.
func SameReplica(a, b string) bool { return a == b || a == path.Dir(b) || b == path.Dir(a) }

// NeedsDeadline says whether a node may need more than its own lease to serve under a grant.
func NeedsDeadline(g *pb.TicketGrant) bool {
	return g.GetBasis() == pb.TicketGrant_BASIS_DEADLINE || g.GetBasis() == pb.TicketGrant_BASIS_UNPINNING
}

// IsLapsing says whether this site has stopped renewing its ticket, so that another one takes it.
func IsLapsing(t *pb.Ticket) bool {
	return t.GetLapsingTerm() != 0 && t.GetLapsingTerm() == ValueOf(t).GetTerm()
}

// TicketsOn a member, as it has reported them; nil: it has not, or is no member.
func TicketsOn(s *pb.State, node string) *pb.NodeTickets {
	report := s.GetSites().GetNodes()[node]
	if report == nil || report.GetRaftId() != MemberOf(s, node).GetRaftId() {
		return nil
	}
	return report
}

// ExpiredOn says whether a group's deadline has passed on a member.
func ExpiredOn(s *pb.State, group, node string) bool {
	_, expired := slices.BinarySearch(TicketsOn(s, node).GetExpired(), group)
	return expired
}

func expiredEverywhere(s *pb.State, g *v1.Group) bool {
	expired := 0
	for _, node := range g.GetSystemList() {
		if ExpiredOn(s, g.GetName(), node) {
			expired++
		} else if MemberOf(s, node) != nil {
			return false
		}
	}
	return expired > 0
}

// AwaitsRole says whether this site has inherited a ticket, and one of its replicas has yet to become the Primary.
func AwaitsRole(t *pb.Ticket, replica string) bool {
	record := t.GetRecord()
	return record.GetInherited() && t.GetReplicas()[replica].GetPrimaryInTerm() != record.GetAccepted().GetTerm()
}

func awaitedRole(t *pb.Ticket, g *v1.Group) string {
	if !t.GetRecord().GetInherited() {
		return ""
	}
	for _, replica := range ReplicasOf(g) {
		switch trouble := t.GetReplicas()[replica].GetTrouble(); {
		case t.GetReplicas()[replica] == nil || !AwaitsRole(t, replica):
		case trouble != "":
			return fmt.Sprintf("this site has its ticket, and has yet to take replica %s over: %s", replica, trouble)
		default:
			return "this site is taking replica " + replica + " over"
		}
	}
	return ""
}

// refuseWhileLeased refuses what keeps clusterd from renewing a ticket, or from changing its list.
func (a *applier) refuseWhileLeased() *Refused {
	for _, group := range SortedKeys(a.s.GetSites().GetTickets()) {
		t := a.s.Sites.Tickets[group]
		pledged := func(r *pb.TicketReplica) bool { return r.GetPledge() != 0 }
		hasPledge := HoldsTicket(a.s, group) && slices.ContainsFunc(slices.Collect(values(t.GetReplicas())), pledged)
		if hasPledge || NeedsDeadline(t.GetRecord().GetGrant()) {
			return refuse(CodeConflict, "another site may take %s over, so it runs only while clusterd does: "+
				"run holdfast group freeze %[1]s, and repeat this a moment later", group)
		}
	}
	return nil
}

func (a *applier) setNodeTickets(c *pb.NodeTickets) *Refused {
	node := c.GetNode()
	if m := MemberOf(a.s, node); m == nil || m.GetRaftId() != c.GetRaftId() {
		return refuse(CodeStale, "node %s is not a member", node)
	}
	for _, group := range c.GetExpired() {
		wanted := a.s.GetGroupStatus()[group].GetNodes()[node].GetWant() == v1.Want_WANT_ONLINE
		if wanted && !ExpiredOn(a.s, group, node) && !IsLapsing(a.s.Sites.GetTickets()[group]) {
			a.event(&v1.Event{
				Severity: v1.Severity_SEVERITY_ERROR, Code: "site.expired", Group: group, Node: node,
				Message: fmt.Sprintf("%s may not run on %s, which has not been able to renew its ticket", group, node),
			})
		}
	}
	if a.s.Sites.Nodes == nil {
		a.s.Sites.Nodes = map[string]*pb.NodeTickets{}
	}
	a.s.Sites.Nodes[node] = proto.CloneOf(c)
	maps.DeleteFunc(a.s.Sites.Nodes, func(name string, _ *pb.NodeTickets) bool { return a.s.GetNodes()[name] == nil })
	a.planChanged()
	return nil
}
