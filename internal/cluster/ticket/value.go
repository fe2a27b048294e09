package ticket

import (
	"cmp"
	"slices"
)

// A Key names a voter. A voter that has lost its record needs a new one (T14).
type Key string

// A Ballot orders the attempts to write a ticket.
type Ballot struct {
	Number uint64
	Site   Key
}

func (b Ballot) compare(other Ballot) int {
	return cmp.Or(cmp.Compare(b.Number, other.Number), cmp.Compare(b.Site, other.Site))
}

func (b Ballot) above(other Ballot) bool { return b.compare(other) > 0 }

// A Version names one value. A site raises the revision for each value that it writes.
type Version struct {
	Ballot   Ballot
	Revision uint64
}

// NewerThan orders versions by ballot, and then by revision.
func (v Version) NewerThan(other Version) bool {
	return cmp.Or(v.Ballot.compare(other.Ballot), cmp.Compare(v.Revision, other.Revision)) > 0
}

// State says how another site can get the ticket.
type State int

const (
	// Leased: when the holder has stopped renewing it.
	Leased State = iota
	// Pinned: only by force.
	Pinned
	// Released: at once.
	Released
)

// A Value is what a ticket says. It is chosen when a majority has accepted it. Its slices and maps never change.
type Value struct {
	Version
	Term  uint64
	State State
	Setup Setup
	Lists Lists
}

// Holder is the site that has written the value.
func (v Value) Holder() Key { return v.Ballot.Site }

// Lists has a list for each replica of the ticket's groups, by the replica's name.
type Lists map[string]List

// A List names the sites that have each flush which a replica's Primary has answered, the Primary included.
type List struct {
	// Serial counts the Primary's requests within the term.
	Serial uint64
	Sites  []Key
}

// Have says whether a site is on every list.
func (l Lists) Have(site Key) bool {
	for _, list := range l {
		if !slices.Contains(list.Sites, site) {
			return false
		}
	}
	return true
}

// forNewTerm returns the same lists, before any request of the new Primaries.
func (l Lists) forNewTerm() Lists {
	lists := Lists{}
	for replica, list := range l {
		lists[replica] = List{Sites: list.Sites}
	}
	return lists
}

// only returns lists that name one site alone.
func (l Lists) only(site Key) Lists {
	lists := Lists{}
	for replica := range l {
		lists[replica] = List{Sites: []Key{site}}
	}
	return lists
}
