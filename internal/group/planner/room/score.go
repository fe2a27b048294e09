package room

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// A Scale compares nodes by the capacity that they have left for a tenant. Where more than one dimension counts, each
// is taken in proportion to the greatest capacity of those nodes.
type Scale struct {
	// Measured goes by what nodes have measured, where they have, instead of by what groups declare.
	Measured bool
	// Weights of the dimensions. Those that it lacks count once.
	Weights map[string]uint32

	ledger   *Ledger
	tenant   Tenant
	dims     []string
	greatest map[string]protoyaml.Decimal
}

// Scale returns one for these nodes.
func (l *Ledger) Scale(t Tenant, nodes []string) Scale {
	greatest := map[string]protoyaml.Decimal{}
	for _, node := range nodes {
		if a := l.accounts[node]; a != nil {
			for dim := range a.node.GetCapacity() {
				limit, _ := a.capacity(dim)
				greatest[dim] = max(greatest[dim], limit)
			}
		}
	}
	dims := state.SortedKeys(greatest)
	if len(t.Demands().GetLoad()) > 0 { // of what it takes nothing of, it does not matter what is left
		dims = slices.DeleteFunc(dims, func(d string) bool { _, takes := t.Demands().GetLoad()[d]; return !takes })
	}
	return Scale{ledger: l, tenant: t, dims: dims, greatest: greatest}
}

// Score is greater where more is left. measure says in words what was compared.
func (s Scale) Score(node string) (score int64, measure string) {
	a := s.ledger.accounts[node]
	if a == nil {
		return math.MinInt64, ""
	}
	var parts []string
	for _, dim := range s.dims {
		weight := int64(1)
		if n, ok := s.Weights[dim]; ok {
			weight = int64(n)
		}
		limit, bounded := a.capacity(dim)
		used := a.declared(dim)
		if s.Measured {
			used = a.used(dim)
		}
		if a.holds(s.tenant) {
			used -= load(s.tenant, dim)
		}
		switch {
		case !bounded:
			score += weight * share // as much as the greatest has when it is empty
			parts = append(parts, "no bound of "+dim)
		case s.greatest[dim] > 0:
			score += weight * portion(limit-used, s.greatest[dim])
			parts = append(parts, fmt.Sprintf("%v of %s %v", limit-used, dim, limit))
		}
	}
	if len(parts) == 0 {
		return score, "no capacity is declared"
	}
	return score, strings.Join(parts, " and ") + " left"
}

// share is a whole capacity in scores.
const share = 1_000_000

// portion of a capacity, in scores. Amounts are so many that the product of
// two of them may not fit.
func portion(n, of protoyaml.Decimal) int64 {
	return int64(float64(n) / float64(of) * share)
}
