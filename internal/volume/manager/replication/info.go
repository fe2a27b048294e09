package replication

import (
	"cmp"
	"context"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// Phases of a link.
const (
	phaseDisconnected = replicapb.Phase_PHASE_DISCONNECTED
	phaseIdle         = replicapb.Phase_PHASE_IDLE
	phaseReplicating  = replicapb.Phase_PHASE_REPLICATING
	phaseResync       = replicapb.Phase_PHASE_RESYNCHRONISING
	phasePaused       = replicapb.Phase_PHASE_PAUSED
	phaseStopped      = replicapb.Phase_PHASE_STOPPED
	phaseStale        = replicapb.Phase_PHASE_STALE
	phaseConflict     = replicapb.Phase_PHASE_CONFLICT
)

var (
	roleNames  = []string{states.RoleUnknown, states.RolePrimary, states.RoleSecondary}
	phaseNames = []string{
		states.LinkUnknown, states.LinkDisconnected, states.LinkIdle, states.LinkReplicating,
		states.LinkResynchronising, states.LinkPaused, states.LinkStopped, states.LinkStale, states.LinkConflict,
	}
)

func phaseName(l *replicapb.LinkState) string { return wordFor(phaseNames, l.GetPhase()) }

// timeOf nanoseconds since 1970; nil for 0.
func timeOf(n int64) *timestamppb.Timestamp {
	if n == 0 {
		return nil
	}
	return timestamppb.New(time.Unix(0, n))
}

// timeFor some bytes at a rate; nil: never, or not in a year.
func timeFor(bytes, rate int64) *durationpb.Duration {
	const year = 365 * 24 * 3600
	if rate <= 0 || bytes/rate > year {
		return nil
	}
	return durationpb.New(time.Duration(float64(max(bytes, 0)) / float64(rate) * float64(time.Second)))
}

func (s replicaService) List(ctx context.Context, q *v1.ListReplicasRequest) (*v1.ListReplicasResponse, error) {
	groups, err := s.selectGroups(q.Group)
	if err != nil {
		return nil, err
	}
	m := &v1.ListReplicasResponse{}
	groups = slices.DeleteFunc(groups, func(g *Group) bool { return len(g.AllReplicas()) == 0 })
	if len(groups) > 0 {
		state := s.surveyedState(ctx, groups...)
		for _, g := range groups {
			for _, r := range g.AllReplicas() {
				m.Replicas = append(m.Replicas, r.infoIn(state))
			}
		}
	}
	if q.Group == "" && !q.Imported {
		s.mergeElsewhere(ctx, m, func(group string) proto.Message { return &v1.ListReplicasRequest{Group: group} })
	}
	slices.SortFunc(m.Replicas, func(a, b *v1.ReplicaInfo) int {
		return cmp.Or(strings.Compare(a.Group, b.Group), strings.Compare(a.Name, b.Name))
	})
	return m, nil
}

func (s replicaService) Show(ctx context.Context, q *v1.ShowReplicaRequest) (*v1.ShowReplicaResponse, error) {
	r, err := s.replicaFor(q)
	if err != nil {
		return nil, err
	}
	if info := r.info(ctx); info != nil {
		return &v1.ShowReplicaResponse{Replica: info}, nil
	}
	return nil, r.deleted()
}

// info of the replica as it is now; nil: it is deleted.
func (r Replica) info(ctx context.Context) *v1.ReplicaInfo {
	return r.infoIn(r.g.m.surveyedState(ctx, r.g))
}

func (r Replica) infoIn(state *iodpb.StateResponse) *v1.ReplicaInfo {
	log, live := r.Log(), r.StateIn(state)
	if log == nil {
		return nil
	}
	c := log.Replica.Config
	info := &v1.ReplicaInfo{
		Group: r.g.Config().Name, Name: c.Name, Id: hex.EncodeToString(c.Id), Site: r.site(),
		Primary: cmp.Or(live.GetPrimary(), log.Replica.Sponsor), Role: wordFor(roleNames, live.GetRole()),
		Term: live.GetTerm(), Fitness: fitnessInfo(live.GetFitness(), live.GetUsable()),
		Log: log.Name, LogSize: log.Length,
		LogUsed: live.GetEnd().GetOffset() - live.GetApplied(), WriteRate: live.GetWriteRate(),
		Position: live.GetEnd().GetOffset(), Writes: live.GetWrites(), Durable: live.GetDurable(),
		Applied: live.GetApplied(), LastWrite: timeOf(live.GetTime()), Throttle: live.GetThrottle(),
		Frozen: live.GetFrozen(), Paused: log.Replica.Paused,
		Settings: settingsInfo(layout.MemberNamed(c, r.site()).GetSettings()),
	}
	info.Usable = isFit(info.Fitness)
	info.NoSpareLog = r.noSpareLog()
	if len(r.marked(live.GetKept())) > 0 {
		info.Kept = timestamppb.New(time.Unix(0, live.KeptTime))
	}
	for _, v := range c.Volumes {
		logged := layout.Configured(live.GetConfig(), v.Number)
		info.Volumes = append(info.Volumes, &v1.ReplicaVolume{
			Name: v.Name, Size: v.Length, Uncopied: logged.GetUncopied(), Lacking: logged.GetLacking(),
			Torn: logged.GetTorn(), Obstacle: r.copyObstacle(live, logged),
		})
	}
	slices.SortFunc(info.Volumes, func(a, b *v1.ReplicaVolume) int { return strings.Compare(a.Name, b.Name) })
	for _, p := range c.Checkpoints {
		info.Checkpoints = append(info.Checkpoints, checkpointInfo(p, live))
	}
	info.Branch = r.branchInfo(state)
	info.BunkerOf = layout.MemberNamed(c, r.site()).GetBunkerOf()
	if info.BunkerOf != "" {
		info.Role = "bunker"
	}
	info.Replay, info.Provisional = replayInfo(live.GetReplay()), live.GetProvisional()
	info.ReliesOn, info.BunkerObstacle = live.GetReliesOn(), live.GetBunkerObstacle()
	for _, m := range r.others() {
		if isBunker(m) {
			info.Bunkers = append(info.Bunkers, r.bunkerInfo(m, live))
		} else {
			info.Members = append(info.Members, r.memberInfo(m, live))
		}
		weighLog(info, live, LinkTo(live, m.Name))
	}
	r.judge(info, state)
	return info
}

// branchInfo describes the lost branch that snapshots keep, or returns nil.
func (r Replica) branchInfo(state *iodpb.StateResponse) *v1.ReplicaBranch {
	b := r.StateIn(state).GetBranch()
	kept := slices.DeleteFunc(r.marked(b.GetLabel()), func(s *recordpb.Volume) bool {
		return r.g.snapshots.BrokenBy(s, state) != ""
	})
	if len(kept) == 0 {
		return nil
	}
	return &v1.ReplicaBranch{
		Snapshots: records.VolumeNames(kept), Written: b.To - b.From + b.Uncopied, Changed: b.Bytes,
		LastWrite: timeOf(b.Time),
	}
}

func conflictInfo(c *replicapb.Conflict) *v1.ReplicaConflict {
	if c == nil {
		return nil
	}
	side := func(d *replicapb.Divergence) *v1.ReplicaBranch {
		if d == nil {
			return nil
		}
		return &v1.ReplicaBranch{Written: d.Written, Changed: d.Changed, LastWrite: timeOf(d.Time)}
	}
	return &v1.ReplicaConflict{Id: c.Id, Here: side(c.Ours), There: side(c.Theirs)}
}

func checkpointInfo(p *replicapb.Checkpoint, live *replicapb.State) *v1.ReplicaCheckpoint {
	at := p.Position.GetOffset()
	return &v1.ReplicaCheckpoint{
		Name: p.Name, Time: timeOf(p.Time), Position: at, Since: max(live.GetEnd().GetOffset()-at, 0),
	}
}

// weighLog adds what a Secondary needs of the Primary's log, and when it will need all of it.
func weighLog(info *v1.ReplicaInfo, live *replicapb.State, l *replicapb.LinkState) {
	if live.GetRole() != rolePrimary || l == nil || l.Overflowed || l.Phase == phaseStopped || l.Phase == phaseStale {
		return
	}
	lag := min(l.LagBytes, live.LogSize)
	growth := live.WriteRate
	info.LogUsed = max(info.LogUsed, lag)
	if l.Phase == phaseReplicating {
		growth -= l.Rate
		if lag < live.LogSize/20 || growth < live.WriteRate/20 { // rates never agree exactly
			return
		}
	}
	if in := timeFor(live.LogSize-lag, growth); in != nil &&
		(info.LogFullIn == nil || in.AsDuration() < info.LogFullIn.AsDuration()) {
		info.LogFullIn = in
	}
}

// secondaryFitness is that of the Secondary of a link, which may be this member.
func secondaryFitness(m *v1.ReplicaMember, live *replicapb.State) *v1.ReplicaFitness {
	if live.GetRole() == rolePrimary {
		return m.Fitness
	}
	return fitnessInfo(live.GetFitness(), live.GetUsable())
}

func (r Replica) memberInfo(m *replicapb.Member, live *replicapb.State) *v1.ReplicaMember {
	l, secondary := LinkTo(live, m.Name), m
	if m.Name == live.GetPrimary() {
		secondary = layout.MemberNamed(r.Config(), r.site())
	}
	info := &v1.ReplicaMember{
		Site: m.Name, Role: wordFor(roleNames, l.GetRole()), State: phaseName(l),
		Connected: l.GetConnected(), Reason: l.GetReason(), Settings: settingsInfo(secondary.Settings),
		Fitness:     fitnessInfo(l.GetFitness(), l.GetUsable()),
		BehindBytes: l.GetLagBytes(), BehindWrites: l.GetLagWrites(),
		Behind: milliseconds(l.GetLagMilliseconds()), Unapplied: l.GetUnapplied(), Overflowed: l.GetOverflowed(),
		ResyncBytes: l.GetPassBytes(), ResyncDone: l.GetPassDone(), ResyncCopied: l.GetPassCopied(), Rate: l.GetRate(),
		Addresses: r.contact(m).Addresses, Verification: r.VerificationInfo(m.Name),
		ReliesOn: l.GetReliesOn(), WhyNotCovered: l.GetUncovered(), Conflict: conflictInfo(l.GetConflict()),
	}
	info.Usable = isFit(info.Fitness)
	info.Synchronous = l.GetListed() && l.Connected && (isFit(secondaryFitness(info, live)) || r.isBunker())
	if t := l.GetTraffic(); t != nil {
		info.Traffic = &v1.ReplicaTraffic{
			Address: t.Address, Connections: t.Connections, Sent: t.Sent, SentWire: t.SentWire, Received: t.Received,
			ReceivedWire: t.ReceivedWire, Frames: t.Frames, Bandwidth: t.Bandwidth, Connects: t.Connects,
			Error: t.Error, RoundTrip: durationpb.New(time.Duration(t.RoundTrip) * time.Microsecond),
			Compression: wordFor(compressionNames, t.Compression),
		}
		if !l.Connected {
			info.Reason = cmp.Or(t.Error, info.Reason)
		}
	}
	switch {
	case l.GetReason() != "" && l.Connected: // it waits for something, and nobody knows for how long
	case l.GetPhase() == phaseResync:
		info.Remaining = timeFor(l.PassBytes-l.PassDone, l.Rate)
	case l.GetPhase() == phaseReplicating && l.LagBytes > 0 && live.Role == rolePrimary:
		info.Remaining = timeFor(l.LagBytes, l.Rate-live.WriteRate)
	}
	r.explain(info, secondary, live)
	return info
}
