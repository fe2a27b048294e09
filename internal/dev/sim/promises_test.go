package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

// Each run spoils one thing, asks what survives the loss of a group's node, and then crashes that node.
func TestPromisesComeTrue(t *testing.T) {
	for _, shape := range [][2]int{{2, 0}, {2, 1}, {2, 3}, {3, 0}, {4, 1}, {5, 0}} {
		for seed, spoil := range []string{
			"wait 1ms", "disk n2 full for 9h", "disk n2 hang for 9h", "point-down p1 for 9h", "freeze g1", "freeze n2",
			"switching g1 off", "agents n2 online-fails for 9h", "crash n2",
		} {
			if shape[1] == 0 && strings.HasPrefix(spoil, "point") {
				continue
			}
			t.Run(fmt.Sprint(shape, spoil), func(t *testing.T) {
				defer useSeed(uint64(seed))()
				s := drillingCluster(t, uint64(seed), shape[0], shape[1], spoil)
				promise := s.c.promise(t, "g1", "n1")
				s.do(t, "crash n1\nwait 30s")
				survived := slices.ContainsFunc(s.c.nodes[1:], func(n *node) bool {
					return n.up && n.host.service("g1", "g1-a").alive
				})
				holds := promise.GetState() == v1.Assurance_ASSURANCE_HOLDS
				// The planner tries n2 first, and a larger cluster then has another node.
				mayBeLucky := shape[0] > 2 && strings.Contains(spoil, "n2 ")
				switch {
				case promise.GetState() == v1.Assurance_ASSURANCE_UNPROVEN:
					t.Errorf("unproven at rest: %v", promise)
				case holds && !survived, !holds && survived && !mayBeLucky:
					t.Errorf("survived: %v, after %v\n%s", survived, promise, s.told())
				}
			})
		}
	}
}

func drillingCluster(t *testing.T, seed uint64, nodes, points int, spoil string) *script {
	o := Options{Seed: seed, Nodes: nodes, Points: points, Links: 2, Groups: 1, Peerinact: time.Second,
		DiskSync: time.Millisecond, Calm: true}
	cfg := scriptConfiguration(o)
	cfg.Types[0].Bundled, cfg.Types[0].SupportedActions = true, []string{agent.DrillAction}
	s := &script{c: newClusterOf(o, cfg)}
	s.c.verbose = &s.story
	if !strings.HasPrefix(spoil, "agents") { // the second drill is an hour away
		s.do(t, "wait 10s")
	}
	s.do(t, spoil+"\nwait 40s")
	return s
}

// promise asks the first node.
func (c *cluster) promise(t *testing.T, group, lost string) *v1.Promise {
	n := c.nodes[0]
	if !n.guard.LeaseHeld(n.local()) {
		return &v1.Promise{State: v1.Assurance_ASSURANCE_BROKEN} // the group has stopped already
	}
	for _, p := range health.Promises(c.facts(), planner.Env{Seeded: true, ClockMs: n.engine.ClockMs()}, lost) {
		if p.GetGroup() == group {
			return p
		}
	}
	t.Fatalf("%s does not run on %s", group, lost)
	return nil
}

// facts of the first node. What clusterd would add to those of its engine comes from the simulated machines.
func (c *cluster) facts() *health.Facts {
	n := c.nodes[0]
	f := &health.Facts{State: proto.CloneOf(n.engine.State()), Now: time.UnixMilli(0),
		Local: &health.Local{Node: n.name, Leader: n.engine.Leader(), Lease: health.Lease{Held: true}}}
	for _, p := range n.engine.PointStatus() {
		f.Local.Points = append(f.Local.Points, health.PointStatus{Name: p.Name, Reachable: p.Reachable})
	}
	f.Standings = map[string]*statepb.Standing{}
	for _, other := range c.nodes {
		f.Standings[other.name] = &statepb.Standing{ProtocolMax: state.HealthProtocol, CertificateEndsMs: 1}
		if other.disk.full || other.disk.hung {
			trouble := health.Reported{Code: health.StoreUnwritable, Node: other.name, Message: "no write"}
			f.Local.Conditions = append(f.Local.Conditions, trouble)
		}
	}
	return f
}
