package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/backup/access"
	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/backup/schedule"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

const (
	// nightlyPercent of the packs are verified before each backup, so all are within a month.
	nightlyPercent = 4
	// mostTagBytes is what vold takes.
	mostTagBytes = 500
)

func placeOf(s *schedule.Schedule) access.Place {
	return access.Place{Address: s.Address, KeyFile: s.KeyFile, CredentialsFile: s.CredentialsFile,
		Bandwidth: s.Bandwidth}
}

func (n Node) tag(ctx context.Context, s *subject, tags map[string]string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tidyLimit)
	defer cancel()
	return operation.Tell(ctx, n.Volumes,
		&v1.SetVolumeRequest{Volume: s.group + "/" + s.volumes[0].GetName(), Tags: tags})
}

// ScheduleOf returns that of a service or of volumes, or nil.
func (n Node) ScheduleOf(ctx context.Context, names []string) (*schedule.Schedule, error) {
	s, err := findSubject(ctx, n.Session, names)
	if err != nil {
		return nil, err
	}
	return schedule.Of(s.volumes[0].GetTags()), nil
}

// SetSchedule needs a repository that this node can open. The results stay unless repository or volumes change.
func (n Node) SetSchedule(ctx context.Context, wanted schedule.Schedule) error {
	s, err := findSubject(ctx, n.Session, wanted.Subjects)
	if err != nil {
		return err
	}
	if _, err := placeOf(&wanted).Open(ctx, repo.Options{}); err != nil {
		return err
	}
	old := schedule.Of(s.volumes[0].GetTags())
	isSame := old != nil && old.Address == wanted.Address && slices.Equal(old.Subjects, wanted.Subjects)
	if !isSame {
		wanted.Since = n.Now()
		wanted.ForgetResults()
	}
	wanted.Revision = schedule.NextRevision(s.volumes[0].GetTags(), n.Now())
	if wanted.DrillDays == 0 {
		wanted.DrillFailure = ""
	}
	if err := n.tag(ctx, s, wanted.Tags()); err != nil {
		return err
	}
	if old != nil && !isSame {
		n.dropSnapshots(ctx, old)
	}
	return nil
}

// EndSchedule also deletes the snapshots that were kept for the next backup.
func (n Node) EndSchedule(ctx context.Context, name string) error {
	s, plan, err := n.findScheduled(ctx, name)
	if err != nil {
		return err
	}
	var ended schedule.Schedule
	if plan.Service() != "" { // its other site must learn of the end
		ended.Revision = schedule.NextRevision(s.volumes[0].GetTags(), n.Now())
	}
	if err := n.tag(ctx, s, ended.Tags()); err != nil {
		return err
	}
	n.dropSnapshots(ctx, plan)
	return nil
}

func (n Node) dropSnapshots(ctx context.Context, old *schedule.Schedule) {
	if s, err := findSubject(ctx, n.Session, old.Subjects); err == nil {
		n.deleteSnapshots(ctx, s.group, schedule.KeptComment(old.Address, s.series()), repo.Backup{})
	}
}

// findScheduled takes a service, or the first volume of a schedule. The subject has only that one.
func (n Node) findScheduled(ctx context.Context, name string) (*subject, *schedule.Schedule, error) {
	s, err := findSubject(ctx, n.Session, []string{name})
	if err != nil {
		return nil, nil, err
	}
	plan := schedule.Of(s.volumes[0].GetTags())
	if plan == nil {
		return nil, nil, failure.Conflict("%s has no schedule of backups", name).
			Then("holdfast backup status lists all")
	}
	followRename(plan, s.group+"/"+s.volumes[0].GetName())
	return s, plan, nil
}

// followRename has the schedule of one volume mean the volume that has its tags, whatever that is called now.
func followRename(plan *schedule.Schedule, tagged string) {
	if len(plan.Subjects) == 1 && strings.Contains(plan.Subjects[0], "/") {
		plan.Subjects = []string{tagged}
	}
}

// subjectOf a schedule that has its tags on a volume. Its names may mean other volumes by now.
func (n Node) subjectOf(ctx context.Context, plan *schedule.Schedule, tagged *subject) (*subject, error) {
	s, err := findSubject(ctx, n.Session, plan.Subjects)
	if err == nil && s.volumes[0].GetId() != tagged.volumes[0].GetId() {
		err = failure.Conflict("the schedule of %s names %s, which are other volumes now", tagged.name(),
			strings.Join(plan.Subjects, " ")).Then("end it, and set it anew with holdfast backup schedule")
	}
	return s, err
}

