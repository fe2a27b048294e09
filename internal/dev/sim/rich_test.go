package sim

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// TestRichConfigurations: groups of all kinds are drawn, and depend on each other in all ways that are legal.
func TestRichConfigurations(t *testing.T) {
	seen := map[string]int{}
	note := func(what string, is bool) {
		if is {
			seen[what]++
		}
	}
	for seed := range uint64(400) {
		o := Swarm(seed)
		cfg := configuration(o, newRand(o.Seed, "configuration"))
		enrich(o, cfg)
		note("plain", !o.Rich)
		for _, g := range cfg.GetGroups() {
			note("parallel", g.GetParallel())
			note("hybrid", g.GetHybrid())
			note("zones", !g.GetHybrid() && len(g.GetSystemZones()) > 0)
			note("load", g.GetLoad()["cpu"] > 0)
			note("prerequisites", len(g.GetPrerequisites()) > 0)
			note("failback", g.GetFailback() == v1.Failback_FAILBACK_AUTOMATIC)
			note("triggers", len(g.GetTriggersEnabled()) > 0)
			for _, d := range g.GetDependsOn() {
				note(strings.ToLower(d.GetCategory().String()+" "+d.GetLocation().String()+" "+d.GetRigidity().String()), true)
			}
		}
	}
	for _, want := range []string{"plain", "parallel", "hybrid", "zones", "load", "prerequisites", "failback", "triggers",
		"online local soft", "online local firm", "online local hard", "online global soft", "online global firm", "online remote soft", "online remote firm", "offline local rigidity_unspecified"} {
		if seen[want] == 0 {
			t.Errorf("never drawn: %s", want)
		}
	}
	t.Log(seen)
}

// TestRichChecksFind: the checks of groups of all kinds see what is wrong.
func TestRichChecksFind(t *testing.T) {
	o := Options{Seed: 1, Nodes: 2, Links: 1, Groups: 2, Peerinact: 1e9}
	cfg := configuration(o, newRand(1, "configuration"))
	for _, n := range cfg.GetNodes() {
		n.Capacity = map[string]int64{"cpu": 10}
	}
	db, web := cfg.Groups[0], cfg.Groups[1]
	for _, g := range cfg.GetGroups() {
		g.SystemList, g.Load = []string{"n1", "n2"}, map[string]int64{"cpu": 6}
	}
	web.DependsOn = []*v1.GroupDependency{{Group: db.GetName(), Category: v1.GroupDependency_ONLINE, Location: v1.GroupDependency_LOCAL, Rigidity: v1.GroupDependency_FIRM}}
	cfg.Cluster.MinimumResidence = durationpb.New(1e9)
	s, err := state.Initial(cfg)
	if err != nil {
		t.Fatal(err)
	}
	k := &checker{c: &cluster{config: cfg}}
	on := func(g *v1.Group, node string) {
		for n, place := range s.GroupStatus[g.GetName()].Nodes {
			if place.Want = v1.Want_WANT_OFFLINE; n == node {
				place.Want = v1.Want_WANT_ONLINE
			}
		}
	}
	on(web, "n1")
	if k.brokenDependency(s, web) == "" {
		t.Error("web without db was not found")
	}
	on(db, "n2")
	if k.brokenDependency(s, web) == "" || k.overloaded(s) != "" {
		t.Error("web and db on two nodes")
	}
	on(db, "n1")
	if k.brokenDependency(s, web) != "" || k.overloaded(s) == "" {
		t.Error("web and db on one node without room for both")
	}
	if !missing(s, &v1.Group{Name: "none", SystemList: []string{"n1"}}) || missing(s, web) {
		t.Error("what is missing")
	}
}
