package health

import (
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
)

// Local is what one node knows by itself. The receiver only reads it.
type Local struct {
	Node string
	// Version of this daemon.
	Version string
	// Leader as this node knows it, empty: none.
	Leader string
	// Joint: the votes of the view before still count beside those of the present one.
	Joint bool
	// Lease that guard holds for this node.
	Lease Lease
	// Peers as guard sees them, nil: guard is not connected.
	Peers *guardpb.Peers
	// MayServe are the nodes for whose leases a cold start waits, although it has enough nodes.
	MayServe []string
	// SeedGrace is how long a cold start with too few nodes waits before it goes on by itself; 0: it does not go on.
	SeedGrace time.Duration
	// Links has counters of each link to each peer.
	Links []*guardpb.LinkStats
	// Points are the coordination points as this node sees them.
	Points []PointStatus
	// Conditions that this node wants people to know.
	Conditions []Reported
	// Storage has what each node has last told of its disk groups.
	Storage  map[string][]*v1.RawCondition
	Stranded Stranded
	// FenceFaults are what is wrong with fence devices here.
	FenceFaults []string
	// AppliedIndex of the log.
	AppliedIndex uint64
	// ClockMs is the cluster's clock here: State.clock_ms and what has passed since that was applied.
	ClockMs int64
	// Authority that signs certificates here: SHA-256 of its public key, and when it ends.
	Authority     []byte
	AuthorityEnds time.Time
}

// Lease is the state of this node's lease.
type Lease struct {
	Held bool
	// Remaining until it ends if nothing renews it.
	Remaining time.Duration
	// Reason why it is not held.
	Reason string
	// Stopping: it is over, and not everything that it allowed has ended yet.
	Stopping bool
	// Stopped: guard has ended everything that it allowed.
	Stopped bool
}

// Reported is something that people should know about a node.
type Reported struct {
	// Code is stable: "no-realtime".
	Code    string
	Warning bool // else for information only
	Message string
	// Node is set in warnings about the machine or the ports of a node, this one or another.
	Node string
}

// PointStatus is a coordination point as this node sees it.
type PointStatus struct {
	Name string
	// Known: it has answered, or failed to, at least once.
	Known, Reachable bool
	// For is how long it has been so.
	For       time.Duration
	RoundTrip time.Duration
	// Error is why it can't be used, or what went wrong last.
	Error string
	// Abstains: it has forgotten what it promised.
	Abstains bool
	// Against: it has given this node up, at the request of another.
	Against bool
	// NotSeen are members that are heard, and whose writes to a lock disk this node does not find there.
	NotSeen []string
}
