// Package rehearsal marks a command of the volume manager as a dry run, and says what the command would change.
package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A Run is the dry run of a command: V21. The command itself runs, with the rehearsal in its context. Its first
// edit is drafted and described, and then fails with ErrEnded. Each step before that which acts on a disk, on iod
// or on another machine asks [Active] first.
type Run struct {
	Changes []string
	// Devices are as the command would have prepared them.
	Devices []*session.Device
	// Disks of the asking node, by the names that they would be shared under.
	Disks []*recordpb.Disk
	// Unmounted: it judges as if the cluster had let go of its file systems, as fs delete does before it deletes.
	Unmounted bool
}

// ErrEnded ends a rehearsal in which nothing was refused.
var ErrEnded = errors.New("the dry run has ended")

type key struct{}

// Of a command; nil: it is meant.
func Of(ctx context.Context) *Run {
	r, _ := ctx.Value(key{}).(*Run)
	return r
}

// Active reports whether a command is a dry run.
func Active(ctx context.Context) bool { return Of(ctx) != nil }

// With makes the command of a context a dry run.
func With(ctx context.Context, r *Run) context.Context {
	return context.WithValue(ctx, key{}, r)
}

// ForUpkeep is for work that is due with or without the command. A rehearsal does it too, or it would judge another
// state than the command.
func ForUpkeep(ctx context.Context) context.Context { return With(ctx, nil) }

// Say one more sentence to people.
func (r *Run) Say(format string, args ...any) {
	if text := fmt.Sprintf(format, args...); !slices.Contains(r.Changes, text) {
		r.Changes = append(r.Changes, text)
	}
}

// End with what a draft would change. It may be nil.
func (r *Run) End(c *records.Draft) error {
	if c != nil {
		r.describe(c.Old, c.Next)
	}
	return ErrEnded
}

// Prepare a device in memory. One that is named twice keeps its identity, so that it is refused as any double.
func (r *Run) Prepare(path string, d *session.Device) *session.Device {
	for _, earlier := range r.Devices {
		if earlier.Path == path {
			d.Disk = earlier.Disk
		}
	}
	r.Devices = append(r.Devices, d)
	r.Say("%s holds no data, and would be initialized.", path)
	return d
}

// DiskAt returns a copy of the record of another node's disk, or nil.
func (r *Run) DiskAt(path string) *recordpb.Disk {
	if r == nil {
		return nil
	}
	for _, d := range r.Disks {
		if d.LastPath == path {
			return proto.CloneOf(d)
		}
	}
	return nil
}

// Create a group in memory.
func (r *Run) Create(config *recordpb.Group, shared bool) error {
	if err := layout.Check(config); err != nil {
		return err
	}
	if shared {
		r.Say("Disk group %s would be made, and any node could serve it.", config.Name)
	} else {
		r.Say("Disk group %s would be made, for this machine alone.", config.Name)
	}
	return r.End(&records.Draft{Old: &recordpb.Group{}, Next: config})
}
