package replication

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/snapshotting"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/snapshot"
)

// The replica judges whether a member can take the role. The manager only adds the facts that the replica can't see,
// and words the result.

const (
	verdictUnknown  = replicapb.Fitness_VERDICT_UNSPECIFIED
	verdictFit      = replicapb.Fitness_VERDICT_FIT
	verdictGoesBack = replicapb.Fitness_VERDICT_GOES_BACK
)

var (
	verdictNames = []string{"unknown", "fit", "goes back", "unfit", "impossible"}
	lossNames    = []string{"unknown", "nothing", "unflushed", "if alone", "unsent", "since kept", "data", "term"}
)

// survey tells the replica what is wrong with its disks, its room and its snapshots, and reports whether that was news.
func (r Replica) survey(ctx context.Context, state *iodpb.StateResponse) (news bool, _ error) {
	live := r.StateIn(state)
	if live.GetRole() == 0 || live.Fitness == nil || r.Log() == nil {
		return false, nil // its log is not read, or iod is of a release that takes no survey
	}
	examined := live.SurveyWanted != live.Survey.GetNumber() // the member is about to take the role
	if disks := r.disks(); examined || slices.ContainsFunc(disks, r.g.Disks.IsUnwritable) {
		r.g.Disks.TestWrites(ctx, disks)
	}
	if r.Log() == nil { // it was deleted during the test
		return false, nil
	}
	survey := &replicapb.Survey{Flaws: r.flaws(state), Number: live.SurveyWanted}
	if proto.Equal(survey, live.Survey) {
		return false, nil
	}
	if _, err := r.order(ctx, &replicapb.Order{Kind: &replicapb.Order_Survey{Survey: survey}}); err != nil {
		return false, calls.Transient(err)
	}
	return true, nil
}

// disks that the replica's volumes lie on.
func (r Replica) disks() []*recordpb.Disk {
	var plexes []*recordpb.Plex
	for _, v := range r.Bound() {
		for _, part := range layout.Parts(v) {
			plexes = append(plexes, part.Plexes...)
		}
	}
	return slices.DeleteFunc(slices.Clone(r.g.Config().Disks), func(d *recordpb.Disk) bool {
		return !slices.ContainsFunc(plexes, func(p *recordpb.Plex) bool { return layout.PlexUses(p, d.Id) })
	})
}

// surveyedState returns iod's state once the replicas of some groups know what the manager knows now.
func (m *Node) surveyedState(ctx context.Context, groups ...*Group) *iodpb.StateResponse {
	state := m.groups.Observe(ctx, groups...)
	outdated := false
	for _, g := range groups {
		for _, r := range g.AllReplicas() {
			news, _ := r.survey(ctx, state) // a replica that takes no order says why in its state
			outdated = outdated || news
		}
	}
	if outdated {
		return m.groups.Observe(ctx, groups...)
	}
	return state
}

func (r Replica) flaws(state *iodpb.StateResponse) (all []*replicapb.Flaw) {
	add := func(kind replicapb.Flaw_Kind, format string, args ...any) {
		all = append(all, &replicapb.Flaw{Kind: kind, Text: fmt.Sprintf(format, args...)})
	}
	live := r.StateIn(state)
	if r.keptStateLost(state) {
		add(replicapb.Flaw_KIND_KEPT_STATE_LOST, "the snapshots of its last usable state are lost; holdfast replica "+
			"delete %s --force frees the volumes as they are", r)
	}
	for _, s := range r.marked(live.Kept) {
		verdict := r.g.snapshots.JudgeSnapshot(s, state)
		if !live.Usable && verdict.State == snapshot.Damaged {
			add(replicapb.Flaw_KIND_BAD_BLOCKS, "snapshot %s of its last usable state is damaged: %s",
				s.Name, verdict.Reason)
		}
		source := layout.SourceOf(r.g.Config(), s)
		if why := r.g.cacheFault(s); why != "" && !live.Usable {
			add(replicapb.Flaw_KIND_KEPT_STATE_LOST, "snapshot %s of its last usable state can't be read: %s; bring "+
				"the disk back, or let the Primary fill this copy with holdfast replica resync %s --no-snapshots",
				s.Name, why, r)
		}
		if err := snapshotting.CheckSteady(r.g.Config(), source); err != nil && !live.Usable &&
			!snapshotting.IsReverting(source) {
			add(replicapb.Flaw_KIND_NO_ROOM, "it can't go back to its last usable state now: %v", calls.ForCaller(err))
		}
	}
	if why := r.g.diskFault(r.Log()); why != "" {
		add(replicapb.Flaw_KIND_LOG_FAILED, "its log has failed: %s", why)
	}
	if err := r.couldFollow(live); err != nil {
		add(replicapb.Flaw_KIND_NO_ROOM, "it can't take the Primary's last change: %v", calls.ForCaller(err))
	}
	for _, v := range r.Bound() {
		if layout.Configured(live.Config, v.Binding.Number) == nil {
			continue
		}
		if why := r.g.diskFault(v); why != "" {
			add(replicapb.Flaw_KIND_VOLUME_FAILED, "volume %s has failed: %s", v.Name, why)
		} else if why := r.g.revertFault(v); why != "" {
			add(replicapb.Flaw_KIND_VOLUME_FAILED, "volume %s still reads from a snapshot that has failed: %s",
				v.Name, why)
		} else if disk := records.SoleDisk(r.g.Config(), v, r.g.Disks.IsUnwritable); disk != "" {
			add(replicapb.Flaw_KIND_VOLUME_FAILED, "volume %s has failed: disk %s takes no writes; make it "+
				"writable, or replace it with holdfast dg replace-disk %s %[2]s PATH", v.Name, disk, r.g.Config().Name)
		} else if n := records.LostBlocks(v, state); n > knownBlocks(v, state, live) {
			add(replicapb.Flaw_KIND_BAD_BLOCKS, "volume %s has blocks that can't be read (%d)", v.Name, n)
		}
	}
	return all
}

