package siteplan

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// world has the real state of one cluster, and a model of the groups at all sites.
type world struct {
	t      *testing.T
	s      *statepb.State
	holder map[string]string
	online map[string]bool
	silent string
	// full is a site without room.
	full string
	now  time.Time
	// did has all that has had an effect, in order.
	did []string
	// mishap may end the node's work, or fail a call.
	mishap func() error
}

var shop = &v1.SitePlan{Name: "shop", Tiers: []*v1.PlanTier{
	{Group: "db", AfterStart: []*v1.PlanAction{{Run: "check"}}},
	{
		Group: "web", Sites: map[string]string{"west": "dmz"},
		BeforeStop: []*v1.PlanAction{{Run: "drain"}}, BeforeStart: []*v1.PlanAction{{Confirm: "address"}},
	},
}}

func newWorld(t *testing.T) *world {
	s, err := state.Initial(&v1.Configuration{
		Cluster: &v1.Cluster{Name: "west", Uuid: "west"}, Nodes: []*v1.Node{{Name: "n1"}, {Name: "n2"}},
	})
	if err != nil {
		t.Fatal(err)
	}
	s.Protocol, s.Sites = state.SitesProtocol, &statepb.Sites{}
	return &world{
		t: t, s: s, holder: map[string]string{"db": "east", "web": "east"},
		online: map[string]bool{"db": true, "web": true}, mishap: func() error { return nil },
	}
}

// act makes a change, and may fail before or after it.
func (w *world) act(ctx context.Context, change func() error) error {
	if err := errors.Join(w.mishap(), ctx.Err()); err != nil {
		return err
	}
	return errors.Join(change(), w.mishap())
}

func (w *world) Groups(ctx context.Context, _ string) (all []*v1.GlobalGroup, _ error) {
	for group, holder := range w.holder {
		g := &v1.GlobalGroup{Name: group, Holder: holder}
		for _, site := range []string{"east", "west", "dmz"} {
			at := &v1.GroupAtSite{Site: site, Current: site != w.silent}
			if site == holder && w.online[group] {
				at.Active, at.Nodes = true, []string{"n1"}
			}
			g.Sites = append(g.Sites, at)
		}
		all = append(all, g)
	}
	return all, ctx.Err()
}

func (w *world) set(ctx context.Context, site, group string, online bool) (*v1.Operation, error) {
	return &v1.Operation{State: running}, w.act(ctx, func() error {
		if w.holder[group] != site || w.online[group] != online {
			w.did = append(w.did, fmt.Sprint(group, "@", site, ":", online))
		}
		w.holder[group], w.online[group] = site, online
		return nil
	})
}

func (w *world) Crowded(_ context.Context, site string, arrivals []string) (map[string]string, error) {
	if site == w.full {
		return map[string]string{arrivals[0]: "no room"}, nil
	}
	return nil, nil
}

func (w *world) CheckTakeover(context.Context, string, string) error { return nil }

func (w *world) Switch(ctx context.Context, site string, q *v1.SwitchSiteRequest) (*v1.Operation, error) {
	if site == w.silent || q.GetSite() == "north" {
		return nil, errors.New("it does not answer")
	}
	if q.GetDryRun() {
		return &v1.Operation{}, nil
	}
	return w.set(ctx, q.GetSite(), q.GetGroup(), true)
}

func (w *world) Online(ctx context.Context, site, group string) (*v1.Operation, error) {
	return w.set(ctx, site, group, true)
}

func (w *world) Offline(ctx context.Context, site, group string) (*v1.Operation, error) {
	return w.set(ctx, site, group, false)
}

func (w *world) Operation(context.Context, string, uint64) (*v1.Operation, error) {
	return &v1.Operation{State: done}, w.mishap()
}

func (w *world) record(ctx context.Context, c *statepb.PlanChange) error {
	return w.act(ctx, func() error {
		if refused := state.Apply(w.s, Command(c)).Refused; refused != nil {
			return refused
		}
		return nil
	})
}

func (w *world) begin() *v1.PlanRun {
	steps, err := Steps(w.t.Context(), w, shop, "west")
	begin := &statepb.ChangeSites{What: &statepb.ChangeSites_BeginPlan{BeginPlan: &v1.PlanRun{Steps: steps}}}
	command := &statepb.Command{Change: &statepb.Command_ChangeSites{ChangeSites: begin}}
	if err != nil || state.Apply(w.s, command).Refused != nil || state.Apply(w.s, command).Refused == nil {
		w.t.Fatalf("the plan does not begin exactly once: %v", err)
	}
	return w.s.Sites.Plans[0]
}

// work is one turn of a node that leads.
func (w *world) work(ctx context.Context, run *v1.PlanRun, node string, sleep func()) {
	r := Runner{
		Sites: w, Record: w.record, Now: func() time.Time { return w.now },
		Sleep: func(ctx context.Context, d time.Duration) error {
			w.now = w.now.Add(d)
			sleep()
			return ctx.Err()
		},
		Script: func(ctx context.Context, _ *v1.PlanRun, step *v1.PlanStep) (string, error) {
			w.did = append(w.did, step.GetText())
			return "", w.mishap()
		},
	}
	if c := Next(w.s, run, node, true); c != nil {
		_ = r.Do(ctx, proto.CloneOf(run), c) // the next turn goes by the record
	}
}

