package planner

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
)

// smallSite has room for one of its global groups.
func smallSite(t testing.TB, holders map[string]string) *statepb.State {
	cfg := &v1.Configuration{
		Cluster: &v1.Cluster{Name: "west"},
		Nodes:   []*v1.Node{{Name: "n1", Capacity: map[string]int64{"memory": 16}}},
		Types:   []*v1.ResourceType{{Name: "any", Operations: v1.Operations_OPERATIONS_ON_OFF}},
	}
	tickets := map[string]*statepb.Ticket{}
	for _, name := range state.SortedKeys(holders) {
		cfg.Groups = append(cfg.Groups, &v1.Group{
			Name: name, SystemList: []string{"n1"}, ClusterList: []string{"east", "north", "west"},
			Load: map[string]int64{"memory": 12}, Resources: []*v1.Resource{{Name: name + "-server", Type: "any"}},
		})
		tickets[name] = &statepb.Ticket{Record: &statepb.TicketRecord{Accepted: &statepb.TicketValue{
			Term: 1, State: statepb.TicketValue_STATE_PINNED, Ballot: &statepb.TicketBallot{Voter: holders[name]},
		}}}
	}
	s, err := state.Initial(cfg)
	if err != nil {
		t.Fatal(err)
	}
	settle(s, Env{Seeded: true})
	s.Sites = &statepb.Sites{Tickets: tickets, Peers: map[string]*statepb.Site{"east": {}, "north": {}}}
	return s
}

func TestGroupsOfOneSiteShareTheRoom(t *testing.T) {
	s := smallSite(t, map[string]string{"db": "east", "mail": "north", "web": "east"})
	crowded := func() (names []string) {
		globals := Globals(s, Env{Seeded: true})
		for _, name := range state.SortedKeys(globals) {
			if g := globals[name]; g.CannotStart != "" {
				t.Fatalf("%s does not fit alone: %s", name, g.CannotStart)
			} else if g.Crowded != "" {
				names = append(names, name)
			}
		}
		return names
	}
	if got := crowded(); !slices.Equal(got, []string{"web"}) {
		t.Errorf("no room for %v", got)
	}
	s.Groups["web"].ClusterFailOverPolicy = new("auto")
	if got := crowded(); !slices.Equal(got, []string{"db"}) {
		t.Errorf("web comes by itself, and there is no room for %v", got)
	}
}

func TestGroupThatHasYetToStartKeepsItsRoom(t *testing.T) {
	s, env := smallSite(t, map[string]string{"db": "east", "web": "west"}), Env{Seeded: true}
	s.Sites.Voter = "west"
	const want = "db can't run beside web: "
	if got := Globals(s, env)["db"].Crowded; !strings.HasPrefix(got, want) {
		t.Errorf("after a loss: %q", got)
	}
	if got := Crowded(s, env, []string{"db"})["db"]; !strings.HasPrefix(got, want) {
		t.Errorf("in a plan: %q", got)
	}
	s.GroupStatus["web"].Instances = map[string]*statepb.Instance{"": {HeldOffline: true}}
	if got := Globals(s, env)["db"].Crowded; got != "" {
		t.Errorf("web is to stay offline: %q", got)
	}
}

func TestArrivalsGetRoomInTheirOrder(t *testing.T) {
	s := smallSite(t, map[string]string{"db": "east", "mail": "north", "web": "east"})
	got := Crowded(s, Env{Seeded: true}, []string{"mail", "unknown", "db", "mail"})
	names := slices.Collect(maps.Keys(got))
	if !slices.Equal(names, []string{"db"}) || !strings.HasPrefix(got["db"], "db can't run beside mail: ") {
		t.Error(got)
	}
}

// webGivesWay is a site with room for all, at which web must not run beside db.
func webGivesWay(t *testing.T) *statepb.State {
	s := smallSite(t, map[string]string{"db": "east", "web": "east"})
	s.Nodes["n1"].Capacity = nil
	s.Groups["db"].Load, s.Groups["web"].Load = nil, nil
	s.Groups["web"].DependsOn = []*v1.GroupDependency{{Group: "db", Category: v1.GroupDependency_OFFLINE}}
	return s
}

