package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner"
)

// The third phase: people work on the cluster as the faults have left it. While machines fail nearly any outcome has an
// excuse; now none has.

// chores by the rules that they check. Each finds all groups online and leaves them so.
var chores = map[string]func(*admin){
	"W1": (*admin).workByHand,
	"W2": (*admin).correctMistake,
	"W3": (*admin).outliveCause,
	"W4": (*admin).evacuate,
	"W5": (*admin).replaceDaemons,
	"W6": (*admin).gateByTrigger,
}

// people draws the chores of a seed with plain groups. In one seed of four, configurations are also wrong for a while
// amid the faults.
func (o *Options) people() (faults []Fault) {
	r := newRand(o.Seed, "people")
	if all := sortedKeys(chores); !o.Rich {
		o.Chores = []string{pick(r, all...), pick(r, all...)}
	}
	if r.IntN(4) > 0 {
		return nil
	}
	for at := 3 * time.Second; at < o.Chaos; at += between(r, time.Second, 10*time.Second) {
		faults = append(faults,
			Fault{at, fmt.Sprintf("edit %s %s", aGroup(o, r), pick(r, "start-typo", "monitor-typo", "right"))})
	}
	return faults
}

// mistakes are attributes that the simulated agents stumble over.
var mistakes = map[string]map[string]string{
	"right":        nil,
	"start-typo":   {"Start": "typo"},
	"monitor-typo": {"Monitor": "typo"},
	"monitor-lies": {"Monitor": "true"},
}

var simAttributes = []*v1.Attribute{{Name: "Start", Default: "start"},
	{Name: "Monitor", Default: "monitor", Looks: true}}

func withMistake(name string) func(*v1.Group) {
	return func(g *v1.Group) { g.Resources[0].Attributes = mistakes[name] }
}

func (c *cluster) edit(group, mistake string) error {
	i := slices.IndexFunc(c.config.GetGroups(), func(g *v1.Group) bool { return g.GetName() == group })
	if _, known := mistakes[mistake]; i < 0 || !known || c.check.newest == nil {
		return fmt.Errorf("edit G %v, in a cluster that has started", sortedKeys(mistakes))
	}
	return c.reconfigure(c.config.Groups[i], withMistake(mistake))
}

// reconfigure replaces a group by a changed copy of g. Without a change it removes the group.
func (c *cluster) reconfigure(g *v1.Group, change func(*v1.Group)) error {
	cfg := state.Configuration(c.check.newest)
	cfg.Groups = slices.DeleteFunc(cfg.Groups, func(x *v1.Group) bool { return x.GetName() == g.GetName() })
	if change != nil {
		g = proto.CloneOf(g)
		change(g)
		cfg.Groups = append(cfg.Groups, g)
	}
	x := &pb.Configure{BaseRevision: cfg.GetRevision(), Configuration: cfg}
	return c.ask(&pb.Command{Change: &pb.Command_Configure{Configure: x}})
}

// leftWrong names a group whose mistake is not corrected yet; empty: there is none.
func (c *cluster) leftWrong() string {
	for _, name := range state.SortedKeys(c.check.newest.GetGroups()) {
		g := c.check.newest.Groups[name]
		if len(g.Resources[0].GetAttributes()) > 0 && state.LeaderOf(g) == nil {
			return name
		}
	}
	return ""
}

func (c *cluster) doChores() {
	a := &admin{cluster: c, r: newRand(c.o.Seed, "chores")}
	for _, a.rule = range c.o.Chores {
		if c.failed != nil {
			return
		}
		a.tidyUp()
		a.g = pick(a.r, c.config.GetGroups()...)
		c.tell("--", "chore %s with %s", a.rule, a.g.GetName())
		c.count("chore." + a.rule)
		chores[a.rule](a)
		a.awaitWell(promptly, "the work")
	}
}

// tidyUp takes back freezes, faults and changes.
func (a *admin) tidyUp() {
	for _, n := range a.nodes {
		if a.state().GetNodes()[n.name].GetFrozen() {
			a.say("unfreeze %s", n.name)
		}
	}
	for _, a.g = range a.config.GetGroups() {
		if !proto.Equal(a.g, a.state().GetGroups()[a.g.GetName()]) {
			a.apply("the original", withMistake("right"))
		}
		a.say("clear %s", a.g.GetName())
	}
	a.runUntil(a.now + 2*time.Second)
	a.awaitWell(promptly, "tidying up")
}

// workByHand is W1.
func (a *admin) workByHand() {
	g, n := a.g.GetName(), a.aListedNode()
	a.must("offline")
	part := n.host.service(g, a.parts()[0].GetName())
	n.host.set(part, true, "by hand")
	before := a.cover["service.changed"]
	a.say("probe %s", g)
	if len(a.parts()) > 1 {
		shown := func() bool { return a.book().GetLeftInPart() || strings.Contains(a.book().GetWaiting(), "in part") }
		a.expect(a.within(promptly, shown), "it is shown as partial")
	}
	a.runUntil(a.now + 3*time.Second)
	a.expect(a.cover["service.changed"] == before,
		"nothing starts or stops after %s was started by hand", part.resource)
	a.must("online")
	a.expect(a.home(a.g) == n.name, "the rest comes up on %s", n.name)
}

