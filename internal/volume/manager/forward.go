package manager

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/keypb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// route a command about a shared group to the node that has it.
func (m *Manager) route(ctx context.Context, q proto.Message, c calls.Command) (proto.Message, error) {
	from, name := calls.RequestOf(ctx), targetGroup(q)
	if from.Peer {
		if err := m.admit(ctx, q); err != nil {
			return nil, err
		}
		return c.Run(ctx, q)
	}
	limit := calls.ForwardTimeout
	if mayZero(q) {
		limit = zeroTimeout
	}
	switch q.(type) {
	case *v1.ResizeFileSystemRequest, *v1.ReclaimSpaceRequest:
		limit = longTimeout
	case *v1.ImportDiskGroupRequest, *v1.CreateDiskGroupRequest, *v1.ListVolumeKeysRequest, *v1.UnlockVolumeRequest:
		return c.Run(ctx, q)
	}
	if name == "" || from.Local || isHere(q) || aboutDevices(q) || m.lookup(name) != nil {
		return c.Run(ctx, q)
	}
	g, _ := m.cluster.sharedGroup(ctx, name) // without clusterd the command says what is not here
	to := m.cluster.OtherMaster(g)
	if to == nil {
		return c.Run(ctx, q)
	}
	if create, _ := q.(*v1.CreateVolumeRequest); create.GetEncryption() != nil { // an older master would ignore that
		if err := records.NeedLevel(g.Config, terms.EncryptionLevel, "encryption"); err != nil {
			return nil, err
		}
	}
	q, err := m.cluster.shareNamedDisks(ctx, g.Config, q)
	if err != nil {
		return nil, err
	}
	answer, err := m.cluster.relay(ctx, to, q, limit)
	if e, ok := errors.AsType[*Error](err); ok && e.Kind == Unavailable && ctx.Err() == nil {
		return nil, unanswered(e, to.Node, g.Config.Name)
	}
	return answer, err
}

// unanswered explains a failed call of a group's master. Its own words would blame this node's vold.
func unanswered(failure *Error, master, group string) error {
	text := fmt.Sprintf("node %s, the master of disk group %s, has stopped answering, so the command may or may not "+
		"have taken effect", master, group)
	return &Error{Kind: Unavailable, Message: text, Unanswered: true, Cause: failure.Cause}
}

// aboutDevices reports whether q is a request of a group's master to a node that has block devices of its volumes.
func aboutDevices(q proto.Message) bool {
	switch q.(type) {
	case *v1.FitFileSystemRequest, *v1.FreezeFileSystemsRequest, *v1.ThawFileSystemsRequest, *v1.ProtectDevicesRequest:
		return true
	case *v1.MeasureDiskRequest: // or paths to its disks
		return true
	}
	return false
}

// admit a command of another node: only one about a shared group that is here, or is to be.
func (m *Manager) admit(ctx context.Context, q proto.Message) error {
	if q, ok := q.(*v1.ImportDiskGroupRequest); ok && q.Shared && !q.Force && !q.ClearLock {
		return nil
	}
	if _, ok := q.(*keypb.OfferRequest); ok {
		return nil
	}
	if aboutDevices(q) {
		return nil // it checks that the volumes are the cluster's
	}
	if q, ok := q.(interface{ GetInit() bool }); ok && q.GetInit() {
		return refused("a disk must be prepared on its own node: run holdfast disk init there")
	}
	name := targetGroup(q)
	if g := m.lookup(name); g != nil && g.Shared() {
		return nil
	}
	// The asker takes the group on this answer, so it is given only when nothing here is about to serve it.
	m.survey(rehearsal.ForUpkeep(ctx))
	if m.surveyed && m.awaits(name) == nil && m.lookup(name) == nil && !m.admin.Held() {
		return notFound("node %s does not have shared disk group %q: holdfast dg import %[2]s", m.cluster.Node(), name)
	}
	return stale("this node does not have shared disk group %q now: try again", name)
}

// Forward sends a request to the manager of another node, and returns the answer.
func (c *cluster) Forward(
	ctx context.Context, to *v1.ClusterMember, q proto.Message, limit time.Duration,
) (proto.Message, error) {
	ctx, cancel := c.whileMember(ctx, to.Node, limit)
	defer cancel()
	return c.m.Peers.Manager(to, records.ByCaller(ctx, "").Actor+"@"+c.Node()).Call(ctx, q)
}

// volumesElsewhere are those of shared groups that other nodes have, as far as these answer.
func (c *cluster) volumesElsewhere(ctx context.Context, used bool) (list []*v1.VolumeInfo) {
	groups, _ := c.SharedGroups(ctx)
	for _, g := range groups {
		if to := c.OtherMaster(g); to != nil {
			q := &v1.ListVolumesRequest{Group: g.Config.Name, Used: used}
			if r, err := c.Forward(ctx, to, q, calls.PeerTimeout); err == nil {
				list = append(list, r.(*v1.ListVolumesResponse).Volumes...)
			}
		}
	}
	return list
}

// targetGroup returns the name or identity of the disk group that a request is about, or "" if it names none.
func targetGroup(m proto.Message) string {
	r := m.ProtoReflect()
	for _, field := range []protoreflect.Name{"group", "volume", "set", "name", "id"} {
		f := r.Descriptor().Fields().ByName(field)
		if f == nil || f.Kind() != protoreflect.StringKind || f.IsList() || r.Get(f).String() == "" {
			continue
		}
		name := r.Get(f).String()
		if field == "id" { // of a task: KIND:GROUP/VOLUME:PLEX
			_, name, _ = strings.Cut(name, ":")
		}
		group, _, _ := strings.Cut(name, "/")
		return group
	}
	return ""
}

// shareNamedDisks shares the disks of this node that a command names. It returns the command with their names as the
// master knows them: NODE:PATH.
func (c *cluster) shareNamedDisks(ctx context.Context, g *recordpb.Group, m proto.Message) (proto.Message, error) {
	m = proto.Clone(m)
	rename := func(arg string, init bool, replaced *recordpb.Disk) (string, error) {
		name, path, named := strings.Cut(arg, "=")
		if !named || strings.Contains(name, "/") {
			name = ""
			path = arg
		}
		if session.Remote(path) {
			return arg, nil
		}
		defer c.m.Lock(&c.m.admin)()
		members, err := c.m.newDiskRecords(ctx, g, nil, []string{path}, init)
		if err == nil {
			members[0], err = c.m.fitToReplace(ctx, members[0], replaced)
		}
		if err == nil {
			err = c.shareOwnDisks(ctx, members)
		}
		if err != nil {
			return "", err
		}
		path = c.view.Node + ":" + members[0].LastPath
		if r := rehearsal.Of(ctx); r != nil {
			members[0].LastPath = path
			r.Disks = append(r.Disks, members[0])
		}
		if name != "" {
			path = name + "=" + path
		}
		return path, nil
	}
	var err error
	switch m := m.(type) {
	case *v1.AddDiskRequest:
		for i := range m.Disks {
			if m.Disks[i], err = rename(m.Disks[i], m.Init, nil); err != nil {
				return nil, err
			}
		}
		m.Init = false
	case *v1.ReplaceDiskRequest:
		old, _ := diskNamed(g, m.Disk) // the master refuses one that is not there
		m.Path, err = rename(m.Path, m.Init, old)
		m.Init = false
	}
	return m, err
}
