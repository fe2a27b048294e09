package host

import (
	"context"
	"log/slog"
	"net"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// DefaultOCFRoot is where OCF agents and their libraries are.
const DefaultOCFRoot = "/usr/lib/ocf"

// Options of a Host.
type Options struct {
	// Families are the agents that the host has. Package catalog lists the bundled ones.
	Families []Family
	// Node is the name of this node.
	Node string
	// RunDir holds records; it is gone after a reboot. No other node may use it.
	RunDir string
	// StateDir has the node's identity, for the daemons that agents start.
	StateDir string
	// LogDir holds what services print, and outlives a reboot. Empty: a directory in RunDir.
	LogDir string
	// AttachedDir holds notes of the volumes that resources have attached, and outlives a reboot. Empty: in RunDir.
	AttachedDir string
	// ToolDir holds programs that agents call, so it must allow to run them. Empty: a directory in RunDir.
	ToolDir string
	// OCFRoot holds the OCF agents. Empty: the usual directory.
	OCFRoot string
	// APISocket is where this node serves its API.
	APISocket string
	// Program answers the commands of Pacemaker that promotable agents call, and has the daemons of cluster file
	// systems. Empty: this one.
	Program string
	// Cluster may be nil: then no promotable OCF resource starts.
	Cluster Cluster
	// CgroupRoot is the control group (version 2) below which holdfast-NODE is made. Empty: that of this process.
	CgroupRoot string
	// KeepPriority: programs inherit the nice value and the out-of-memory score of this process, not the defaults.
	KeepPriority bool
	// Changed is called when the answer of Protect for a group has changed: without control groups the processes of a
	// group are known only once they run. May be nil. It must not call the Host.
	Changed func(group string)
	// Look returns the state of any resource that the cluster has recorded, for proxies. May be nil: then there are
	// none. It may wait.
	Look func(context.Context, Target) (v1.ResourceState, error)
	// MayStart is asked before each online; it may wait. May be nil: all may start.
	MayStart func(context.Context) error
	// OpenStream connects to another node, which admits a migrating guest. May be nil: then no guest can be sent.
	OpenStream func(ctx context.Context, node string) (net.Conn, error)
	// Guard adds a process group to what guard stops of a group, and waits for its answer. May be nil.
	Guard func(ctx context.Context, group string, processGroup int) error
	// Vold of this node; the zero value: it has no volumes.
	Vold VolumeDaemon
	Log  *slog.Logger
}

// Cluster is the replicated state, through which the copies of a promotable OCF resource reach each other.
type Cluster interface {
	// Read calls read with the state that this node has applied. read must be quick, and keep nothing of it.
	Read(ctx context.Context, read func(*statepb.State)) error
	// Submit returns once a command is applied here. It fails at once if the node has no lease.
	Submit(context.Context, *statepb.Command) error
}

// Target is a resource on a node that a proxy looks at.
type Target struct{ Group, Resource, Node string }

// VolumeDaemon is how a host reaches vold, the node's configuration daemon of volumes.
type VolumeDaemon struct {
	// Process returns the number of vold's process; 0: it does not run.
	Process func() int
	// Keeper returns the number of the process that starts vold and the data path again when they end; 0: it does not
	// run.
	Keeper func() int
	// Orphans says whether they go on without it. Nil: never.
	Orphans func() bool
	// Start whoever keeps vold running, unless that runs.
	Start func() error
}