// correctMistake is W2.
func (a *admin) correctMistake() {
	g, mistake := a.g.GetName(), pick(a.r, "start-typo", "monitor-typo", "monitor-lies")
	a.must("offline")
	if a.r.IntN(2) == 0 { // the group is new, and wrong from the beginning
		a.apply("without the group", nil)
	}
	a.apply(mistake, withMistake(mistake))
	a.runUntil(a.now + upTo(a.r, 5*time.Second))
	a.operate("%s %s", pick(a.r, "online", "offline"), g) // it may fail, but it has to end
	a.apply("the correction", withMistake("right"))
	a.runUntil(a.now + 10*time.Second)
	if mistake == "monitor-lies" { // what seemed to run is found gone, which is a fault
		a.say("clear %s", g)
	}
	a.must("online")
}

// outliveCause is W3.
func (a *admin) outliveCause() {
	g, retries := a.g.GetName(), a.r.IntN(3)
	a.must("offline")
	a.apply(fmt.Sprintf("onlineRetryLimit %d", retries),
		func(g *v1.Group) { g.OnlineRetryLimit = new(uint32(retries)) })
	a.startsFail(true)
	first := a.state().GetNextDecision()
	a.operate("online %s", g)
	a.expect(a.within(2*time.Minute, func() bool { return a.book().GetNoTarget() }), "it is given up")
	tries := map[string]int{}
	for _, d := range a.state().GetDecisions() {
		if d.GetNumber() > first {
			tries[d.GetAction()]++
		}
	}
	for _, n := range a.g.GetSystemList() {
		got := tries["online "+g+" on "+n]
		a.expect(got == 1+retries, "it is tried %d times on %s, not %d times", 1+retries, n, got)
	}
	a.startsFail(false)
	if a.r.IntN(3) == 0 {
		a.awaitWell(30*time.Second+promptly, "the cause has passed")
		return
	}
	a.say("clear %s", g)
}

// evacuate is W4.
func (a *admin) evacuate() {
	g, from := a.g.GetName(), a.home(a.g)
	if child := a.config.Groups[0]; child != a.g {
		from = a.home(child)
		a.apply("a dependency on "+child.GetName(), func(g *v1.Group) {
			g.DependsOn = []*v1.GroupDependency{{Group: child.GetName(), Category: v1.GroupDependency_ONLINE,
				Location: v1.GroupDependency_GLOBAL, Rigidity: v1.GroupDependency_FIRM}}
		})
	}
	a.say("switching %s %s", g, pick(a.r, "on", "off"))
	a.startsFail(a.r.IntN(3) == 0)
	if a.operate("evacuate %s", from) {
		for _, other := range a.config.GetGroups() {
			a.expect(a.online(a.state(), other) && a.home(other) != from, "%s runs elsewhere", other.GetName())
		}
	}
	a.startsFail(false)
	a.say("switching %s on", g)
	a.say("clear %s", g)
}

// replaceDaemons is W5.
func (a *admin) replaceDaemons() {
	n, before := a.byName[a.home(a.g)], a.cover["service.changed"]
	if n == nil {
		return // tidyUp has reported it
	}
	a.say("stop %s detach", n.name)
	a.expect(a.within(promptly, func() bool { return n.left }), "%s leaves", n.name)
	a.runUntil(a.now + upTo(a.r, 3*a.longestPeerinact()))
	_ = n.boot() // a restart from the first phase may have been quicker
	a.awaitWell(a.patience(), "the start of "+n.name)
	a.expect(a.cover["service.changed"] == before, "no service stops or starts")
}

// gateByTrigger is W6.
func (a *admin) gateByTrigger() {
	g, list := a.g.GetName(), a.g.GetSystemList()
	a.must("offline")
	a.apply("a veto", func(g *v1.Group) {
		g.TriggersEnabled, g.PreOnlineVeto = []string{"preonline", "preoffline"}, new(true)
	})
	step := &v1.SimulateStep{Step: &v1.SimulateStep_Online{Online: &v1.GroupOnNodeName{Group: g}}}
	predicted := planner.Simulate(a.state(), planner.Env{Seeded: true},
		&v1.SimulateRequest{Steps: []*v1.SimulateStep{step}})
	moves := predicted.GetSteps()[0].GetMoves()
	a.expect(len(moves) == 1 && moves[0].GetAfter() == list[0], "a start on %s is predicted, not %v", list[0], moves)
	want := ""
	for _, n := range slices.Backward(list) {
		if a.byName[n].vetoes = a.r.IntN(2) == 0; !a.byName[n].vetoes {
			want = n
		}
	}
	done := a.operate("online %s", g)
	a.expect(done == (want != "") && a.home(a.g) == want, "it runs on %q, the first node that agrees", want)
	for _, n := range a.nodes {
		n.vetoes = false
	}
	a.must("online")
}
