package health

import (
	"cmp"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/backup/schedule"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// BackupPromises judges whether what has a schedule of backups can be restored (K9). shared is the volume manager's
// view of the cluster's disk groups; nil: it has not answered.
func BackupPromises(f *Facts, shared *v1.ShowVolumeClusterResponse) (all []*v1.Promise) {
	if shared == nil {
		return unknownBackups(f)
	}
	for _, g := range shared.GetGroups() {
		for _, v := range g.GetVolumes() {
			s := schedule.Of(v.GetTags())
			if s == nil || f.standsBy(s.Service()) {
				continue
			}
			all = append(all, f.restorable(s, g.GetName()+"/"+v.GetName()))
		}
	}
	return all
}

// unknownBackups keeps a promise from just vanishing. Each service on a mirror may have a schedule.
func unknownBackups(f *Facts) (all []*v1.Promise) {
	unknown := finding{unproven, "the volume manager does not answer, so its backups are not known"}
	for _, name := range state.SortedKeys(f.GetGroups()) {
		if (&judge{Facts: f}).hasMirror(name) && !f.standsBy(name) {
			all = append(all, isRestorable.promise(name, "", hasBackup.evidence(name, "", unknown)))
		}
	}
	return all
}

// standsBy says whether another site has a service. That one takes its backups, and makes the promise.
func (f *Facts) standsBy(service string) bool {
	for _, g := range f.GlobalGroups {
		if g.GetName() == service {
			return g.GetHolder() != "" && g.GetHolder() != f.GetCluster().GetName()
		}
	}
	return false
}

func (f *Facts) restorable(s *schedule.Schedule, volume string) *v1.Promise {
	name := cmp.Or(s.Service(), volume)
	p := isRestorable.promise(name, "",
		hasBackup.evidence(name, "", recentBackup(s, f.Now)),
		wasRestored.evidence(name, "", recentDrill(s, f.Now)),
		turnWasGood.evidence(name, "", lastTurn(s)))
	p.Group = s.Service()
	p.Message = fill(isRestorable.text, args{"group": name, "age": ago(s.Newest(), f.Now)})
	return p
}

func recentBackup(s *schedule.Schedule, now time.Time) finding {
	switch {
	case s.HasBackup(now):
		return seen
	case s.Newest().IsZero():
		return finding{broken, "it has no good backup yet"}
	case !s.IsOld(now):
		return finding{unproven, "only the other site has made a recent backup"}
	case s.Newest().After(now):
		return finding{unproven, "the newest backup is of " + schedule.Stamp(s.Newest()) + ", so a clock is wrong"}
	}
	return finding{broken, "the newest good backup is of " + schedule.Stamp(s.Newest())}
}

func recentDrill(s *schedule.Schedule, now time.Time) finding {
	switch {
	case s.HasDrill(now):
		return seen
	case s.DrillFailure != "":
		return finding{broken, "the last drill has failed: " + s.DrillFailure}
	case s.DrillDays == 0:
		return finding{unproven, "its schedule has no drills"}
	case s.Drilled.IsZero():
		return finding{unproven, "no drill has passed yet"}
	}
	return finding{unproven, "the last drill that has passed is of " + schedule.Stamp(s.Drilled)}
}

// lastTurn does not break the promise: the earlier backups may be sound, but nothing has confirmed that since.
func lastTurn(s *schedule.Schedule) finding {
	if s.Failure != "" {
		return finding{unproven, s.Failure}
	}
	return seen
}

// ago is empty for a time that is not known.
func ago(then, now time.Time) string {
	switch age := now.Sub(then); {
	case then.IsZero(), age < -time.Hour:
		return ""
	case age < time.Hour:
		return human.Count(max(1, int(age/time.Minute)), "minute") + " ago"
	case age < 3*24*time.Hour:
		return human.Count(int(age/time.Hour), "hour") + " ago"
	default:
		return human.Count(int(age/(24*time.Hour)), "day") + " ago"
	}
}
