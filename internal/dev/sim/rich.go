package sim

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
)

// Half of the seeds run groups of all kinds: parallel and hybrid ones, groups that depend on each
// other, that have loads, priorities, retries, triggers, and that a package made. What can be online
// then is a matter of judgement: the planner's forecast says what keeps a group offline, and the checker
// takes nothing else for an answer than room and dependencies.

// enrich the groups of a configuration.
func enrich(o Options, cfg *v1.Configuration) {
	if !o.Rich {
		return
	}
	r := newRand(o.Seed, "rich")
	cfg.Cluster.MinimumResidence = durationpb.New(between(r, time.Second, 20*time.Second))
	capacity := r.IntN(2) == 0
	for _, n := range cfg.GetNodes() {
		if capacity {
			n.Capacity = map[string]int64{"cpu": int64(60 + r.IntN(100))}
			n.Limits = map[string]int64{"licence": int64(1 + r.IntN(4))}
		}
	}
	for _, g := range cfg.GetGroups() {
		kindOf(r, cfg, g)
		if capacity {
			g.Load = map[string]int64{"cpu": int64(r.IntN(60))}
			if r.IntN(3) == 0 {
				g.Prerequisites = map[string]int64{"licence": 1}
			}
		}
		g.FailOverPolicy = v1.FailOverPolicy(r.IntN(5))
		g.DragPriority = uint32(r.IntN(3))
		g.AutoFailOver = proto.Uint32(pick(r, uint32(0), 1, 1, 1, 2))
		g.OnlineRetryLimit = proto.Uint32(uint32(r.IntN(3)))
		if g.Failback = v1.Failback_FAILBACK_MANUAL; r.IntN(3) == 0 && !g.GetParallel() {
			g.Failback = v1.Failback_FAILBACK_AUTOMATIC
		}
		if r.IntN(3) == 0 {
			g.AutoClearLimit, g.AutoClearInterval = proto.Uint32(uint32(r.IntN(3))), durationpb.New(5*time.Second)
		}
		if r.IntN(3) == 0 {
			g.TriggersEnabled = []string{"preonline", "preoffline", "postonline"}[:1+r.IntN(3)]
			g.PreOnlineTimeout, g.PreOfflineTimeout = durationpb.New(time.Second), durationpb.New(time.Second)
			if newRand(o.Seed, "veto of "+g.GetName()).IntN(2) == 0 {
				g.PreOnlineVeto, g.PreOnlineTimeout = new(true), durationpb.New(3*time.Second)
			}
		}
		for _, res := range g.GetResources() {
			if r.IntN(5) == 0 {
				res.Critical = proto.Bool(false)
			}
		}
	}
	depend(r, cfg)
}

func kindOf(r *rand.Rand, cfg *v1.Configuration, g *v1.Group) {
	switch r.IntN(5) {
	case 0:
		g.Parallel = true
	case 1:
		g.SystemZones = map[string]uint32{}
		for _, n := range g.GetSystemList() {
			g.SystemZones[n] = uint32(r.IntN(2))
		}
		g.Hybrid = r.IntN(2) == 0
	}
}

// depend has groups depend on earlier ones, as far as that is legal.
func depend(r *rand.Rand, cfg *v1.Configuration) {
	faults := len(config.Check(cfg, nil))
	for i, g := range cfg.GetGroups() {
		if i == 0 {
			continue
		}
		if r.IntN(2) == 0 {
			hint(g, cfg.Groups[i-1])
			continue
		}
		d := &v1.GroupDependency{Group: cfg.Groups[r.IntN(i)].GetName(), Category: v1.GroupDependency_ONLINE,
			Location: v1.GroupDependency_Location(1 + r.IntN(3)), Rigidity: v1.GroupDependency_Rigidity(1 + r.IntN(3))}
		if r.IntN(5) == 0 {
			d.Category, d.Location, d.Rigidity = v1.GroupDependency_OFFLINE, v1.GroupDependency_LOCAL, v1.GroupDependency_RIGIDITY_UNSPECIFIED
		}
		if g.DependsOn = []*v1.GroupDependency{d}; len(config.Check(cfg, nil)) > faults {
			g.DependsOn = nil
		}
	}
}

// hint ties some of the independent groups loosely to another one. The judges ask the same of them as of any group.
func hint(g, other *v1.Group) {
	if g.GetPackage() != nil {
		return
	}
	if len(g.GetSystemList())%2 == 0 {
		g.StartsAfter = []string{other.GetName()}
	} else {
		g.PrefersNodeOf = other.GetName()
	}
}

// missing: an instance of the group is wanted online nowhere.
func missing(s *pb.State, g *v1.Group) bool {
	home := map[string]bool{}
	for _, n := range g.GetSystemList() {
		key := state.InstanceAt(g, n)
		home[key] = home[key] || s.GetGroupStatus()[g.GetName()].GetNodes()[n].GetWant() == v1.Want_WANT_ONLINE
	}
	return slices.Contains(slices.Collect(maps.Values(home)), false)
}

