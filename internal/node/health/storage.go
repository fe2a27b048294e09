package health

import (
	"maps"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

const (
	// scrubPatience is how late a scrub may end: those of a disk group take turns.
	scrubPatience = 14 * 24 * time.Hour
	// mostSent bounds what a node tells its peers. The mildest conditions are left out.
	mostSent = 500
)

// Storage is what the volume manager of one machine has imported. It needs no cluster.
type Storage struct {
	DiskGroups []*v1.DiskGroupInfo
	Volumes    []*v1.VolumeInfo
	Replicas   []*v1.ReplicaInfo
	// Absent are the disk groups that it should have imported.
	Absent []string
	// Silent: the volume manager has not answered for long, so the other fields are old.
	Silent bool
	// HasZones: some node of the cluster has a zone, so the volumes should tell theirs.
	HasZones bool
}

// Conditions of the storage, in words.
func (s Storage) Conditions(now time.Time) []*v1.Condition { return s.judged(now).worded() }

// Raw returns the conditions for [Local.Storage].
func (s Storage) Raw(now time.Time) (all []*v1.RawCondition) {
	found := s.judged(now).found
	slices.SortStableFunc(found, worstFirst)
	for _, c := range found[:min(len(found), mostSent)] {
		all = append(all, &v1.RawCondition{Code: c.kind.code, Arguments: c.args.typed()})
	}
	return all
}

func (s Storage) judged(now time.Time) *judge {
	j := &judge{Facts: &Facts{Now: now}}
	byName := map[string]*v1.DiskGroupInfo{}
	for _, g := range s.DiskGroups {
		byName[g.GetName()] = g
	}
	if s.Silent {
		j.add(storageUnknown, args{"diskGroups": state.SortedKeys(byName)})
	}
	for _, name := range s.Absent {
		j.add(diskGroupAbsent, args{"name": name, "diskGroup": name})
	}
	for _, g := range s.DiskGroups {
		j.diskGroup(g)
		if s.HasZones {
			j.zonesOfCopies(g, s.Volumes)
		}
	}
	for _, v := range s.Volumes {
		j.volume(byName[v.GetGroup()], v)
		j.backups(s, v)
	}
	j.scrubs(s.Volumes)
	for _, r := range s.Replicas {
		j.replica(r)
	}
	return j
}

func (j *judge) diskGroup(g *v1.DiskGroupInfo) {
	missing := int(g.GetDisksMissing())
	if missing > 0 {
		c := j.add(disksMissing, args{"name": g.GetName(), "diskGroup": g.GetName(),
			"count": human.Count(missing, "disk"), "disks": state.SortedKeys(g.GetMissingDisks())})
		if owners := slices.Sorted(maps.Values(g.GetMissingDisks())); !slices.Contains(owners, "") {
			c.args["owners"] = slices.Compact(owners)
		}
	}
	unwritable := g.GetUnwritableDisks()
	if len(unwritable) > 0 {
		j.add(disksUnwritable, args{"name": g.GetName(), "diskGroup": g.GetName(), "disks": unwritable})
	}
	if len(g.GetConditions()) > missing+len(unwritable) { // each of those disks has one
		why := remarks(g.GetConditions())
		j.add(diskGroupWarning, args{"name": g.GetName(), "diskGroup": g.GetName(), "why": why})
	}
}

func (j *judge) volume(g *v1.DiskGroupInfo, v *v1.VolumeInfo) {
	a := args{"name": volumeName(v), "diskGroup": v.GetGroup(), "why": remarks(v.GetConditions())}
	failed, isSnapshot := v.GetState() == v1.VolumeState_VOLUME_STATE_FAILED, v.GetRole() == states.VolumeSnapshot
	e := v.GetEncryption()
	if e != nil && !e.GetHasRecovery() && !isSnapshot && v.GetTags()[terms.TagEncrypts] == "" {
		j.add(noRecoveryKey, args{"name": volumeName(v), "diskGroup": v.GetGroup()})
	}
	switch {
	case e.GetLocked() != "" && v.GetLost() == 0:
		if !isSnapshot { // its source is locked, too
			j.add(volumeLocked, a)
		}
	case isSnapshot && strings.HasPrefix(v.GetComment(), terms.KeptForBackup): // without it, the next backup reads all
	case isSnapshot && (failed || v.GetLost() > 0):
		j.add(snapshotFailed, a)
	case failed:
		j.add(volumeFailed, a)
	case v.GetLost() > 0:
		j.add(volumeDamaged, a)
	case v.GetState() == v1.VolumeState_VOLUME_STATE_STOPPED:
	case v.GetState() == v1.VolumeState_VOLUME_STATE_SYNCING:
		j.add(volumeSyncing, a)
	case v.GetState() != v1.VolumeState_VOLUME_STATE_HEALTHY && !isSnapshot:
		a["missing"] = missingDisksOf(g, v)
		j.add(volumeDegraded, a)
	case len(v.GetConditions()) > 0:
		j.add(volumeWarning, a)
	}
}

// missingDisksOf returns the missing disks of a volume, unless a copy on other disks is out of service too.
func missingDisksOf(g *v1.DiskGroupInfo, v *v1.VolumeInfo) (disks []string) {
	for _, p := range v.GetPlexes() {
		before := len(disks)
		for _, disk := range p.GetDisks() {
			if _, missing := g.GetMissingDisks()[disk]; missing {
				disks = append(disks, disk)
			}
		}
		if len(disks) == before && p.GetState() != states.PlexActive {
			return nil
		}
	}
	return disks
}

func (j *judge) scrubs(volumes []*v1.VolumeInfo) {
	var unscheduled, late []string
	for _, v := range volumes {
		switch scrub := v.GetScrub(); {
		case scrub == nil:
		case scrub.Due != nil && j.Now.Sub(scrub.Due.AsTime()) > scrubPatience:
			late = append(late, volumeName(v))
		case scrub.Last == nil && scrub.Due == nil:
			unscheduled = append(unscheduled, volumeName(v))
		}
	}
	if len(unscheduled) > 0 {
		j.add(neverScrubbed, args{"volumes": unscheduled, "first": unscheduled[0]})
	}
	if len(late) > 0 {
		j.add(scrubLate, args{"volumes": late})
	}
}

// SnapshotHasFailed says whether the conditions call a snapshot unusable. Its name is GROUP/NAME.
func SnapshotHasFailed(name string, all []*v1.Condition) bool {
	return slices.ContainsFunc(all, func(c *v1.Condition) bool {
		return c.GetCode() == snapshotFailed.code && c.GetArguments()["name"].GetText() == name
	})
}

func volumeName(v *v1.VolumeInfo) string { return v.GetGroup() + "/" + v.GetName() }

// remarks are the first things that the volume manager says of an object.
func remarks(all []string) string { return strings.Join(all[:min(len(all), mostCauses)], "; ") }
