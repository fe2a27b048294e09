package agent

import (
	"fmt"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// Desired is what the newest applied state says about this node.
type Desired struct {
	// Incarnation is the node's raft id. Another one than before: everything is forgotten and probed anew.
	Incarnation uint64
	// MayAct: this node is a member of the view under a lease, and what it has applied is recent (the engine has
	// heard a leader's commit index since it started, and has applied up to it). Without it resources are only monitored.
	MayAct bool
	// Groups that concern this node. The runtime keeps the messages and changes none of them; the caller passes the same
	// pointers again for a group whose configuration has not changed, which makes that cheap.
	Groups []Group
}

// Group is a group as this node shall see it.
type Group struct {
	Config *v1.Group
	// Types of its resources, by name.
	Types map[string]*v1.ResourceType
	// Intent numbers the order that set Want and ResourceWants.
	Intent uint64
	Want   v1.Want
	// ResourceWants of single resources that differ from Want, by name.
	ResourceWants map[string]v1.Want
	// Frozen, for good, for a while or since somebody works on it: it is only monitored, and faults are only shown.
	Frozen bool
	// Barred: guard may be stopping it, or would not stop it in time, because of its ticket. The group is treated as
	// all are without MayAct.
	Barred bool
	// VetoProgram must be on the node, or the group does not start there; empty: it needs none.
	VetoProgram string
	// Known are the committed statuses on this node, by resource name. They are read when a resource is met for
	// the first time (a restarted engine adopts what runs), and by Retell, and may change in the meantime. Nothing in them
	// may be from before the machine was restarted.
	Known map[string]*v1.ResourceStatus
	// KnownIntent is the newest order that is known to have been reported on.
	KnownIntent uint64
	// Takeover: it ran elsewhere before, or may have begun to on a node that was lost.
	Takeover bool
	// Migration is what the order says of a move of what goes on running; nil: there is none.
	Migration *statepb.Migration
	// Duties of the copy on this node, for a leader group and for the group of its copies.
	Duties Duties
}

// EntryPoint is one thing that an agent can be asked to do with a resource.
type EntryPoint uint8

// The entry points. All of them are idempotent.
const (
	Monitor EntryPoint = iota + 1
	Online
	Offline
	Clean
	// Open is called when a resource begins to be managed, before its first probe, Close when that ends. What they say has
	// no consequence.
	Open
	Close
	// Action is called on demand, Info at intervals, AttrChanged when a registered attribute has changed while online.
	Action
	Info
	AttrChanged
	// Migrate moves what runs here to another node, Receive takes over there what has come.
	Migrate
	Receive
	// Await, of types that are handed over, takes in what Migrate sends from the peer, and leaves it paused.
	Await
	// Promote makes a follower the leader, Demote makes it a follower again, and Role tells which it is: ONLINE if it
	// leads. The agent of a resource of type Leader calls them, as its online, offline and monitor.
	Promote
	Demote
	Role
)

func (e EntryPoint) String() string {
	switch e {
	case Monitor:
		return "monitor"
	case Online:
		return "online"
	case Offline:
		return "offline"
	case Clean:
		return "clean"
	case Open:
		return "open"
	case Close:
		return "close"
	case Action:
		return "action"
	case Info:
		return "info"
	case AttrChanged:
		return "attr_changed"
	case Migrate:
		return "migrate"
	case Receive:
		return "receive"
	case Await:
		return "await"
	case Promote:
		return "promote"
	case Demote:
		return "demote"
	case Role:
		return "role"
	}
	return fmt.Sprintf("entry point %d", uint8(e))
}

// CleanReason says why a resource is forced down. The numbers are VCS's.
type CleanReason uint8

// The reasons.
const (
	OfflineHung CleanReason = iota
	OfflineIneffective
	OnlineHung
	OnlineIneffective
	UnexpectedOffline
	MonitorHung
)

func (c CleanReason) String() string {
	switch c {
	case OfflineHung:
		return "offline hung"
	case OfflineIneffective:
		return "offline ineffective"
	case OnlineHung:
		return "online hung"
	case OnlineIneffective:
		return "online ineffective"
	case UnexpectedOffline:
		return "unexpected offline"
	case MonitorHung:
		return "monitor hung"
	}
	return fmt.Sprintf("clean reason %d", uint8(c))
}

// Call asks for one entry point. Each call gets exactly one Done.
type Call struct {
	// Token names the call in Done and Cancel. Never 0, never used twice by one Runtime.
	Token    uint64
	Group    string
	Resource string
	Type     string
	Entry    EntryPoint
	// Attributes of the resource with the defaults of its type filled in.
	Attributes map[string]string
	// Timeout after which the host ends the call with everything that it started for it, and answers TimedOut.
	Timeout time.Duration
	// CleanReason of a clean.
	CleanReason CleanReason
	// Forced, of a clean: an administrator has asked for it after the way offline had been broken off.
	Forced bool
	// Takeover of an online: the group ran elsewhere before.
	Takeover bool
	// Peer is the node to which migrate moves it, or from which receive takes it over.
	Peer string
	// HandOver, of migrate and receive: the cluster decides where it goes on (handover.go).
	HandOver bool
	// Bandwidth, of migrate, in bytes per second; 0: as the resource says.
	Bandwidth uint64
	// Restarts, of an online: restarts in place so far, this one included.
	Restarts uint32
	// Instances of the group that may run at once, each on a node of its own; Instance is the number of this one, from
	// 0.
	Instances, Instance int
	// Nodes is the system list of the group.
	Nodes []string
	// Watch, of a monitor: the agent shall tell changes of what it finds by a Notice from now on if it can (VCS's
	// IMF, by the mode of the resource); unset, it shall not, and ends a watch that there is.
	Watch bool
	// Deep, of a monitor: the second level is due.
	Deep bool
	// MayRepair, of a monitor: the resource is online and shall stay so, and nothing forbids acting on it. The agent
	// may restart a part of it.
	MayRepair bool
	// Stopped, of a monitor: it ran when guard stopped everything, and has not been found offline since. An agent that
	// finds it offline now gives up what would bring it back by itself.
	Stopped bool
	// Awaited, of a monitor: it may come from another node, or has come and is yet to be received.
	Awaited bool
	// DiskGroups, of a monitor, are those that the group is believed to have imported on this node.
	DiskGroups []string
	// Name and Arguments of an action.
	Name      string
	Arguments []string
	// Pending, of a drill, are the resources that would be brought online before this one.
	Pending []Pending
	// VetoProgram, of a drill, is that of the group.
	VetoProgram string
	// Changed names the attributes that have changed, of attr_changed; Attributes has the new values.
	Changed []string
	// Definition of the type, for agents that carry out many types (scripts, OCF).
	Definition *v1.ResourceType
	// Led, of a resource of type Leader, describes the resource that it promotes; nil: this node has none of that name.
	Led *Call
	// Duties, of a promotable resource, are what the cluster asks of this copy.
	Duties Duties
	// Bids, of a monitor of a promotable resource: no Leader asks for its role on this node, so the result has its bid.
	Bids bool
	// Checks, of an online or a monitor: the resource is online only if they pass.
	Checks []*v1.Check
	// Starts: something may run afterwards that guard must be able to stop. Guard must have answered the group's
	// Protect before the call is run; if it refuses, the call is answered with an Err and not run.
	Starts bool
}

// Result is the outcome of a call.
type Result struct {
	// State found by a monitor: ONLINE, OFFLINE, FAULTED (something of it is there but does not work: where it is not known
	// to be offline it is cleaned before anything else), or UNKNOWN (also unset).
	State v1.ResourceState
	// Confidence in ONLINE, 10 to 100 percent; 0: not told. Changes of 10 points and more are reported.
	Confidence int
	// Err: the entry point failed, and why. A monitor that failed found out nothing.
	Err string
	// TimedOut: it was ended because Timeout had passed.
	TimedOut bool
	// Message for people: "no process with pid 812", the last output of a program.
	Message string
	// LastWords of the service, and the Log that has the rest, of a call that failed or did not find it online.
	LastWords, Log string
	// ExitLine is the last of those words, if a monitor has found that the service has ended without a signal.
	ExitLine string
	// KilledAfter, of an offline that had to kill the service, names the limit: "StopWait (30s)".
	KilledAfter string
	// Repaired, of a monitor, says which part of the resource it has restarted, and why.
	Repaired string
	// Warnings, of any entry point, become events.
	Warnings []Warning
	// Mended, of an action: it has removed what made the resource fail, so a fault is cleared.
	Mended bool
	// Attached, of a monitor, names what may keep a running guest from migrating. A change repeats the drill.
	Attached string
	// Unguarded, of a monitor, says what else on this node may start the service, and how to prevent that.
	Unguarded string
	// Warning, of a monitor that finds it online, stands in the status until a monitor has none.
	Warning string
	// Brought, of such a monitor, are the attributes that it has brought from another node, where it was started. They
	// count until it is offline. An empty value is an attribute that was not set.
	Brought map[string]string
	// Copies, Copying and Space, of such a monitor, stand there likewise. See v1.ResourceStatus.
	Copies  *v1.CopyFacts
	Space   *v1.FileSpace
	Copying bool
	// Unready, of a drill, is what the node lacks for a migration, wherever the resource runs. Account is the user that
	// it runs as there, with its uid.
	Unready, Account string
	// Obstacle goes with Unready.
	Obstacle *v1.MigrationObstacle
	// Formats, of a drill, are compared between nodes.
	Formats *v1.DataFormats
	// Disks, of a drill, identifies what stands at the paths of a guest's disks.
	Disks map[string]string
	// Wait so long after online or offline before the first monitor.
	Wait time.Duration
	// Watched, of a monitor: a change of what it found will be told by a Notice, so polling may be slow.
	Watched bool
	// WatchedPartly, of a monitor: some changes will be told, but not all. Polling stays as it is, and so does the watch.
	WatchedPartly bool
	// Intentional, of a monitor that says OFFLINE: it was taken offline on purpose (VCS's exit code 200). It counts for
	// types with intentional_offline only.
	Intentional bool
	// Held, of await, of migrate and of a monitor that says OFFLINE: a whole copy is here, paused. Only receive lets it
	// run; online, offline and clean discard it.
	Held bool
	// Declined, of a receive that failed: the copy has not run for a moment.
	Declined bool
	// NothingLeft, of a monitor that says OFFLINE: a clean would find nothing to do, and is not called.
	NothingLeft bool
	// Verdict, of an entry point that failed or found it offline: what that means beyond itself. HALT_ABORTED, of an offline
	// or clean that failed: nothing more is done with it before the next order, or until it is cleared.
	Verdict v1.Verdict
	// Info, of info: what to show; what goes beyond 4 KiB in all is left out.
	Info map[string]string
	// Bid, of role and of the monitor of a Leader, without a ballot; nil: not known yet.
	Bid *v1.Bid
	// Recheck, of a monitor that has a bid: the next one shall come within this time; 0: at the usual interval.
	Recheck time.Duration
	// Output, of an action: at most 64 KiB.
	Output string
}

// Warning is something that an agent has done or found, and that people must learn of. Code is that of an event.
type Warning struct{ Code, Text string }

// Done is the outcome of the call with that token.
type Done struct {
	Token uint64
	Result
}

// Notice says that something happened to what a resource consists of. It
// causes a monitor, whose result counts.
type Notice struct {
	Group    string
	Resource string
	// What happened, for people: "process 812 was killed by signal 9".
	What string
	// Progress of the migrate, online or action that is under way, for people. Such a notice causes no monitor.
	Progress string
}

// Acted is the end of an action that [Runtime.Act] was asked for.
type Acted struct {
	// Token that was given to Act.
	Token uint64
	// Err: it failed or was not run, and why.
	Err    string
	Output string
	// Clear is to be proposed: the action has mended a resource that is faulted. Usually nil.
	Clear *statepb.Clear
}

// Actions are what the caller must carry out now.
type Actions struct {
	// Protect names groups of which something runs from now on, or is about to: guard must be told what it has to stop.
	Protect []string
	// Cancel ends calls early, by token. Each still gets its Done.
	Cancel []uint64
	// Calls to start, in no particular order.
	Calls []Call
	// Reports of transitions, to be proposed in this order until each is committed or the incarnation has ended.
	Reports []*statepb.GroupReport
	// Gone names groups of which nothing runs any more.
	Gone []string
	// Acted has the ends of actions.
	Acted []Acted
	// Events for the log of events that follow from no report; at most maxEvents at a time.
	Events []*v1.Event
	// Wake is the time at which Tick must be called; 0: not needed.
	Wake time.Duration
}
