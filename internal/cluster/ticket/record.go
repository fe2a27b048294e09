package ticket

// A Record is all that a voter keeps of a ticket: an arbiter on its disk, a site in its cluster's log.
type Record struct {
	// Serial rises by one with each record that is saved.
	Serial   uint64
	Promised Ballot
	Accepted Value

	// The rest is for sites only.

	// Highest is the highest ballot that another voter is known to have promised.
	Highest Ballot
	// Chosen: the accepted value is this site's, and a majority has it.
	Chosen bool
	// Leaving: the site will release the ticket when its nodes have stopped.
	Leaving bool
	// Inherited: the site has taken the term from a holder that had not released the ticket.
	Inherited bool
	Grant     Grant
	// Settled is the serial of the newest grant that all nodes have confirmed.
	Settled uint64
	// Asked has the newest request of each Primary. Confirmed has the lists that the Primaries may rely on (T7).
	Asked, Confirmed Lists
}

// A Grant is what a site allows its nodes.
type Grant struct {
	Serial uint64
	Basis  Basis
	Ballot Ballot
	Term   uint64
	Setup  Setup
}

// A Basis is what lets a node serve.
type Basis int

const (
	// NoBasis: it must stop.
	NoBasis Basis = iota
	// ByDeadline: it serves until its deadline.
	ByDeadline
	// ByPin: it needs only its lease in its own cluster.
	ByPin
	// Unpinning: it gives the pin up as soon as it has a deadline.
	Unpinning
)

// First returns the record with which a ticket begins at its first holder. All other voters begin with an empty one.
// term must be above each term of the replicas.
func First(holder Key, term uint64, setup Setup, replicas []string) Record {
	lists := Lists{}
	for _, name := range replicas {
		lists[name] = List{Sites: []Key{holder}}
	}
	ballot := Ballot{Number: 1, Site: holder}
	value := Value{Version: Version{Ballot: ballot}, Term: term, State: Pinned, Setup: setup, Lists: lists}
	return Record{Serial: 1, Promised: ballot, Accepted: value, Asked: lists}
}

func (r *Record) isSettled() bool { return r.Settled == r.Grant.Serial }

// mayServe says whether any node of the site could still be serving.
func (r *Record) mayServe() bool { return r.Grant.Basis != NoBasis || !r.isSettled() }

// setBasis gives the nodes a new grant for the same value.
func (r *Record) setBasis(basis Basis) {
	if r.Grant.Basis != basis {
		r.Grant.Serial++
		r.Grant.Basis = basis
	}
}

// accept takes a value, unless a promise forbids that or the record has a newer one.
func (r *Record) accept(v Value) (accepted bool) {
	if r.Promised.above(v.Ballot) || !v.NewerThan(r.Accepted.Version) {
		return false
	}
	if v.Term != r.Accepted.Term || v.Holder() != r.Accepted.Holder() {
		r.setBasis(NoBasis)
		r.Leaving, r.Inherited, r.Asked, r.Confirmed = false, false, v.Lists, nil
	}
	r.Promised, r.Accepted, r.Chosen = v.Ballot, v, false
	return true
}

// backs says whether the voter may acknowledge a renewal (T3).
func (r *Record) backs(q Renewal) bool {
	v := r.Accepted
	current := v.Ballot == q.Ballot && v.Term == q.Term && v.Setup.Number == q.Setup
	return current && r.Promised == q.Ballot && v.State != Released
}
