package state

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// LeaderType is the bundled type whose resource makes its group a leader group.
const LeaderType = "Leader"

// BidTimeout is how long a ballot waits for a copy by default.
const BidTimeout = 30 * time.Second

// LossLimit is the default of that attribute, for agents whose positions count bytes.
const LossLimit = 1 << 20

// LeadProtocol is the version of the protocol from which on all members keep and obey [pb.Lead] and [pb.CatchUp].
const LeadProtocol = 3

// positionProtocol is the first in which a leader's report itself moves the position of [pb.Lead].
const positionProtocol = 4

// LeaderOf returns the resource of type Leader of a group; nil: it has none.
func LeaderOf(g *v1.Group) *v1.Resource {
	for _, r := range g.GetResources() {
		// A cluster may have a type of its own with that name.
		if r.GetType() == LeaderType && r.GetAttributes()["Resource"] != "" {
			return r
		}
	}
	return nil
}

// Election is what a leader group asks of a ballot.
type Election struct {
	// Leader names the group's resource of type Leader, and Promotes the resource that this promotes.
	Leader, Promotes string
	// MinCandidates is how many copies, the winner included, must be known not to be ahead of the winner; 0: not given.
	MinCandidates int
	Timeout       time.Duration
	// Replication is unspecified if the database's own settings decide.
	Replication v1.Replication
	// LossLimit is how far a winner may be behind the last leader's last report, if HasLossLimit.
	LossLimit    uint64
	HasLossLimit bool
}

// Replications are the values of the attribute Replication of a Leader.
var Replications = map[string]v1.Replication{
	"asynchronous": v1.Replication_REPLICATION_ASYNCHRONOUS,
	"synchronous":  v1.Replication_REPLICATION_SYNCHRONOUS,
	"strict":       v1.Replication_REPLICATION_STRICT,
}

// Synchronous reports whether commits wait for followers that the cluster names.
func Synchronous(r v1.Replication) bool {
	return r == v1.Replication_REPLICATION_SYNCHRONOUS || r == v1.Replication_REPLICATION_STRICT
}

// ElectionOf returns nil unless g is a leader group whose Leader the cluster manages.
func ElectionOf(g *v1.Group) *Election {
	r := LeaderOf(g)
	if r == nil || !Enabled(r) || r.GetMonitorOnly() {
		return nil
	}
	a := r.GetAttributes()
	e := &Election{Leader: r.GetName(), Promotes: a["Resource"], Timeout: BidTimeout,
		Replication: Replications[strings.ToLower(a["Replication"])]}
	if n, err := strconv.Atoi(a["MinCandidates"]); err == nil {
		e.MinCandidates = n
	}
	if d, err := time.ParseDuration(a["BidTimeout"]); err == nil {
		e.Timeout = d
	}
	if n, err := human.ParseSize(a["LossLimit"]); err == nil {
		e.LossLimit, e.HasLossLimit = uint64(n), true
	}
	return e
}

// CopiesOf returns the group of the copies that a leader group promotes, and their resource; nil: there is none.
func CopiesOf(s *pb.State, g *v1.Group) (*v1.Group, *v1.Resource) {
	name := LeaderOf(g).GetAttributes()["Resource"]
	for _, d := range g.GetDependsOn() {
		copies := s.GetGroups()[d.GetGroup()]
		for _, r := range copies.GetResources() {
			if r.GetName() == name {
				return copies, r
			}
		}
	}
	return nil, nil
}

// Outsiders returns the nodes that have a copy and may not lead. They bid all the same, in the status of the copy.
// OCF agents tell nothing of their data, so their copies have no outsiders.
func Outsiders(s *pb.State, g *v1.Group) (nodes []string) {
	copies, r := CopiesOf(s, g)
	if s.GetProtocol() < LeadProtocol || s.GetTypes()[r.GetType()].GetOcf() != nil {
		return nil
	}
	for _, node := range copies.GetSystemList() {
		if !slices.Contains(g.GetSystemList(), node) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// restoredLead is what still holds of a leader after a restore: other leaders may have followed it since the backup.
func restoredLead(l *pb.Lead) *pb.Lead {
	if l == nil {
		return nil
	}
	return &pb.Lead{Generation: l.GetGeneration(), Position: l.GetPosition(), IssuedGeneration: l.GetIssuedGeneration(),
		Replication: v1.Replication_REPLICATION_UNMANAGED}
}

// notePosition takes the position that a leader has just reported into its record. That can't be left to the planner:
// the next report may replace this one before a plan is committed, and a ballot would then underrate the loss.
func (a *applier) notePosition(g *v1.Group, node string) {
	gs := a.s.GetGroupStatus()[g.GetName()]
	book, on := Book(gs, ""), gs.GetNodes()[node]
	lead := book.GetLead()
	if a.s.GetProtocol() < positionProtocol || lead.GetNode() != node || lead.GetEnded() {
		return
	}
	status := on.GetResources()[LeaderOf(g).GetName()]
	if on.GetWant() != v1.Want_WANT_ONLINE || status.GetState() != v1.ResourceState_RESOURCE_STATE_ONLINE {
		return
	}
	bid := status.GetBid()
	order := cmp.Or(cmp.Compare(bid.GetGeneration(), lead.GetGeneration()),
		cmp.Compare(bid.GetPosition(), lead.GetPosition()))
	if bid.GetRefusal() != "" || order <= 0 {
		return
	}
	book.Lead = proto.CloneOf(lead) // a simulation may share it
	book.Lead.Generation, book.Lead.Position = bid.GetGeneration(), bid.GetPosition()
	book.Lead.IssuedGeneration = max(lead.GetIssuedGeneration(), bid.GetGeneration())
}
