// Package records reads, edits and describes the records of a disk group, for the volume manager and all its parts. It
// has no state and never waits. Where data lies, and which records are valid, is the matter of package layout.
package records

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

// An Edit changes a copy of a group's records.
type Edit func(next *recordpb.Group) error

// EditEach returns an edit that calls f for each of some volumes. It fails if one of them has been deleted.
func EditEach(volumes []*recordpb.Volume, f func(next *recordpb.Group, v *recordpb.Volume) error) Edit {
	return func(next *recordpb.Group) error {
		for _, was := range volumes {
			v := layout.ByID(next, was.Id)
			if v == nil {
				return calls.NotFound.Errorf("volume %s was deleted meanwhile", was.Name)
			}
			if err := f(next, v); err != nil {
				return err
			}
		}
		return nil
	}
}

// A Draft is a change that is valid and not decided yet.
type Draft struct {
	Old, Next *recordpb.Group
	// Tables are those that are new or have changed.
	Tables []*tablepb.Table
	// Gone are the identities of volumes that are no longer served.
	Gone [][]byte
}

// Cause of a change, for the group's history.
type Cause struct{ Actor, Action string }

// Progress is the action of changes that histories leave out.
const Progress = "progress"

// ByCaller is the cause of a change that a command makes.
func ByCaller(ctx context.Context, action string) Cause {
	return Cause{cmp.Or(calls.RequestOf(ctx).Name, "root"), action}
}

// Displaced are the deleted volumes whose space or disks a change takes.
func Displaced(old, next *recordpb.Group) []*recordpb.DeletedVolume {
	intact := layout.Intact(next, old.Deleted)
	return DeletedWhere(old, func(d *recordpb.DeletedVolume) bool {
		return !slices.Contains(intact, d) && layout.ByID(next, d.Volume.Id) == nil
	})
}

// DeletedWhere returns those deleted volumes that are meant.
func DeletedWhere(c *recordpb.Group, meant func(*recordpb.DeletedVolume) bool) []*recordpb.DeletedVolume {
	return slices.DeleteFunc(slices.Clone(c.Deleted), func(d *recordpb.DeletedVolume) bool { return !meant(d) })
}

// NeedLevel refuses a feature that the group's level does not have. An edit calls it before it records anything that
// an older release would misread.
func NeedLevel(g *recordpb.Group, level uint32, feature string) error {
	if g.Level >= level {
		return nil
	}
	upgrade := "holdfast dg upgrade " + g.Name
	if level > terms.UsualDiskGroupLevel {
		upgrade += fmt.Sprint(" --level ", level)
	}
	return calls.Refused.Errorf("%s needs level %d, and disk group %s has level %d: %s raises it; older releases "+
		"can't import the group after that", feature, level, g.Name, g.Level, upgrade)
}

// By is the cause of a change that somebody has asked for.
func By(actor, action string) Cause { return Cause{actor, action} }

// ByVold is the cause of a change that the manager decides by itself.
func ByVold(action string) Cause { return By("vold", action) }