// cacheFault says why the disks lack what a snapshot needs beside its source, or returns "".
func (g *Group) cacheFault(s *recordpb.Volume) string {
	c := g.Config()
	log := layout.ByID(c, layout.SourceOf(c, s).GetTracking().GetLog())
	for _, v := range []*recordpb.Volume{layout.CacheOf(c, s), log} {
		if v != nil && g.diskFault(v) != "" {
			return g.diskFault(v)
		}
	}
	return ""
}

// revertFault says why the snapshot fails that a volume reads from until it has gone back to it, or returns "".
func (g *Group) revertFault(v *recordpb.Volume) string {
	if !snapshotting.IsReverting(v) {
		return ""
	}
	s := layout.ByID(g.Config(), layout.Original(v.Tracking.Fill))
	if s == nil {
		return ""
	}
	return g.cacheFault(s)
}

// keptStateLost reports whether a takeover would go back to snapshots that are gone or broken. It could never end.
func (r Replica) keptStateLost(state *iodpb.StateResponse) bool {
	live := r.StateIn(state)
	if live.Usable || live.Kept == "" {
		return false
	}
	kept := r.marked(live.Kept)
	for _, s := range kept {
		if r.g.snapshots.BrokenBy(s, state) != "" {
			return true
		}
	}
	return len(kept) == 0
}

// couldFollow says why the disk group can't get the volumes of the log's newest configuration, or returns nil.
func (r Replica) couldFollow(live *replicapb.State) error {
	want := live.Config
	if r.Record().Leaving { // it follows only what its last writes need
		want = live.GetNeed().GetConfig()
	}
	if want == nil || versionOf(want) == versionOf(r.Config()) {
		return nil
	}
	if live.Role == rolePrimary && !r.recordsLag(live) { // the records are ahead of the log
		return nil
	}
	if err := layout.CheckReplica(want); err != nil {
		return err
	}
	return refuseAll(r.provisionFor(proto.CloneOf(r.g.Config()), want, true).withAdvice())
}

// diskFault says why no disk has a complete copy of a volume, or returns "".
func (g *Group) diskFault(v *recordpb.Volume) string {
	switch missing := g.Disks.MissingSoleDisk(g.Config(), v); {
	case missing != "":
		return records.MissingDisk(missing)
	case !records.Startable(v):
		return "no complete copy is left"
	}
	return ""
}

// knownBlocks counts those of them that the replica knows of. It judges these itself.
func knownBlocks(v *recordpb.Volume, state *iodpb.StateResponse, live *replicapb.State) (n int64) {
	damaged := damagedRanges(v, state.Volume(v.Id))
	for _, bad := range live.Bad {
		for at := bad.Offset; at < bad.Offset+bad.Length; at += checksumBlock {
			if overlapsAny(&replicapb.Range{Volume: bad.Volume, Offset: at, Length: checksumBlock}, damaged) {
				n++
			}
		}
	}
	return n
}

// fitnessInfo words a judgement. An iod of an older release gives none, and says only whether the copy is consistent.
func fitnessInfo(f *replicapb.Fitness, consistent bool) *v1.ReplicaFitness {
	if consistent {
		f = cmp.Or(f, &replicapb.Fitness{Verdict: verdictFit})
	}
	info := &v1.ReplicaFitness{
		Verdict: wordFor(verdictNames, f.GetVerdict()), Loss: wordFor(lossNames, f.GetLoss()), Reasons: f.GetReasons(),
	}
	if f.GetAge() > 0 {
		info.Age = milliseconds(f.Age)
	}
	return info
}

func isFit(f *v1.ReplicaFitness) bool { return f.GetVerdict() == verdictNames[verdictFit] }

// LackingBlocks returns the name of a replica of some volumes that has lost blocks which its disks can still read, or
// "". A snapshot would show these blocks as good data.
func (g *Group) LackingBlocks(volumes []*recordpb.Volume, state *iodpb.StateResponse) string {
	for _, member := range g.AllReplicas() {
		live, bound := member.StateIn(state), member.Bound()
		var unexplained int64
		for _, bad := range live.GetBad() {
			unexplained += bad.Length / checksumBlock
		}
		for _, v := range bound {
			if live != nil {
				unexplained -= knownBlocks(v, state, live)
			}
		}
		restored := slices.ContainsFunc(bound, func(v *recordpb.Volume) bool {
			return records.ContainsVolume(volumes, v.Id)
		})
		if restored && unexplained > 0 {
			return member.String()
		}
	}
	return ""
}
