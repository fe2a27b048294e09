package model

import (
	"cmp"
	"slices"
)

// Ranking is the order in which nodes are considered for an instance.
type Ranking struct {
	Nodes []Ranked
	// The first of them that can run it "is …": the deciding words.
	Best string
	// The rule by which they were ranked, in words.
	Policy string
	// The zone or site that comes first, in words; empty: none does.
	Near string
}

// Ranked is a node as the policy of a group sees it.
type Ranked struct {
	Node string
	// Nodes of a lower tier come first: 0 where it ran before (zone, site), 1 elsewhere.
	Tier int
	// Within a tier the greater score comes first, and then the earlier in the list.
	Score int64
	// What was compared, in words; empty: only the order of the list was.
	Measure string
	// It is chosen for another reason than the ranking's best; empty: it is not.
	Best string
}

func (r Ranking) Sorted() Ranking {
	slices.SortStableFunc(r.Nodes, func(a, b Ranked) int {
		if a.Tier != b.Tier {
			return a.Tier - b.Tier
		}
		switch {
		case a.Score > b.Score:
			return -1
		case a.Score < b.Score:
			return 1
		}
		return 0
	})
	return r
}

// Reason for taking a node of the ranking.
func (r *Ranking) Reason(n Ranked) string {
	why := n.Node + " is " + cmp.Or(n.Best, r.Best)
	switch {
	case r.Near != "" && n.Tier == 0:
		why += ", of " + r.Near
	case r.Near != "":
		why += ", and none of " + r.Near + ", can"
	}
	if n.Measure != "" {
		why += ": " + n.Measure
	}
	return why
}