func (w *world) steer(run *v1.PlanRun, decision string) {
	_, number := apiview.PresentStep(run)
	c, err := Steer(run, &v1.SteerPlanRequest{Decision: decision, Step: uint32(number)}, "root")
	if err != nil || state.Apply(w.s, Command(c)).Refused != nil {
		w.t.Fatalf("%s is refused: %v", decision, err)
	}
}

// Nodes crash at any call, and answers are lost. A person skips a script that has run, and repeats one that has not.
func TestOrderThroughCrashes(t *testing.T) {
	want := []string{"drain", "web@east:false", "db@east:false", "db@west:true", "check", "address", "web@dmz:true"}
	for seed := range testkit.Seeds(1, 300) {
		w, random := newWorld(t), rand.New(rand.NewPCG(seed, 0))
		run := w.begin()
		for turn := 0; run.GetState() != apiview.PlanDone && turn < 1000; turn++ {
			ctx, crash := context.WithCancel(t.Context())
			w.mishap = func() error {
				switch random.IntN(12) {
				case 0:
					crash()
					return ctx.Err()
				case 1:
					return errors.New("no leader")
				}
				return nil
			}
			w.work(ctx, run, []string{"n1", "n2"}[random.IntN(2)], func() {})
			crash()
			switch step, _ := apiview.PresentStep(run); {
			case run.GetState() == apiview.PlanWaiting:
				w.did = append(w.did, step.GetText())
				w.steer(run, Continue)
			case run.GetState() == apiview.PlanFailed && slices.Contains(w.did, step.GetText()):
				w.steer(run, Skip)
			case run.GetState() == apiview.PlanFailed:
				w.steer(run, Continue)
			}
		}
		if !slices.Equal(w.did, want) || run.GetState() != apiview.PlanDone {
			t.Fatalf("seed %d: the run is %s, and has done %v", seed, run.GetState(), w.did)
		}
	}
}

func TestAfterADisaster(t *testing.T) {
	w := newWorld(t)
	w.silent = "east"
	run := w.begin()
	waited := false
	w.work(t.Context(), run, "n1", func() {
		if waited = run.GetState() == apiview.PlanWaiting; len(w.did) > 0 {
			t.Fatalf("O3: the plan has done %v", w.did)
		}
		if _, err := Steer(run, &v1.SteerPlanRequest{Decision: Continue, Step: 1}, "root"); err == nil {
			t.Error("a confirmation stands in for the takeover")
		}
		w.holder["db"] = "west"
	})
	if step, _ := apiview.PresentStep(run); !waited || step.GetText() != "check" {
		t.Fatalf("the run is at %v", step)
	}
	if _, err := Steer(run, &v1.SteerPlanRequest{Decision: Skip, Step: 1}, "root"); err == nil {
		t.Error("a repeated command decides a later step")
	}
	w.steer(run, Cancel)
	if Next(w.s, run, "n1", true) != nil {
		t.Error("a cancelled run goes on")
	}
}

func TestChangesBehindThePlansBack(t *testing.T) {
	for want, change := range map[string]func(*world){
		"db is no longer online at site west": func(w *world) { w.holder["db"] = "east" },
		"site east does not answer":           func(w *world) { w.silent = "east" },
	} {
		w := newWorld(t)
		run := w.begin()
		for run.GetState() != apiview.PlanWaiting {
			w.work(t.Context(), run, "n1", func() {})
		}
		change(w)
		w.steer(run, Continue)
		w.work(t.Context(), run, "n1", func() {})
		if step, _ := apiview.PresentStep(run); w.online["web"] || !strings.Contains(step.GetMessage(), want) {
			t.Errorf("the run is at %v", step)
		}
	}
}

func TestFaultsOfAPlan(t *testing.T) {
	err := Check(&v1.SitePlan{Name: "a b", Tiers: []*v1.PlanTier{
		{Group: "db", BeforeStop: []*v1.PlanAction{{}, {Confirm: "x", Timeout: durationpb.New(time.Minute)}}},
		{Group: "db", Sites: map[string]string{"esat": "east"}},
	}}, nil)
	if n := len(strings.Split(fmt.Sprint(err), "\n")); n != 5 || Check(shop, []string{"west"}) != nil {
		t.Errorf("%d faults: %v", n, err)
	}
	if _, err := Steps(t.Context(), newWorld(t), shop, "north"); strings.Count(fmt.Sprint(err), "can't go") != 2 {
		t.Errorf("not all tiers are named: %v", err)
	}
}

func TestTiersNeedRoomAtTheirSites(t *testing.T) {
	w := newWorld(t)
	w.full = "dmz"
	if _, err := Steps(t.Context(), w, shop, "west"); fmt.Sprint(err) != "web can't go to site dmz: no room" {
		t.Error(err)
	}
}
