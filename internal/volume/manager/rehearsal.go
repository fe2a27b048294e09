package manager

import (
	"context"
	"errors"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// rehearsable lists the commands whose every step knows of rehearsals.
func rehearsable(q proto.Message) bool {
	switch q.(type) {
	case *v1.CreateDiskGroupRequest, *v1.AddDiskRequest, *v1.ReplaceDiskRequest,
		*v1.ResizeVolumeRequest, *v1.ResizeFileSystemRequest, *v1.FitFileSystemRequest,
		*v1.AddMirrorRequest, *v1.ScrubVolumeRequest, *v1.SetTaskRequest,
		*v1.CreateSnapshotsRequest, *v1.DeleteSnapshotsRequest, *v1.DeleteVolumeRequest,
		*v1.PauseReplicaRequest, *v1.ResumeReplicaRequest, *v1.MigrateReplicaRequest:
		return true
	}
	return false
}

func (m *Manager) rehearse(ctx context.Context, from Caller, q *v1.RehearseCommandRequest) (proto.Message, error) {
	command, err := q.Command.UnmarshalNew()
	if err != nil || !rehearsable(command) {
		return nil, invalid("this release has no dry run of %q", q.Command.MessageName())
	}
	r := &rehearsal.Run{}
	_, r.Unmounted = command.(*v1.DeleteVolumeRequest)
	for _, raw := range q.Disks {
		d := &recordpb.Disk{}
		if proto.Unmarshal(raw, d) != nil || !from.Peer {
			return nil, invalid("only another node describes disks for a dry run")
		}
		r.Disks = append(r.Disks, d)
	}
	if _, err := m.Do(rehearsal.With(ctx, r), from, command); err != nil && !errors.Is(err, rehearsal.ErrEnded) {
		return nil, err
	}
	return &v1.RehearseCommandResponse{Changes: r.Changes}, nil
}

// relay a command to another node, or its rehearsal.
func (c *cluster) relay(
	ctx context.Context, to *v1.ClusterMember, q proto.Message, limit time.Duration,
) (proto.Message, error) {
	r := rehearsal.Of(ctx)
	if r == nil {
		return c.Forward(ctx, to, q, limit)
	}
	command, err := anypb.New(q)
	if err != nil {
		return nil, err
	}
	wrapped := &v1.RehearseCommandRequest{Command: command}
	for _, d := range r.Disks {
		raw, err := proto.Marshal(d)
		if err != nil {
			return nil, err
		}
		wrapped.Disks = append(wrapped.Disks, raw)
	}
	answer, err := c.Forward(ctx, to, wrapped, calls.ForwardTimeout)
	switch {
	case calls.UnknownThere(err):
		return nil, refused("node %s runs an older release, which has no dry run of this command", to.Node)
	case KindOf(err) == Unavailable:
		return nil, stale("node %s does not answer: try again", to.Node)
	case err != nil:
		return nil, err
	}
	r.Changes = append(r.Changes, answer.(*v1.RehearseCommandResponse).Changes...)
	return nil, rehearsal.ErrEnded
}
