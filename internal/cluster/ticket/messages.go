package ticket

import "time"

// A Poll offers the sender's value, and asks whether the voter would promise the sender a ballot. Each site polls all
// voters at each tick. So a holder's poll is Paxos's Accept, and that of another site costs the holder nothing (T8).
type Poll struct {
	Value Value
	// Prepare, if set, asks for the promise itself.
	Prepare Ballot
	// Rival: the sender wants the ticket, and reaches a majority without the holder.
	Rival bool
}

// A Vote answers a poll. All that it says is durable.
type Vote struct {
	Promised Ballot
	Accepted Value
	// Willing: the voter would promise the asking site a higher ballot.
	Willing bool
}

// A Renewal asks for more time. A voter acknowledges it by sending it back, and refuses it by silence.
type Renewal struct {
	Ballot      Ballot
	Term, Setup uint64
	// Sent is read from the asking node's clock. Only that node compares it with anything.
	Sent time.Duration
}
