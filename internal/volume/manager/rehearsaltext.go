package manager

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// describe the difference between two versions of a group's records.
func (r *rehearsal) describe(old, next *recordpb.Group) {
	r.describeDisks(old, next)
	for _, v := range next.Volumes {
		if was := volumeByID(old, v.Id); was == nil {
			r.describeNewVolume(next, v)
		} else {
			r.describeVolume(old, next, was, v)
		}
	}
	for _, was := range old.Volumes {
		if volumeByID(next, was.Id) == nil {
			r.say("%s would be deleted, and can't be brought back.", title(old, was))
		}
	}
	for _, d := range displaced(old, next) {
		r.say("The deleted volume %s/%s could not be brought back any more.", old.Name, d.Volume.Name)
	}
	for _, warning := range copiesBroughtTogether(old, next, "would have") {
		r.say("%s", warning)
	}
}

// copiesBroughtTogether warns of the volumes that a change leaves with two copies in one domain. has is the verb.
func copiesBroughtTogether(old, next *recordpb.Group, has string) (warnings []string) {
	for _, v := range next.Volumes {
		was, domain := volumeByID(old, v.Id), layout.SharedDomain(next, v)
		if was != nil && domain != "" && layout.SharedDomain(old, was) == "" {
			place := strings.Replace(domain, "=", " ", 1)
			warnings = append(warnings, fmt.Sprintf("Warning: %s %s two copies on %s. One failure there takes both.",
				title(next, v), has, place))
		}
	}
	return warnings
}

// title of a volume at the start of a sentence.
func title(c *recordpb.Group, v *recordpb.Volume) string {
	kind := map[string]string{"": "Volume", "snapshot": "Snapshot", "cache": "Cache", "log": "Log"}[roleOf(v)]
	return fmt.Sprintf("%s %s/%s", kind, c.Name, v.Name)
}

// onDisks names the disks of some places.
func onDisks(c *recordpb.Group, places []*recordpb.Subdisk) string {
	var names []string
	for _, s := range places {
		names = append(names, diskByID(c, s.Disk).GetName())
	}
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")
}

func (r *rehearsal) describeDisks(old, next *recordpb.Group) {
	for _, d := range next.Disks {
		switch was := diskByID(old, d.Id); {
		case was == nil:
			r.say("%s would be disk %s of %s, with %s for volumes.", d.LastPath, d.Name, next.Name,
				layout.Bytes(d.PublicLength))
		case d.Leaving && !was.Leaving:
			r.say("%s would leave the group when all of it is copied.", d.LastPath)
		}
	}
	for _, was := range old.Disks {
		if diskByID(next, was.Id) == nil {
			r.say("%s would leave the group at once.", was.LastPath)
		}
	}
}

func (r *rehearsal) describeNewVolume(next *recordpb.Group, v *recordpb.Volume) {
	switch places := layout.Used(v); {
	case len(places) > 0:
		r.say("%s of %s would be made on %s.", title(next, v), layout.Bytes(v.Length), onDisks(next, places))
	case v.Snapshot.GetKind() == layout.BrokenOff:
		r.say("%s would take plex %d from its source.", title(next, v), v.Snapshot.Plex)
	default:
		r.say("%s would be taken. It needs space only for what is overwritten later.", title(next, v))
	}
}

func (r *rehearsal) describeVolume(old, next *recordpb.Group, was, v *recordpb.Volume) {
	name := title(old, was)
	switch {
	case v.Length > was.Length:
		r.say("%s would grow from %s to %s, on %s.", name, layout.Bytes(was.Length), layout.Bytes(v.Length),
			onDisks(next, layout.Used(v)))
	case v.Length < was.Length:
		r.say("%s would shrink from %s to %s.", name, layout.Bytes(was.Length), layout.Bytes(v.Length))
	case v.Cache.GetGoal() != was.Cache.GetGoal():
		r.say("%s would shrink to %s.", name, layout.Bytes(v.Cache.GetGoal()))
	case v.Snapshot.GetPhase() == layout.Deleted && was.Snapshot.GetPhase() != layout.Deleted:
		r.say("%s would be deleted. Its own snapshots keep its space.", name)
	case startable(was) && !startable(v):
		r.say("%s would lose its last complete copy.", name)
	case v.CopyPaused != was.CopyPaused:
		r.say("%s: its copying would %s.", name, pauseWord(v.CopyPaused))
	case v.Relayout.GetReverse() != was.Relayout.GetReverse():
		r.say("%s would return to its old layout.", name)
	}
	r.describePlexes(old, next, name, v)
	r.describeScrub(name, scrubOf(old, was.Name), scrubOf(next, v.Name))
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

func (r *rehearsal) describePlexes(old, next *recordpb.Group, name string, v *recordpb.Volume) {
	for _, part := range layout.Parts(v) {
		for _, p := range part.Plexes {
			_, was := findPlex(old, part.Id, p.Number)
			disks := strings.Join(diskNames(next, p), ", ")
			onNewDisk := func(d *recordpb.Disk) bool { return diskByID(old, d.Id) == nil && layout.PlexUses(p, d.Id) }
			switch {
			case was == nil && p.State != plexActive, slices.ContainsFunc(next.Disks, onNewDisk):
				r.say("%s would be copied to %s.", name, disks)
			case was != nil && p.State == plexOffline && was.State != plexOffline:
				r.say("%s: its copy on %s would go out of service.", name, disks)
			}
		}
	}
}

func (r *rehearsal) describeScrub(name string, was, t *recordpb.Task) {
	switch {
	case was == nil && t != nil:
		r.say("%s would be scrubbed: all copies are read, and bad blocks are repaired.", name)
	case was != nil && t == nil:
		r.say("%s: its scrub would end, and the rest would stay unchecked.", name)
	case was.GetPaused() != t.GetPaused():
		r.say("%s: its scrub would %s.", name, pauseWord(t.Paused))
	}
}

func (r *rehearsal) describeLinks(was, now *recordpb.Replica) {
	if now.Paused != was.GetPaused() {
		r.say("This site's link with the Primary would %s.", pauseWord(now.Paused))
	}
	for _, m := range now.Config.GetMembers() {
		if m.Activity != layout.MemberNamed(was.GetConfig(), m.Name).GetActivity() {
			r.say("The link to site %s would %s.", m.Name, pauseWord(m.Activity == replicapb.Activity_ACTIVITY_PAUSED))
		}
	}
}
