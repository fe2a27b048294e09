package manager

import (
	"context"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/ports"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/replication"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/unlocking"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/writeload"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// Config is all that a manager has of the world. Methods of its parts may make the calling fiber wait; those with a
// context return when it ends.
type Config struct {
	session.Env
	Host diskgroup.Host
	// InCluster: the machine is a node, so a view is to be expected.
	InCluster bool
	// Shared are the paths of the disks that other nodes may use.
	Shared []string
	// Expected are the names, by identity, of the private groups that this host imports at a boot.
	Expected map[string]string
	// StateDir has the node's certificate, RunDir the sockets of volumes, DeviceDir the links of block devices.
	StateDir, RunDir, DeviceDir string

	// FileSystems is nil where no volume can be a block device.
	FileSystems FileSystems
	// Paths is nil where no disk can have several.
	Paths Paths
	// LoadFiles is nil where write loads are not recorded.
	LoadFiles writeload.Files
	// KeyStore is nil where no volume can be encrypted.
	KeyStore KeyStore

	Machine Machine
	Tools   Tools
	Health  Health
	Iod     Iod
	// Monitor is clusterd's MonitorService.
	Monitor Service
	Peers   Peers
	// Sites is nil where no other site can be reached.
	Sites Sites
	// Event reports to the cluster what people should act on. Package eventcode lists the codes.
	Event func(code, message string)
}

// Iod is the data path of this machine.
type Iod interface {
	Service
	// Waiting returns the events that wait for a decision now.
	Waiting(ctx context.Context) ([]*iodpb.Event, error)
	// Zero all of the volume that is exported at a socket. Above [AlwaysZeroed] bytes it fails with
	// block.ErrNotFast if that takes too long.
	Zero(ctx context.Context, socket string) error
	// Discard all of it.
	Discard(ctx context.Context, socket string) error
}

// Peers are the other nodes of the cluster.
type Peers interface {
	// Admit commands from the members of a view, and from nobody else.
	Admit(view *v1.ClusterView) error
	// Manager of a node, asked in the name of a person.
	Manager(node *v1.ClusterMember, caller string) Service
	// DiskAddresses are where a node serves its disks and volumes.
	DiskAddresses(node *v1.ClusterMember) []string
	// Disks that a node shares.
	Disks(ctx context.Context, node *v1.ClusterMember) ([]remote.Listed, error)
	// Open one of them by a name of package remote.
	Open(ctx context.Context, node *v1.ClusterMember, name string) (session.Medium, error)
}

// Machine is the one that the manager runs on.
type Machine interface {
	session.Devices
	// Changed reports whether devices have come or gone since the last call.
	Changed() bool
	// Resolve the symbolic links in a path, if it exists.
	Resolve(path string) string
	// KeepShared stores Config.Shared for the next manager.
	KeepShared(paths []string) error
	// KeepExpected stores Config.Expected for the next manager.
	KeepExpected(groups map[string]string) error
	// CountUsers of the block devices among the exports of volumes.
	CountUsers(volumes []*v1.VolumeInfo)
	// Shield is that of [session.Cluster]. Reserve then keeps other nodes away from a disk to which they have
	// cables of their own, and Unreserve ends that.
	Shield(path string, disk ondisk.ID, several bool) error
	Reserve(cluster ondisk.ID, path string, disk ondisk.ID) error
	Unreserve(cluster ondisk.ID, path string, disk ondisk.ID)
}

// Tools are for commands on devices and files that belong to no imported group.
type Tools interface {
	// Init makes a disk of a device. If create is not 0 it first makes a file of that size. private is how many
	// bytes the disk keeps for records; 0: what its size suggests.
	Init(path string, force bool, create, private int64) (*session.Device, error)
	// RehearseInit makes the checks of Init, and returns the disk that it would make. It writes nothing.
	RehearseInit(path string, private int64) (*session.Device, error)
	Clear(path string, force bool) error
	Identify(path string) (*session.Device, error)
	// Remember paths that scans do not find by themselves, or forget them.
	Remember(paths []string, known bool) error
	Remembers(path string) bool
	// Saved configurations of a group, oldest first.
	Saved(group ondisk.ID) []*recordpb.Group
}

// SitePort is where a site's volume manager listens unless it is told otherwise. Its data path takes the next port.
const SitePort = ports.Site

// Whoever makes a Config need not know the manager's parts.
type (
	FileSystems = core.FileSystems
	Freezing    = core.Freezing
	Thaw        = core.Thaw
	KeyStore    = unlocking.Store
	Sites       = replication.Sites
	LocalSite   = replication.LocalSite
	OtherSite   = replication.OtherSite
)
