package rehearsal

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/scrub"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// describe the difference between two versions of a group's records.
func (r *Run) describe(old, next *recordpb.Group) {
	r.describeDisks(old, next)
	for _, v := range next.Volumes {
		if was := layout.ByID(old, v.Id); was == nil {
			r.describeNewVolume(next, v)
		} else {
			r.describeVolume(old, next, was, v)
		}
	}
	for _, was := range old.Volumes {
		if layout.ByID(next, was.Id) == nil {
			r.Say("%s would be deleted, and can't be brought back.", records.Title(old, was))
		}
	}
	for _, d := range records.Displaced(old, next) {
		r.Say("The deleted volume %s/%s could not be brought back any more.", old.Name, d.Volume.Name)
	}
	for _, warning := range CopiesBroughtTogether(old, next, "would have") {
		r.Say("%s", warning)
	}
}

// CopiesBroughtTogether warns of the volumes that a change leaves with two copies in one domain. has is the verb.
func CopiesBroughtTogether(old, next *recordpb.Group, has string) (warnings []string) {
	for _, v := range next.Volumes {
		was, domain := layout.ByID(old, v.Id), layout.SharedDomain(next, v)
		if was != nil && domain != "" && layout.SharedDomain(old, was) == "" {
			place := strings.Replace(domain, "=", " ", 1)
			warnings = append(warnings, fmt.Sprintf("Warning: %s %s two copies on %s. One failure there takes both.",
				records.Title(next, v), has, place))
		}
	}
	return warnings
}

// onDisks names the disks of some places.
func onDisks(c *recordpb.Group, places []*recordpb.Subdisk) string {
	var names []string
	for _, s := range places {
		names = append(names, layout.DiskByID(c, s.Disk).GetName())
	}
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")
}

func (r *Run) describeDisks(old, next *recordpb.Group) {
	for _, d := range next.Disks {
		switch was := layout.DiskByID(old, d.Id); {
		case was == nil:
			r.Say("%s would be disk %s of %s, with %s for volumes.", d.LastPath, d.Name, next.Name,
				layout.Bytes(d.PublicLength))
		case d.Leaving && !was.Leaving:
			r.Say("%s would leave the group when all of it is copied.", d.LastPath)
		}
	}
	for _, was := range old.Disks {
		if layout.DiskByID(next, was.Id) == nil {
			r.Say("%s would leave the group at once.", was.LastPath)
		}
	}
}

func (r *Run) describeNewVolume(next *recordpb.Group, v *recordpb.Volume) {
	switch places := layout.Used(v); {
	case len(places) > 0:
		r.Say("%s of %s would be made on %s.", records.Title(next, v), layout.Bytes(v.Length), onDisks(next, places))
	case v.Snapshot.GetKind() == layout.BrokenOff:
		r.Say("%s would take plex %d from its source.", records.Title(next, v), v.Snapshot.Plex)
	default:
		r.Say("%s would be taken. It needs space only for what is overwritten later.", records.Title(next, v))
	}
}

func (r *Run) describeVolume(old, next *recordpb.Group, was, v *recordpb.Volume) {
	name := records.Title(old, was)
	switch {
	case v.Length > was.Length:
		r.Say("%s would grow from %s to %s, on %s.", name, layout.Bytes(was.Length), layout.Bytes(v.Length),
			onDisks(next, layout.Used(v)))
	case v.Length < was.Length:
		r.Say("%s would shrink from %s to %s.", name, layout.Bytes(was.Length), layout.Bytes(v.Length))
	case v.Cache.GetGoal() != was.Cache.GetGoal():
		r.Say("%s would shrink to %s.", name, layout.Bytes(v.Cache.GetGoal()))
	case v.Snapshot.GetPhase() == layout.Deleted && was.Snapshot.GetPhase() != layout.Deleted:
		r.Say("%s would be deleted. Its own snapshots keep its space.", name)
	case records.Startable(was) && !records.Startable(v):
		r.Say("%s would lose its last complete copy.", name)
	case v.CopyPaused != was.CopyPaused:
		r.Say("%s: its copying would %s.", name, pauseWord(v.CopyPaused))
	case v.Relayout.GetReverse() != was.Relayout.GetReverse():
		r.Say("%s would return to its old layout.", name)
	}
	r.describePlexes(old, next, name, v)
	r.describeScrub(name, scrub.TaskOf(old, was.Name), scrub.TaskOf(next, v.Name))
	if v.Replica != nil {
		r.describeLinks(was.Replica, v.Replica)
	}
}

func pauseWord(paused bool) string {
	if paused {
		return "pause"
	}
	return "go on"
}

func (r *Run) describePlexes(old, next *recordpb.Group, name string, v *recordpb.Volume) {
	for _, part := range layout.Parts(v) {
		for _, p := range part.Plexes {
			_, was := records.FindPlex(old, part.Id, p.Number)
			disks := strings.Join(records.DiskNames(next, p), ", ")
			onNewDisk := func(d *recordpb.Disk) bool {
				return layout.DiskByID(old, d.Id) == nil && layout.PlexUses(p, d.Id)
			}
			switch {
			case was == nil && p.State != records.PlexActive, slices.ContainsFunc(next.Disks, onNewDisk):
				r.Say("%s would be copied to %s.", name, disks)
			case was != nil && p.State == records.PlexOffline && was.State != records.PlexOffline:
				r.Say("%s: its copy on %s would go out of service.", name, disks)
			}
		}
	}
}

func (r *Run) describeScrub(name string, was, t *recordpb.Task) {
	switch {
	case was == nil && t != nil:
		r.Say("%s would be scrubbed: all copies are read, and bad blocks are repaired.", name)
	case was != nil && t == nil:
		r.Say("%s: its scrub would end, and the rest would stay unchecked.", name)
	case was.GetPaused() != t.GetPaused():
		r.Say("%s: its scrub would %s.", name, pauseWord(t.Paused))
	}
}

func (r *Run) describeLinks(was, now *recordpb.Replica) {
	if now.Paused != was.GetPaused() {
		r.Say("This site's link with the Primary would %s.", pauseWord(now.Paused))
	}
	for _, m := range now.Config.GetMembers() {
		if m.Activity != layout.MemberNamed(was.GetConfig(), m.Name).GetActivity() {
			r.Say("The link to site %s would %s.", m.Name, pauseWord(m.Activity == replicapb.Activity_ACTIVITY_PAUSED))
		}
	}
}
