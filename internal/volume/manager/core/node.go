package core

import (
	"context"
	"encoding/binary"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A Node is the machine that the manager runs on.
type Node struct {
	*session.Env
	Reporter
	// Life ends with the manager.
	Life     context.Context
	HostName string
	// RunDir has the sockets of volumes.
	RunDir  string
	Iod     DataPath
	Cluster Cluster
	Devices Devices
	// FileSystems is nil where no volume can be a block device.
	FileSystems FileSystems
}

// Groups are those that are imported here. G is what a part keeps for each.
type Groups[G Observed] interface {
	// Imported returns all, by name, as a list that stays as it is while its user waits.
	Imported() []G
	// Named returns the group with a name or identity, or an error for the caller of a command.
	Named(name string) (G, error)
	// Observe returns iod's state when it has caught up with some groups, or nil if it does not answer.
	Observe(ctx context.Context, groups ...G) *iodpb.StateResponse
}

// A Reporter tells people.
type Reporter interface {
	// Announce something in the log and as an event.
	Announce(code, format string, args ...any)
	// WarnOnce logs an error unless it is the last one of this subject, and returns it. A nil error resets that.
	WarnOnce(err error, text string, args ...any) error
}

// DataPath is iod. Each call has a time limit, and fails with a [calls.IodError].
type DataPath interface {
	calls.Service
	State(ctx context.Context) (*iodpb.StateResponse, error)
	ExportDevice(ctx context.Context, volume []byte, d *iodpb.BlockDevice, readOnly bool) (*iodpb.ExportState, error)
}

// Cluster leads to the managers of other nodes.
type Cluster interface {
	// Node is the name of this one.
	Node() string
	// View is the newest, or nil.
	View() *v1.ClusterView
	SharedGroups(ctx context.Context) ([]*session.SharedGroup, error)
	// OtherMaster is the master of a group, unless that is this node.
	OtherMaster(g *session.SharedGroup) *v1.ClusterMember
	// Forward a request, and return the answer.
	Forward(ctx context.Context, to *v1.ClusterMember, q proto.Message, limit time.Duration) (proto.Message, error)
}

// Devices are the block devices of volumes on this machine.
type Devices interface {
	// LinkOf is the path of a volume's device, whether that exists or not.
	LinkOf(c *recordpb.Group, v *recordpb.Volume) string
	HasDevice(state *iodpb.StateResponse, c *recordpb.Group, v *recordpb.Volume) bool
	// CheckMastersRequest refuses a request unless another node makes it, about volumes of a shared group.
	CheckMastersRequest(ctx context.Context, group string, volumes []string) error
}

// FreshID returns a random identity, as records have them.
func (m *Node) FreshID() []byte {
	id := m.NewID()
	return id[:]
}

// MemberOf a view by its name, or nil.
func MemberOf(view *v1.ClusterView, node string) *v1.ClusterMember {
	for _, m := range view.GetMembers() {
		if m.Node == node {
			return m
		}
	}
	return nil
}

// NewMoment is a random identity for the instant of a snapshot. It is never 0.
func (m *Node) NewMoment() uint64 { return binary.BigEndian.Uint64(m.FreshID()) | 1 }

// TimeLabel is the present time, fit for the name of a snapshot.
func (m *Node) TimeLabel() string { return m.Date().UTC().Format("20060102T150405Z") }
