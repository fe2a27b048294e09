package planner

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/model"
)

// TestGuestsAnywhere: a guest is moved again and again while nodes are lost, agents fail and administrators change
// their minds. It never runs twice, and in the end it runs.
func TestGuestsAnywhere(t *testing.T) {
	seen := map[string]int{}
	rapid.Check(t, func(rt *rapid.T) {
		w := guestWorld(rt)
		for range rapid.IntRange(30, 200).Draw(rt, "steps") {
			if rapid.IntRange(0, 5).Draw(rt, "ask") == 0 {
				w.operate(&v1.Operation{Kind: model.OpMigrate, Group: "vm",
					Node: rapid.SampledFrom(w.nodes).Draw(rt, "to")})
			}
			w.happen()
			w.interruptMigration()
			if strings.HasPrefix(Explain(w.s, w.env, "vm").GetSummary(), "vm is migrating from") {
				seen["explained"]++
			}
		}
		w.calm()
		w.heal()
		w.calm()
		w.operate(&v1.Operation{Kind: model.OpOnline, Group: "vm"})
		w.out.Reset()
		w.calm()
		w.mustBeOnline(w.cfg.Groups[0], true)
		for _, op := range w.s.Operations {
			if op.State == model.Running {
				rt.Fatalf("an operation never ended: %v\n%s", op, w.story())
			}
			if op.Kind == model.OpMigrate {
				seen[op.State.String()]++
			}
		}
		for _, on := range w.s.GroupStatus["vm"].Nodes {
			if on.Migration.GetStep() == model.Await || on.Migration.GetStep() == model.Send {
				rt.Fatalf("a migration never ended: %v\n%s", on, w.story())
			}
		}
		for what := range w.seen {
			seen[what]++
		}
	})
	for _, k := range []string{model.Done.String(), model.Failed.String(), "sent", "stayed", "arrived", "evict",
		"explained"} {
		if seen[k] == 0 {
			t.Errorf("never seen: %s", k)
		}
	}
	t.Log(seen)
}

// interruptMigration holds the planner to its rules, whatever an administrator asks for in this moment of a migration.
// Chance alone meets each pair of a step and an operation too seldom. It works on copies of the state.
func (w *world) interruptMigration() {
	if !w.guestIsMoving() {
		return
	}
	operations := []*v1.Operation{{Kind: model.OpOffline, Group: "vm"}}
	for _, node := range w.nodes {
		operations = append(operations,
			&v1.Operation{Kind: model.OpSwitch, Group: "vm", Node: node},
			&v1.Operation{Kind: v1.OperationKind_OPERATION_KIND_NODE_STOP, Node: node, Evacuate: true})
	}
	original := w.s
	for _, op := range operations {
		w.s = state.Clone(original)
		w.operate(op)
		w.decideOnce()
	}
	w.s = original
	w.out.Reset()
}

// guestIsMoving: the guest is being moved or sought, or its fault is about to start a search.
func (w *world) guestIsMoving() bool {
	for _, on := range w.s.GroupStatus["vm"].Nodes {
		step := on.GetMigration().GetStep()
		faulted := on.Resources["guest"].GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED
		if step == model.Await || step == model.Send || step == model.Seek || faulted && on.Want == model.WantOnline {
			return true
		}
	}
	return false
}

// decideOnce applies one plan, which must leave nothing for a second one (P4).
func (w *world) decideOnce() {
	p, _ := Plan(w.s, w.env)
	if p == nil {
		return
	}
	if err := checkPlan(w.s, p); err != nil {
		w.t.Fatal(err)
	}
	w.apply(p)
	if again, _ := Plan(w.s, w.env); again != nil {
		w.t.Fatalf("P4: planned %v, and then %v\n%s", p, again, w.story())
	}
}

// guestWorld has one group with one guest.
func guestWorld(t *rapid.T) *world {
	w := plainWorld(t)
	w.groups = []string{"vm"}
	w.cfg.Types = append(w.cfg.Types, &v1.ResourceType{Name: "guest", Operations: v1.Operations_OPERATIONS_ON_OFF,
		Migrate: true})
	w.cfg.Groups = []*v1.Group{{Name: "vm", SystemList: w.nodes, AutoStartList: w.nodes[:1], Resources: []*v1.Resource{
		{Name: "nic", Type: "nic"}, {Name: "guest", Type: "guest", Requires: []string{"nic"}},
	}}}
	w.start()
	return w
}

// parts are the resources of a group that are brought online.
func (w *world) parts(group string) (names []string) {
	for _, r := range w.s.Groups[group].Resources {
		if r.Type != "nic" {
			names = append(names, r.Name)
		}
	}
	return names
}

// migrate does a step of a migration as agents and a hypervisor do: there is one moment in which the guest runs on the
// other machine instead of this one.
func (w *world) migrate(m *machine, group string, p *place, lucky bool) bool {
	st := p.status["guest"]
	switch p.migration.GetStep() {
	case model.Send:
		if st.State != v1.ResourceState_RESOURCE_STATE_ONLINE || st.UnableToOffline ||
			p.sent == p.intent && model.Idle(st) {
			return false // nothing is there to be sent, or it has stayed
		}
		if p.sent != p.intent {
			p.sent, st.Activity = p.intent, v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING
			break
		}
		to := w.machines[p.migration.GetPeer()]
		i := slices.IndexFunc(to, func(o *machine) bool {
			return o.groups[group] != nil && o.groups[group].migration.GetStep() == model.Await
		})
		if lucky && i >= 0 {
			p.runs["guest"], to[i].groups[group].runs["guest"] = false, true
			p.status["guest"] = idleStatus(v1.ResourceState_RESOURCE_STATE_OFFLINE)
			w.seen["sent"] = true
			break
		}
		st.Activity = v1.ResourceActivity_RESOURCE_ACTIVITY_NONE
		w.seen["stayed"] = true
	case model.Await:
		if st.State == seen(p) {
			return false
		}
		st.State = seen(p)
		w.seen["arrived"] = true
	default:
		return false // nothing is started or stopped
	}
	w.tell(m, group)
	return true
}

// seen is what a monitor of the guest says.
func seen(p *place) v1.ResourceState {
	if p.runs["guest"] {
		return v1.ResourceState_RESOURCE_STATE_ONLINE
	}
	return v1.ResourceState_RESOURCE_STATE_OFFLINE
}

// landed: agents see another step of a migration, or its end.
func (w *world) landed(p *place, before *statepb.Migration) {
	st := p.status["guest"]
	switch {
	case p.migration.GetStep() == model.Await:
		st.Activity = v1.ResourceActivity_RESOURCE_ACTIVITY_MIGRATING
	case before.GetStep() == model.Await:
		p.status["guest"] = idleStatus(seen(p))
	case before.GetStep() == model.Send && !model.Idle(st): // migrate is broken off, and has not moved it
		st.Activity = v1.ResourceActivity_RESOURCE_ACTIVITY_NONE
	}
}