// richSettled is L2 for groups of all kinds; empty: each is as it must be.
func (k *checker) richSettled(s *pb.State) string {
	env := planner.Env{Seeded: true, ClockMs: s.GetClockMs()}
	for _, g := range k.c.config.GetGroups() {
		name := g.GetName()
		for node, on := range s.GetGroupStatus()[name].GetNodes() {
			if why := k.placeSettled(g, node, on); why != "" {
				return why
			}
		}
		if book := state.Book(s.GetGroupStatus()[name], ""); book.GetTrigger() != 0 {
			return fmt.Sprintf("group %s waits for a trigger", name)
		}
		homes := map[string]int{}
		for node, on := range s.GetGroupStatus()[name].GetNodes() {
			if on.GetWant() == v1.Want_WANT_ONLINE {
				homes[state.InstanceAt(g, node)]++
			}
		}
		for _, n := range planner.Forecast(s, env, name).GetNodes() {
			switch at := homes[state.InstanceAt(g, n.GetNode())]; {
			case at > 1:
				return fmt.Sprintf("group %s is wanted online %d times", name, at)
			case at == 0 && !reasonable(n.GetRejected()) && !reasonable(k.refused(s, name)):
				return fmt.Sprintf("group %s is offline though %s could run it (%s): %s", name, n.GetNode(), n.GetRejected(),
					state.Book(s.GetGroupStatus()[name], state.InstanceAt(g, n.GetNode())).GetWaiting())
			}
		}
		if why := k.brokenDependency(s, g); why != "" {
			return why
		}
	}
	return k.overloaded(s)
}

// refused is what an administrator was told who has asked for the group since all is well: what had failed before may lack room, too.
func (k *checker) refused(s *pb.State, group string) (why string) {
	for _, op := range s.GetOperations() {
		if op.GetId() >= k.healed && op.GetGroup() == group && op.GetKind() == v1.OperationKind_OPERATION_KIND_GROUP_ONLINE && op.GetState() == v1.OperationState_OPERATION_STATE_FAILED {
			why = op.GetMessage()
		}
	}
	return why
}

// reasonable: room, other groups and the bounds of sites may keep one offline when all is well.
func reasonable(rejected string) bool {
	return slices.ContainsFunc([]string{" needs ", " requires ", " gives way to ", " only by hand: "}, func(s string) bool { return strings.Contains(rejected, s) })
}

// placeSettled: what runs on a node is what is wanted there, and what the state believes.
func (k *checker) placeSettled(g *v1.Group, node string, on *pb.GroupOnNode) string {
	for _, r := range g.GetResources() {
		if persistent(r.GetName()) {
			continue
		}
		want, single := on.GetResourceWants()[r.GetName()]
		if !single {
			want = on.GetWant()
		}
		alive := k.c.byName[node].host.service(g.GetName(), r.GetName()).alive
		believed := on.GetResources()[r.GetName()].GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE
		if alive != believed {
			return fmt.Sprintf("group %s: %s runs on %s: %v, and the state has %v", g.GetName(), r.GetName(), node, alive, on.GetResources()[r.GetName()])
		}
		if alive != (want == v1.Want_WANT_ONLINE) {
			return fmt.Sprintf("group %s: %s runs on %s: %v, and %v is wanted", g.GetName(), r.GetName(), node, alive, want)
		}
	}
	return ""
}

// brokenDependency of a group that is online, other than soft ones, which may be.
func (k *checker) brokenDependency(s *pb.State, g *v1.Group) string {
	for at, on := range s.GetGroupStatus()[g.GetName()].GetNodes() {
		if on.GetWant() != v1.Want_WANT_ONLINE {
			continue
		}
		for _, d := range g.GetDependsOn() {
			held := false
			for n, child := range s.GetGroupStatus()[d.GetGroup()].GetNodes() {
				there := d.GetLocation() == v1.GroupDependency_GLOBAL || (d.GetLocation() == v1.GroupDependency_REMOTE) != (n == at)
				held = held || there && child.GetWant() == v1.Want_WANT_ONLINE
			}
			offline := d.GetCategory() == v1.GroupDependency_OFFLINE
			if held == offline && (offline || d.GetRigidity() != v1.GroupDependency_SOFT) {
				return fmt.Sprintf("group %s is online on %s against its dependency %v", g.GetName(), at, d)
			}
		}
	}
	return ""
}

// overloaded: groups that are wanted online on a node take more than it has.
func (k *checker) overloaded(s *pb.State) string {
	for _, n := range k.c.config.GetNodes() {
		load, licences := int64(0), int64(0)
		for _, g := range k.c.config.GetGroups() {
			if s.GetGroupStatus()[g.GetName()].GetNodes()[n.GetName()].GetWant() == v1.Want_WANT_ONLINE {
				load += g.GetLoad()["cpu"]
				licences += g.GetPrerequisites()["licence"]
			}
		}
		if n.GetCapacity() != nil && (load > n.GetCapacity()["cpu"] || licences > n.GetLimits()["licence"]) {
			return fmt.Sprintf("groups on %s take %d of %d and %d licences of %d", n.GetName(), load, n.GetCapacity()["cpu"], licences, n.GetLimits()["licence"])
		}
	}
	return ""
}

// quietTime is how long a cluster without faults is watched: longer than any residence and interval of these groups.
const quietTime = 45 * time.Second

// mostMoves of a group in that time: home by failback, and after a group that it depends on.
const mostMoves = 3

// calmStays is L4: without faults groups come to rest, and do not go to and fro.
func (c *cluster) calmStays() {
	first := c.check.newest.GetNextDecision()
	for end := c.now + quietTime; c.failed == nil && c.now < end; {
		c.runUntil(c.now + 5*time.Second)
	}
	moves := map[string]int{}
	for _, d := range c.check.newest.GetDecisions() {
		if d.GetNumber() > first && strings.HasPrefix(d.GetAction(), "online "+d.GetGroup()+" on ") {
			key := d.GetGroup()
			if g := c.check.newest.GetGroups()[key]; g != nil {
				key += "/" + state.InstanceAt(g, d.GetNode())
			}
			if moves[key]++; moves[key] > mostMoves {
				c.fail("L4", "%s was brought online %d times in %v without faults: %v", key, moves[key], quietTime, d)
			}
		}
	}
}
