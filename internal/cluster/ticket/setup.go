package ticket

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	// TickEvery is how often a Site and a Lease need their Tick.
	TickEvery = 500 * time.Millisecond
	// DefaultLease and DefaultWait are the usual times of a Setup.
	DefaultLease = 3 * time.Second
	DefaultWait  = 3400 * time.Millisecond
	// MaxSites is how many clusters can share a ticket.
	MaxSites = 8
)

// A Setup has a ticket's voters and times. They change only while it is pinned (T14).
type Setup struct {
	// Number rises with each change.
	Number uint64
	Voters Voters
	// Lease is how long a renewal lets a node serve. Wait adds the time to stop, and a margin for the clocks' rates.
	Lease, Wait time.Duration
}

// Voters are sites and arbiters. If the number of sites is even, a majority of the arbiters is one more vote (T1).
type Voters struct {
	Sites, Arbiters []Key
}

// Check returns what is wrong with a setup that a holder wants.
func (s Setup) Check(holder Key) error {
	all := slices.Concat(s.Voters.Sites, s.Voters.Arbiters)
	switch {
	case !slices.Contains(s.Voters.Sites, holder):
		return errors.New("the site that has the ticket must stay a voter: move the ticket first")
	case len(s.Voters.Sites) > MaxSites:
		return fmt.Errorf("a ticket has at most %d sites", MaxSites)
	case len(slices.Compact(slices.Sorted(slices.Values(all)))) < len(all):
		return errors.New("a voter is named twice")
	case s.Lease < 2*TickEvery:
		return fmt.Errorf("the lease must be at least %v, so that it outlasts a lost renewal", 2*TickEvery)
	case s.Wait <= s.Lease:
		return errors.New("the wait must be longer than the lease, by the time that the groups need to stop")
	}
	return nil
}

// others returns all voters but one.
func (v Voters) others(self Key) []Key {
	return slices.DeleteFunc(slices.Concat(v.Sites, v.Arbiters), func(k Key) bool { return k == self })
}

// HasMajority says whether the voters that agree can decide.
func (v Voters) HasMajority(agrees func(Key) bool) bool {
	votes, all := count(v.Sites, agrees), len(v.Sites)
	if all%2 == 0 && len(v.Arbiters) > 0 {
		all++
		if 2*count(v.Arbiters, agrees) > len(v.Arbiters) {
			votes++
		}
	}
	return 2*votes > all
}

func count(keys []Key, counts func(Key) bool) (n int) {
	for _, k := range keys {
		if counts(k) {
			n++
		}
	}
	return n
}