// A scheduledRun is one turn of a schedule.
type scheduledRun struct {
	Node
	*subject
	plan       *schedule.Schedule
	repository *repo.Repository
}

// withSchedule records the failure of do under a tag, or that there was none.
func (n Node) withSchedule(ctx context.Context, name, tag string, do func(*scheduledRun) error) error {
	tagged, plan, err := n.findScheduled(ctx, name)
	if err != nil {
		return err
	}
	if err := n.requireServing(ctx, plan); err != nil {
		return err
	}
	u := &scheduledRun{plan: plan}
	if u.subject, err = n.subjectOf(ctx, plan, tagged); err != nil {
		return errors.Join(err, n.tag(ctx, tagged, map[string]string{tag: sentence(err)}))
	}
	var unlock func()
	if u.Node, unlock, err = n.claim(ctx, u.subject); err != nil {
		return err
	}
	defer unlock()
	if u.repository, err = placeOf(plan).Open(ctx, repo.Options{}); err == nil {
		err = do(u)
	}
	if ctx.Err() != nil { // an interruption says nothing about the backups
		return ctx.Err()
	}
	if unrecorded := u.record(ctx, map[string]string{tag: sentence(err)}); err == nil {
		return unrecorded
	}
	return err
}

// record results, unless the schedule has ended or got another repository meanwhile.
func (u *scheduledRun) record(ctx context.Context, tags map[string]string) error {
	v, err := showVolume(ctx, u.Session, u.group+"/"+u.volumes[0].GetName())
	if now := schedule.Of(v.GetTags()); now == nil || !now.Since.Equal(u.plan.Since) || now.Address != u.plan.Address {
		return err
	}
	return u.tag(ctx, u.subject, tags)
}

// sentence is an error as a tag.
func sentence(err error) string {
	if err == nil {
		return ""
	}
	f := failure.Of(err)
	text := printable.Line(strings.Join(strings.Fields(strings.TrimSuffix(f.Message+"; "+f.Next, "; ")), " "))
	return strings.ToValidUTF8(text[:min(len(text), mostTagBytes)], "")
}

// RunSchedule takes a turn now: it verifies, backs up, prunes, and drills if that is due.
func (n Node) RunSchedule(ctx context.Context, name string) (made repo.Backup, _ error) {
	drillIsDue := false
	err := n.withSchedule(ctx, name, schedule.TagFailure, func(u *scheduledRun) (err error) {
		verified := u.verify(ctx) // first, so that this backup replaces what is damaged
		made, err = u.take(ctx, u.repository, u.subject, TakeOptions{})
		if err := errors.Join(err, u.recordNewest(ctx)); err != nil {
			return err
		}
		drillIsDue = u.plan.DrillIsDue(u.Now())
		return errors.Join(verified, u.prune(ctx))
	})
	if drillIsDue && ctx.Err() == nil {
		verdict, failed := n.Drill(ctx, name)
		if err = errors.Join(err, failed); failed == nil {
			fmt.Fprintln(n.Err, verdict)
		}
	}
	return made, err
}

func (u *scheduledRun) verify(ctx context.Context) error {
	progress, stop := Watch(u.Session, "verification")
	defer stop()
	found, err := u.repository.Verify(ctx, nightlyPercent, progress)
	switch {
	case err != nil:
		return fmt.Errorf("the verification has failed: %w", err)
	case len(found.Faults) > 0:
		return fmt.Errorf("earlier backups are damaged: %s", found.Faults[0])
	}
	return nil
}

// recordNewest goes by the repository, so the time goes back if newer backups are damaged.
func (u *scheduledRun) recordNewest(ctx context.Context) error {
	all, err := u.repository.List(ctx)
	if err != nil {
		return err
	}
	newest, _ := repo.NewestGood(repo.OfSeries(all, u.series()))
	return u.record(ctx, map[string]string{schedule.TagGood: schedule.Stamp(newest.Taken)})
}

func (u *scheduledRun) prune(ctx context.Context) error {
	if u.plan.Keep == "" {
		return nil
	}
	keep, err := repo.ParseKeep(u.plan.Keep)
	if err == nil {
		_, err = u.repository.Prune(ctx,
			repo.Pruning{Keep: keep, Series: []string{u.series()}, MinAge: repo.DefaultMinAge})
	}
	if err != nil {
		return fmt.Errorf("the backup is complete, but pruning has failed: %w", err)
	}
	return nil
}

