// Package room adds up what groups take of the capacities and limits of nodes, and says where another one fits: the
// planner's rule P9. It keeps sums, so the planner calls [Ledger.Changed] when a holder would answer differently.
package room

import (
	"fmt"
	"iter"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// A Tenant is an instance of a group. Tenants and holders are compared with ==.
type Tenant interface {
	// Demands returns the group, for its name, load and prerequisites.
	Demands() *v1.Group
}

// A Holder is a tenant on one node.
type Holder interface {
	Tenant() Tenant
	// Going reports whether it is on its way off the node.
	Going() bool
	// Promised reports whether what it takes there cannot have been measured yet.
	Promised() bool
}

// load of a tenant in a dimension of capacity.
func load(t Tenant, dim string) protoyaml.Decimal {
	g := t.Demands()
	return protoyaml.Whole(g.GetLoad()[dim]) + protoyaml.Decimal(g.GetLoadThousandths()[dim])
}

// Ledger is what nodes have to give and what takes of it, as this pass sees
// it: an instance that has been ordered to a node a moment ago takes its load
// there as one that has been online for a year, and one that is going offline
// does until it is known to be.
type Ledger struct {
	accounts map[string]*Account
}

// Account of one node.
type Account struct {
	node *v1.Node
	// What is measured, by dimension of capacity; takes the place of what groups declare.
	measured map[string]int64
	// Instances that are there or on their way, in the order of the pass and as they came.
	holders []Holder
	// Room that is being made for somebody, and must not be taken by others.
	claims []Tenant
	// Of the above; nil: to be added up again.
	sums *sums
}

// Open the account of a node. measured may be nil.
func (l *Ledger) Open(name string, node *v1.Node, measured map[string]int64) {
	if l.accounts == nil {
		l.accounts = map[string]*Account{}
	}
	l.accounts[name] = &Account{node: node, measured: measured}
}

// Of returns the account of a node, or nil if the configuration lacks it.
func (l *Ledger) Of(node string) *Account { return l.accounts[node] }

// Holders yields the instances that are there or on their way, as they were entered.
func (a *Account) Holders() iter.Seq[Holder] { return slices.Values(a.holders) }

// Active counts the instances that are wanted online there.
func (a *Account) Active() int { return a.add().active }

// DropClaims forgets the room that was being made there.
func (a *Account) DropClaims() { a.claims, a.sums = nil, nil }

// sums of what the holders of an account declare.
type sums struct {
	// Of all of them; of those that are not wholly online yet; of those that are going offline.
	load, promised, going             map[string]protoyaml.Decimal
	prerequisites, goingPrerequisites map[string]int64
	// Instances that are wanted online there.
	active int
}

// Enter a holder on its node, unless it is there.
func (l *Ledger) Enter(node string, h Holder) {
	a := l.accounts[node]
	if a == nil {
		return // removed from the configuration
	}
	a.sums = nil
	if !slices.Contains(a.holders, h) {
		a.holders = append(a.holders, h)
	}
}

// Claim room on a node for an instance that is to come there, in this pass.
func (l *Ledger) Claim(t Tenant, node string) {
	if a := l.accounts[node]; a != nil {
		a.claims, a.sums = append(a.claims, t), nil
	}
}

// Without some instances that are on a node, until the returned function is called.
func (l *Ledger) Without(node string, leaves func(Tenant) bool) (restore func()) {
	a := l.accounts[node]
	if a == nil {
		return func() {}
	}
	all := a.holders
	a.holders = slices.DeleteFunc(slices.Clone(all), func(h Holder) bool { return leaves(h.Tenant()) })
	a.sums = nil
	return func() { a.holders, a.sums = all, nil }
}

// Changed: what is wanted of an instance there has changed.
func (l *Ledger) Changed(node string) {
	if a := l.accounts[node]; a != nil {
		a.sums = nil
	}
}

func (a *Account) add() *sums {
	if a.sums != nil {
		return a.sums
	}
	s := &sums{
		load: map[string]protoyaml.Decimal{}, promised: map[string]protoyaml.Decimal{},
		going:         map[string]protoyaml.Decimal{},
		prerequisites: map[string]int64{}, goingPrerequisites: map[string]int64{},
	}
	for _, h := range a.holders {
		going := h.Going()
		for dim := range h.Tenant().Demands().GetLoad() {
			n := load(h.Tenant(), dim)
			s.load[dim] += n
			if going {
				s.going[dim] += n
			} else if h.Promised() {
				s.promised[dim] += n
			}
		}
		for name, n := range h.Tenant().Demands().GetPrerequisites() {
			s.prerequisites[name] += n
			if going {
				s.goingPrerequisites[name] += n
			}
		}
		if !going {
			s.active++
		}
	}
	for _, t := range a.claims {
		for dim := range t.Demands().GetLoad() {
			n := load(t, dim)
			s.load[dim] += n
			s.promised[dim] += n
		}
		for name, n := range t.Demands().GetPrerequisites() {
			s.prerequisites[name] += n
		}
	}
	a.sums = s
	return s
}

// capacity of the node in a dimension that groups may use.
func (a *Account) capacity(dim string) (n protoyaml.Decimal, bounded bool) {
	all, bounded := a.node.GetCapacity()[dim]
	return protoyaml.Whole(all - a.node.GetReservedCapacity()[dim]), bounded
}

// used of a dimension: what is measured and what is promised beyond that, or else what is declared.
func (a *Account) used(dim string) protoyaml.Decimal {
	if m, ok := a.measured[dim]; ok {
		return protoyaml.Whole(m) + a.add().promised[dim]
	}
	return a.add().load[dim]
}

// declared is what the groups there declare, be anything measured or not.
func (a *Account) declared(dim string) protoyaml.Decimal { return a.add().load[dim] }

// by is what one instance adds to what is used of a dimension there.
func (a *Account) by(t Tenant, dim string) protoyaml.Decimal {
	_, measured := a.measured[dim]
	for _, h := range a.holders {
		if h.Tenant() == t && (!measured || h.Promised()) {
			return load(t, dim)
		}
	}
	return 0
}

// holds: the instance is there, or on its way.
func (a *Account) holds(t Tenant) bool {
	return slices.ContainsFunc(a.holders, func(h Holder) bool { return h.Tenant() == t })
}

// Lack is what a node has too little of for an instance.
type Lack struct {
	// A sentence that changes with the configuration only, and what was added up.
	Why, Measure string
}

// Lacks says what a node has too little of for an instance; with freed, once
// what is going offline there has gone. Nil: it fits.
func (l *Ledger) Lacks(t Tenant, node string, freed bool) *Lack {
	a := l.accounts[node]
	if a == nil {
		return nil
	}
	short := func(what, kind string, need, limit, used protoyaml.Decimal) *Lack {
		if need <= limit-used {
			return nil
		}
		return &Lack{
			fmt.Sprintf("%s needs %v of %s, and %s does not have that left (%s %v)",
				t.Demands().GetName(), need, what, node, kind, limit),
			fmt.Sprintf("%v are in use", used),
		}
	}
	for _, name := range state.SortedKeys(t.Demands().GetPrerequisites()) {
		need := t.Demands().GetPrerequisites()[name]
		used := a.add().prerequisites[name]
		if a.holds(t) {
			used -= need
		}
		if freed {
			used -= a.add().goingPrerequisites[name]
		}
		limit := protoyaml.Whole(a.node.GetLimits()[name])
		if short := short(name, "limit", protoyaml.Whole(need), limit, protoyaml.Whole(used)); short != nil {
			return short
		}
	}
	for _, dim := range state.SortedKeys(t.Demands().GetLoad()) {
		limit, bounded := a.capacity(dim)
		if !bounded {
			continue
		}
		used := a.used(dim) - a.by(t, dim)
		if _, measured := a.measured[dim]; freed && !measured {
			used -= a.add().going[dim]
		}
		if short := short(dim, "capacity", load(t, dim), limit, used); short != nil {
			return short
		}
	}
	return nil
}

// Fits: there is room on a node for all of these at once.
func (l *Ledger) Fits(node string, all ...Tenant) bool {
	a := l.accounts[node]
	if a == nil {
		return true
	}
	claims := len(a.claims)
	defer func() { a.claims, a.sums = a.claims[:claims], nil }()
	for _, t := range all {
		if l.Lacks(t, node, false) != nil {
			return false
		}
		if !a.holds(t) {
			l.Claim(t, node)
		}
	}
	return true
}

// FitsWithout: there is room once what is going offline has gone, and these too.
func (l *Ledger) FitsWithout(t Tenant, node string, these []Holder) bool {
	a := l.accounts[node]
	for _, name := range state.SortedKeys(t.Demands().GetPrerequisites()) {
		used := a.add().prerequisites[name] - a.add().goingPrerequisites[name]
		for _, h := range these {
			used -= h.Tenant().Demands().GetPrerequisites()[name]
		}
		if t.Demands().GetPrerequisites()[name] > a.node.GetLimits()[name]-used {
			return false
		}
	}
	for _, dim := range state.SortedKeys(t.Demands().GetLoad()) {
		limit, bounded := a.capacity(dim)
		if !bounded {
			continue
		}
		used := a.used(dim)
		if _, measured := a.measured[dim]; !measured { // else nobody knows what their leaving brings
			used -= a.add().going[dim]
			for _, h := range these {
				used -= load(h.Tenant(), dim)
			}
		}
		if load(t, dim) > limit-used {
			return false
		}
	}
	return true
}
