package model

import (
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/planner/ballot"
)

// Resource is a managed resource of a group, as the configuration has it. One
// that is only monitored (monitorOnly), or disabled, is none.
type Resource struct {
	Name     string
	kind     v1.Operations
	critical bool
	// Its fault reaches what requires it, and the group.
	propagates bool
	// It is brought online with the group.
	Starts bool
	// Its autoStart is off, so agents start it only by an order that names it.
	startsByName bool
	// It can move to another node while it runs.
	Migrates bool
	// It arrives paused, and the planner hands it over.
	HandsOver bool
	// It is of a bundled type.
	Bundled bool
	// Positions in group.res of what must be online first.
	Requires []int
	AtLeast  []atLeast
	// Others require it, by itself or as one of several.
	required bool
}

// atLeast requires some of several resources.
type atLeast struct {
	Of    []int
	Count int
}

// Counts: the group runs on a node as long as this resource does. Persistent
// resources and those that a group going offline leaves behind do not count.
func (r *Resource) Counts() bool {
	return r.kind != v1.Operations_OPERATIONS_NONE && r.kind != v1.Operations_OPERATIONS_ON_ONLY
}

func (r *Resource) Persistent() bool { return r.kind == v1.Operations_OPERATIONS_NONE }

// Group is a group during one pass: its configuration as the planner reads it,
// and its instances.
type Group struct {
	*Pass
	Config      *v1.Group
	Attr        Attributes
	GroupStatus *statepb.GroupStatus
	// Why the group neither starts nor moves by itself, as it will be; empty: it does.
	Off string
	// Enabled resources, in the order of the configuration.
	Resources []Resource
	// Sorted by key: one of a failover group, one per node of a parallel one, one per zone of a hybrid one.
	Instances []*Instance
	// Groups that it depends on, and those that depend on it; depth is 0 without children.
	Children, Parents []Dependency
	Depth             int
	// Groups that it starts after, those that start after it, and the one whose node it prefers.
	Earlier, Later []*Group
	Preferred      *Group
	// The greatest drag priority of itself and of all that require it or give way to it, if they are to be online.
	Weight uint32
	// The same, be they to be online or not, and of all that start after it: the greatest has the first turn.
	turn uint32
	// What a leader group asks of a ballot; nil: it is another kind of group.
	Election *state.Election
	// What its ticket allows, if it is global.
	Permit state.Permit
	// TicketAside: the question is what the group could do if it had its ticket.
	TicketAside bool
	// Number within the plan of this group's latest decision.
	Decision uint64
	// Rehearsing: an order is a step of something larger, whose user has none of its flags.
	Rehearsing bool
}

// Instance is what is known and decided of one instance of a group during one
// pass. Instances have nothing to do with each other: each has its own nodes,
// is online on one of them at a time (P1, P2), and has its own notebook.
type Instance struct {
	*Group
	// Key of the instance ([state.InstanceAt]).
	Key string
	// The notebook as it will be, and the nodes on which the instance will be faulted, sorted.
	Book    *statepb.Instance
	Faulted []string
	// Nodes of the instance: those of the system list in its order, then others that know the group, sorted.
	Spots []*Spot
	// The operation that is being carried out, nil: none.
	Op *v1.Operation
	// What the operation waits for.
	Awaits string
	// Why nothing is done with it by itself; empty: nothing keeps the planner from it.
	Held string
	// The node that others have to leave before the instance comes there, in this pass.
	Claims string
	// It may go back to a node that is being evacuated: no other one can take it.
	MayReturn bool
	// Judged: this pass has decided whether an evacuation moves it.
	Judged bool
	// It has just left its node, after those that depend on it.
	Parted bool
	// What it requires will be brought online with it, so that this does not count yet.
	BringsChildren bool
	// The trigger that it waits for, nil: none; number within the plan of the one that it waits for from now
	// on, 0: none; and whether anything waits for it in this pass.
	Run    *statepb.TriggerRun
	NewRun uint32
	Gated  bool
	// Its ballot is open in this pass. The tally is nil until the wait for bids is over.
	Polling bool
	Tally   *ballot.Tally
	// The operation that is being judged accepts that data is lost.
	AcceptsLoss bool
	// It looks for a node and has found none so far ([planner.strand]).
	Stranded *Stranding
	// Why it has not moved to the node that awaited it, as was found in this pass; empty: nothing was.
	Stayed string
}