// Drill the newest backup of a schedule, and record the result.
func (n Node) Drill(ctx context.Context, name string) (verdict string, _ error) {
	err := n.withSchedule(ctx, name, schedule.TagDrillFailure, func(u *scheduledRun) (err error) {
		if verdict, err = u.drill(ctx, u.repository, u.subject); err != nil {
			_ = u.recordNewest(ctx) // it may have found damage, and that is the worse news
			return err
		}
		return u.record(ctx, map[string]string{
			schedule.TagDrilled: schedule.Stamp(u.Now()), schedule.TagDrill: sentence(errors.New(verdict)),
		})
	})
	return verdict, err
}

// A Status is that of one schedule.
type Status struct {
	*schedule.Schedule
	// Name is what RunSchedule takes.
	Name string
	// Node serves its disk group; empty: none does. Progress is only known there.
	Node, Progress string
	// Doubt says why the repository does not confirm the newest backup now.
	Doubt string
	// StandsByFor is the site that serves the service, and takes its backups; empty: this one does.
	StandsByFor string
	// OfOtherSite counts the backups that the repository has from the service's other site.
	OfOtherSite int
}

// IsProven also needs the repository's word: a verification by hand leaves the schedule's results as they are.
func (s Status) IsProven(now time.Time) bool {
	return s.Doubt == "" && s.StandsByFor == "" && s.Schedule.IsProven(now)
}

// askRepository looks for the newest backup of the schedule, and for those of the other site.
func (s *Status) askRepository(ctx context.Context, series string) {
	const patience = 10 * time.Second
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	r, err := placeOf(s.Schedule).Open(ctx, repo.Options{})
	var all []repo.Backup
	if err == nil {
		all, err = r.List(ctx)
	}
	if err != nil {
		s.Doubt = "this node can't look into the repository: " + sentence(err)
		return
	}
	if s.Other.Series != "" {
		s.OfOtherSite = len(repo.OfSeries(all, s.Other.Series))
	}
	if newest, _ := repo.NewestGood(repo.OfSeries(all, series)); newest.Taken.Before(s.Good) && s.StandsByFor == "" {
		s.Doubt = "the newest backup is damaged, or has gone: run holdfast backup run"
		isThat := func(b repo.Backup) bool { return b.IsGood() && schedule.Stamp(b.Taken) == schedule.Stamp(s.Good) }
		if slices.ContainsFunc(all, isThat) { // of another series, as after holdfast volume encrypt
			s.Doubt = "another volume has taken the place of the one in the newest backup: run holdfast backup run"
		}
	}
}

// Schedules returns those of the cluster's disk groups, and of this machine's own.
func (n Node) Schedules(ctx context.Context) (all []Status, _ error) {
	add := func(group, volume, node string, tags map[string]string) {
		plan, name := schedule.Of(tags), group+"/"+volume
		if plan == nil {
			return
		}
		followRename(plan, name)
		if slices.Equal(plan.Subjects, []string{tags[recipe.TagService]}) {
			name = plan.Subjects[0]
		}
		all = append(all, Status{Schedule: plan, Name: name, Node: node})
	}
	cluster, err := operation.Ask[v1.ShowVolumeClusterResponse](ctx, n.Volumes, &v1.ShowVolumeClusterRequest{})
	if err != nil {
		return nil, err
	}
	for _, g := range cluster.GetGroups() {
		for _, v := range g.GetVolumes() {
			add(g.GetName(), v.GetName(), g.GetMaster(), v.GetTags())
		}
	}
	own, err := operation.Ask[v1.ListDiskGroupsResponse](ctx, n.Volumes, &v1.ListDiskGroupsRequest{Imported: true})
	if err != nil {
		return nil, err
	}
	for _, g := range slices.DeleteFunc(own.GetGroups(), (*v1.DiskGroupInfo).GetShared) {
		list, err := operation.Ask[v1.ListVolumesResponse](ctx, n.Volumes, &v1.ListVolumesRequest{Group: g.GetName()})
		if err != nil {
			return nil, err
		}
		for _, v := range list.GetVolumes() {
			add(g.GetName(), v.GetName(), cluster.GetNode(), v.GetTags())
		}
	}
	for i, status := range all {
		if s, err := findSubject(ctx, n.Session, status.Subjects); err == nil {
			all[i].Progress = n.progressOf(s)
			all[i].StandsByFor, _ = n.standsByFor(ctx, status.Schedule) // in doubt, all troubles are shown
			all[i].askRepository(ctx, s.series())
		}
	}
	return all, nil
}
