package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A rehearsal is the dry run of a command: V21. The command itself runs, with the rehearsal in its context. Its first
// edit is drafted and described, and then fails with errRehearsed. Each step before that which acts on a disk, on iod
// or on another machine asks rehearses first.
type rehearsal struct {
	changes []string
	// devices are as the command would have prepared them.
	devices []*session.Device
	// disks of the asking node, by the names that they would be shared under.
	disks []*recordpb.Disk
}

// errRehearsed ends a rehearsal in which nothing was refused.
var errRehearsed = errors.New("the dry run has ended")

// rehearsable lists the commands whose every step knows of rehearsals.
func rehearsable(q proto.Message) bool {
	switch q.(type) {
	case *v1.CreateDiskGroupRequest, *v1.AddDiskRequest, *v1.ReplaceDiskRequest,
		*v1.ResizeVolumeRequest, *v1.ResizeFileSystemRequest, *v1.FitFileSystemRequest,
		*v1.AddMirrorRequest, *v1.ScrubVolumeRequest, *v1.SetTaskRequest,
		*v1.CreateSnapshotsRequest, *v1.DeleteSnapshotsRequest,
		*v1.PauseReplicaRequest, *v1.ResumeReplicaRequest, *v1.MigrateReplicaRequest:
		return true
	}
	return false
}

type rehearsalKey struct{}

// rehearsalOf a command; nil: it is meant.
func rehearsalOf(ctx context.Context) *rehearsal {
	r, _ := ctx.Value(rehearsalKey{}).(*rehearsal)
	return r
}

func rehearses(ctx context.Context) bool { return rehearsalOf(ctx) != nil }

func withRehearsal(ctx context.Context, r *rehearsal) context.Context {
	return context.WithValue(ctx, rehearsalKey{}, r)
}

// forUpkeep is for work that is due with or without the command. A rehearsal does it too, or it would judge another
// state than the command.
func forUpkeep(ctx context.Context) context.Context { return withRehearsal(ctx, nil) }

func (r *rehearsal) say(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(r.changes, text) {
		r.changes = append(r.changes, text)
	}
}

// end with what a draft would change. It may be nil.
func (r *rehearsal) end(c *draft) error {
	if c != nil {
		r.describe(c.old, c.next)
	}
	return errRehearsed
}

func (m *Manager) rehearse(ctx context.Context, from Caller, q *v1.RehearseCommandRequest) (proto.Message, error) {
	command, err := q.Command.UnmarshalNew()
	if err != nil || !rehearsable(command) {
		return nil, invalid("this release has no dry run of %q", q.Command.MessageName())
	}
	r := &rehearsal{}
	for _, raw := range q.Disks {
		d := &recordpb.Disk{}
		if proto.Unmarshal(raw, d) != nil || !from.Peer {
			return nil, invalid("only another node describes disks for a dry run")
		}
		r.disks = append(r.disks, d)
	}
	if _, err := m.Do(withRehearsal(ctx, r), from, command); err != nil && !errors.Is(err, errRehearsed) {
		return nil, err
	}
	return &v1.RehearseCommandResponse{Changes: r.changes}, nil
}

// relay a command to another node, or its rehearsal.
func (c *cluster) relay(
	ctx context.Context, to *v1.ClusterMember, q proto.Message, limit time.Duration,
) (proto.Message, error) {
	r := rehearsalOf(ctx)
	if r == nil {
		return c.forward(ctx, to, q, limit)
	}
	command, err := anypb.New(q)
	if err != nil {
		return nil, err
	}
	wrapped := &v1.RehearseCommandRequest{Command: command}
	for _, d := range r.disks {
		raw, err := proto.Marshal(d)
		if err != nil {
			return nil, err
		}
		wrapped.Disks = append(wrapped.Disks, raw)
	}
	answer, err := c.forward(ctx, to, wrapped, forwardTimeout)
	switch {
	case unknownThere(err):
		return nil, refused("node %s runs an older release, which has no dry run of this command", to.Node)
	case KindOf(err) == Unavailable:
		return nil, stale("node %s does not answer: try again", to.Node)
	case err != nil:
		return nil, err
	}
	r.changes = append(r.changes, answer.(*v1.RehearseCommandResponse).Changes...)
	return nil, errRehearsed
}

// prepare a device in memory. One that is named twice keeps its identity, so that it is refused as any double.
func (r *rehearsal) prepare(tools Tools, path string, private int64) (*session.Device, error) {
	d, err := tools.RehearseInit(path, private)
	if err != nil {
		return nil, err
	}
	for _, earlier := range r.devices {
		if earlier.Path == path {
			d.Disk = earlier.Disk
		}
	}
	r.devices = append(r.devices, d)
	r.say("%s holds no data, and would be initialized.", path)
	return d, nil
}

// diskAt returns a copy of the record of another node's disk, or nil.
func (r *rehearsal) diskAt(path string) *recordpb.Disk {
	if r == nil {
		return nil
	}
	for _, d := range r.disks {
		if d.LastPath == path {
			return proto.CloneOf(d)
		}
	}
	return nil
}

// create a group in memory.
func (r *rehearsal) create(m *Manager, config *recordpb.Group, shared bool) error {
	config.Id, config.Lineage = m.newID(), m.newID()
	if err := layout.Check(config); err != nil {
		return err
	}
	if shared {
		r.say("Disk group %s would be made, and any node could serve it.", config.Name)
	} else {
		r.say("Disk group %s would be made, for this machine alone.", config.Name)
	}
	return r.end(&draft{old: &recordpb.Group{}, next: config})
}