// Spot is an instance on one node.
type Spot struct {
	Node   string
	On     *statepb.GroupOnNode // nil: it has no place there
	Listed bool
	Member bool
	Fence  *statepb.Fence
	// Decided in this pass; nil: nothing was.
	Order *statepb.Order
	Place *statepb.PlaceChange
	*Facts
	// The state's word that it is at rest has been taken for the facts.
	hearsay bool
}

// Facts are positions in group.res, of resources that count unless said otherwise.
type Facts struct {
	Online  []int
	Moving  []int // an entry point is running or awaited
	Unknown []int
	Stuck   []int // unable to offline
	Faulted []int // all but persistent ones
	Down    []int // persistent ones
	Waiting []int // for an administrator
	Aborted []int // going offline stopped half-way
	absent  []int // offline because somebody outside intended it
}

// Nothing is to be noted of a place at rest. Never written to.
var Nothing = &Facts{}

func (p *Pass) newGroup(g *v1.Group) *Group {
	gr := &Group{Pass: p, Config: g, Attr: p.Unset.attributes(g), GroupStatus: p.State.GetGroupStatus()[g.GetName()]}
	gr.Off = gr.GroupStatus.GetSwitchingOff()
	gr.readResources()
	gr.Election, gr.Permit = state.ElectionOf(g), state.PermitOf(p.State, g)
	byKey := map[string]*Instance{}
	var w *Instance
	add := func(sp *Spot, node string, listed bool) {
		if key := state.InstanceAt(g, node); w == nil || w.Key != key {
			if w = byKey[key]; w == nil {
				w = &Instance{Group: gr, Key: key}
				byKey[key] = w
			}
		}
		gr.fillSpot(sp, node, listed)
		w.Spots = append(w.Spots, sp)
	}
	spots, places := make([]Spot, len(g.GetSystemList())), 0
	for i, n := range g.GetSystemList() {
		add(&spots[i], n, true)
		if spots[i].On != nil {
			places++
		}
	}
	if places < len(gr.GroupStatus.GetNodes()) {
		for _, n := range state.SortedKeys(gr.GroupStatus.GetNodes()) {
			if !slices.Contains(g.GetSystemList(), n) {
				add(&Spot{}, n, false)
			}
		}
	}
	if !gr.Several() && len(byKey) == 0 {
		byKey[""] = &Instance{Group: gr}
	}
	for _, key := range state.SortedKeys(byKey) {
		w := byKey[key]
		w.Book = proto.CloneOf(state.Book(gr.GroupStatus, key))
		w.Faulted = w.WereFaulted()
		w.Run = state.Trigger(p.State, w.Book.GetTrigger())
		gr.Instances = append(gr.Instances, w)
	}
	return gr
}

func (gr *Group) readResources() {
	all := gr.Config.GetResources()
	index := make(map[string]int, len(all))
	gr.Resources = make([]Resource, 0, len(all))
	for _, r := range all {
		if !state.Enabled(r) || r.GetMonitorOnly() {
			continue
		}
		t := gr.State.GetTypes()[r.GetType()]
		index[r.GetName()] = len(gr.Resources)
		gr.Resources = append(gr.Resources, Resource{
			Name:       r.GetName(),
			kind:       t.GetOperations(),
			critical:   Value(r.Critical, gr.Unset.res.Critical),
			propagates: gr.Attr.propagates && (t == nil || Value(t.FaultPropagation, gr.Unset.kind.FaultPropagation)),
			Starts:     Value(r.AutoStart, gr.Unset.res.AutoStart),
			Migrates:   CanMigrate(gr.State, r),
			Bundled:    gr.State.GetTypes()[r.GetType()].GetBundled(),
			HandsOver:  gr.State.GetTypes()[r.GetType()].GetHandOver(),
		})
	}
	for _, r := range all {
		i, ok := index[r.GetName()]
		if !ok {
			continue
		}
		for _, name := range r.GetRequires() {
			if j, ok := index[name]; ok { // what is not managed cannot be waited for
				gr.Resources[i].Requires = append(gr.Resources[i].Requires, j)
				gr.Resources[j].required = true
			}
		}
		for _, some := range r.GetRequiresAtLeast() {
			set := atLeast{Count: int(some.GetCount())}
			for _, name := range some.GetOf() {
				if j, ok := index[name]; ok {
					set.Of = append(set.Of, j)
					gr.Resources[j].required = true
				} else {
					set.Count--
				}
			}
			gr.Resources[i].AtLeast = append(gr.Resources[i].AtLeast, set)
		}
	}
	gr.startRequired()
}