func TestGroupsThatExcludeEachOtherDoNotBothCome(t *testing.T) {
	s, env := webGivesWay(t), Env{Seeded: true}
	const want = "web can't run beside db: "
	if globals := Globals(s, env); globals["db"].Crowded != "" || !strings.HasPrefix(globals["web"].Crowded, want) {
		t.Errorf("after a loss: %+v", globals)
	}
	for _, order := range [][]string{{"db", "web"}, {"web", "db"}} {
		if got := Crowded(s, env, order); len(got) != 1 || !strings.HasPrefix(got["web"], want) {
			t.Errorf("%v: %v", order, got)
		}
	}
}

func TestArrivalNamesWhatGivesWay(t *testing.T) {
	s, env := webGivesWay(t), Env{Seeded: true}
	if got := Globals(s, env)["db"].Displaces; len(got) > 0 {
		t.Errorf("nothing runs, and db displaces %v", got)
	}
	s.Groups["web"].ClusterList = nil
	m := simulation{s: s, env: env}
	m.ask(&v1.Operation{Kind: model.OpOnline, Group: "web"})
	settle(s, env)
	if got := Globals(s, env)["db"].Displaces; !slices.Equal(got, []string{"web"}) {
		t.Errorf("db displaces %v", got)
	}
}

// helperGivesWay is a site where app requires the local group helper, which must not run beside batch.
func helperGivesWay(t *testing.T) *statepb.State {
	s := smallSite(t, map[string]string{"app": "east", "batch": "east", "helper": "east"})
	s.Nodes["n1"].Capacity = nil
	for _, g := range s.Groups {
		g.Load = nil
	}
	s.Groups["app"].DependsOn = []*v1.GroupDependency{{Group: "helper"}}
	s.Groups["helper"].DependsOn = []*v1.GroupDependency{{Group: "batch", Category: v1.GroupDependency_OFFLINE}}
	m := simulation{s: s, env: Env{Seeded: true}}
	m.arrive([]string{"helper"})
	return s
}

func TestArrivalDrivesOutWhatAnotherRequires(t *testing.T) {
	s, env := helperGivesWay(t), Env{Seeded: true}
	const want = "app can't run beside batch: app requires helper"
	for _, policy := range []string{"manual", "auto"} {
		s.Groups["app"].ClusterFailOverPolicy, s.Groups["batch"].ClusterFailOverPolicy = &policy, &policy
		globals := Globals(s, env)
		if globals["batch"].Crowded != "" || !strings.HasPrefix(globals["app"].Crowded, want) {
			t.Errorf("after a loss under %s: %+v", policy, globals)
		}
	}
	for _, order := range [][]string{{"app", "batch"}, {"batch", "app"}} {
		if got := Crowded(s, env, order); len(got) != 1 || !strings.HasPrefix(got["app"], want) {
			t.Errorf("%v: %v", order, got)
		}
	}
	if len(s.Groups["app"].ClusterList) == 0 || s.Sites.Tickets["app"] == nil {
		t.Error("the prediction has changed the state")
	}
}

func TestArrivalNamesWhatLeavesWithTheDisplaced(t *testing.T) {
	s, env := helperGivesWay(t), Env{Seeded: true}
	m := simulation{s: s, env: env}
	m.arrive([]string{"app"})
	if got := Globals(s, env)["batch"].Displaces; !slices.Equal(got, []string{"app", "helper"}) {
		t.Errorf("batch displaces %v", got)
	}
}

func TestRoomOnAnUnreadyNodeDoesNotCount(t *testing.T) {
	s := smallSite(t, map[string]string{"db": "east", "web": "east"})
	s.Nodes["n1"].Capacity["memory"] = 24
	s.GroupStatus["web"].Nodes["n1"].Resources["web-server"].Unready = "there is no nginx"
	got := Crowded(s, Env{Seeded: true}, []string{"db", "web"})
	if len(got) != 1 || !strings.HasSuffix(got["web"], "there is no nginx") {
		t.Error(got)
	}
}

func BenchmarkGlobalsThatCompete(b *testing.B) {
	holders := map[string]string{}
	for i := range state.MostTickets {
		holders[fmt.Sprint("g", i)] = "east"
	}
	s := smallSite(b, holders)
	s.Nodes["n1"].Capacity["memory"] = 12 * state.MostTickets
	for b.Loop() {
		if why := Globals(s, Env{Seeded: true})["g999"].Crowded; why != "" {
			b.Fatal(why)
		}
	}
}