// startRequired: what a resource that is brought online with the group requires is brought online, too.
func (gr *Group) startRequired() {
	for i := range gr.Resources {
		gr.Resources[i].startsByName = !gr.Resources[i].Starts && !gr.Resources[i].Persistent()
	}
	for again := true; again; {
		again = false
		for i := range gr.Resources {
			if !gr.Resources[i].Starts {
				continue
			}
			for _, j := range gr.Resources[i].Requires {
				if !gr.Resources[j].Starts {
					gr.Resources[j].Starts, again = true, true
				}
			}
		}
	}
}

func (gr *Group) fillSpot(sp *Spot, node string, listed bool) {
	*sp = Spot{
		Node:   node,
		On:     gr.GroupStatus.GetNodes()[node],
		Listed: listed,
		Member: gr.Members[node],
		Fence:  gr.fences[node],
		Facts:  Nothing,
	}
	if sp.On == nil && sp.Fence.GetProven() != statepb.Proof_PROOF_UNSPECIFIED {
		sp.Fence = nil // it is about other groups
	}
	if sp.hearsay = sp.On.GetAtRest(); sp.On != nil && !sp.hearsay {
		gr.Study(sp)
	}
}

// Study what is reported of each resource on a node. Of places at rest, which are nearly all of a big
// cluster, that is done only before something depends on it (P2).
func (gr *Group) Study(sp *Spot) {
	sp.hearsay, sp.Facts = false, &Facts{}
	for i := range gr.Resources {
		sp.note(i, &gr.Resources[i], sp.On.GetResources()[gr.Resources[i].Name])
	}
}

// Several: the group may have more than one instance.
func (gr *Group) Several() bool { return gr.Config.GetParallel() || gr.Config.GetHybrid() }

// At returns the instance that runs on a node if any does; nil: none.
func (gr *Group) At(node string) *Instance {
	for _, w := range gr.Instances {
		if w.Spot(node) != nil {
			return w
		}
	}
	return nil
}

// Title names the instance among others of its group: "n1", "zone 2"; empty: it is the only one.
func (w *Instance) Title() string {
	switch {
	case w.Config.GetHybrid():
		return "zone " + w.Key
	case w.Config.GetParallel():
		return w.Key
	}
	return ""
}

// SystemList is the part of the group's system list that belongs to the instance.
func (w *Instance) SystemList() []string { return w.own(w.Config.GetSystemList()) }

// AutoStartList is the part of the group's AutoStartList that belongs to the instance.
func (w *Instance) AutoStartList() []string { return w.own(w.Config.GetAutoStartList()) }

func (w *Instance) own(nodes []string) []string {
	if !w.Several() {
		return nodes
	}
	return slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return state.InstanceAt(w.Config, n) != w.Key })
}

// Home is the node on which the instance is ordered online; nil: none. (P1:
// there is one at most, but for a moment after nodes were moved between zones.)
func (w *Instance) Home() (h *Spot) {
	for _, sp := range w.Spots {
		if sp.Want() == WantOnline && (sp.Member || sp.Fence != nil) && (h == nil || sp.Node == w.Book.GetActive()) {
			h = sp
		}
	}
	return h
}

func (w *Instance) Spot(node string) *Spot {
	for _, sp := range w.Spots {
		if sp.Node == node {
			return sp
		}
	}
	return nil
}
