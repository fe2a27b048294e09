package replication

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

const (
	// digestUnit has one hash, and digestAtOnce bytes are hashed in one call.
	digestUnit     = 1 << 20
	digestAtOnce   = 32 << 20
	maxDifferences = 100
)

var errCancelled = errors.New("somebody has cancelled it")

// A verification compares snapshots that the Primary and a Secondary have taken at one message. It ends with its vold:
// both sites delete snapshots that no verification asks for.
type verification struct {
	*recordpb.Verification
	r      Replica
	member *replicapb.Member
	mark   string
	cancel context.CancelCauseFunc
}

func (s replicaService) Verify(ctx context.Context, q *v1.VerifyReplicaRequest) (*v1.VerifyReplicaResponse, error) {
	site := q.Site
	info, err := s.onReplica(ctx, q, func(r Replica) error {
		work := r.work()
		switch running := work.verifying; {
		case q.Cancel && running == nil:
			return refused("replica %s is not being verified", r)
		case q.Cancel:
			site = running.Member
			running.cancel(errCancelled)
			s.Within(ctx, siteTimeout, func() bool { return work.verifying == nil })
			return nil
		case running != nil:
			return refused("replica %s is being compared with site %s: wait for that, or cancel it", r, running.Member)
		}
		member, err := r.other(q.Site)
		if err != nil {
			return err
		}
		if isBunker(member) {
			return refused("site %s is a bunker, and has no volumes to compare", member.Name)
		}
		site = member.Name
		return r.beginVerifying(ctx, member)
	})
	m := &v1.VerifyReplicaResponse{}
	for _, member := range info.GetMembers() {
		if member.Site == site {
			m.Member = member
		}
	}
	return m, err
}

func (r Replica) beginVerifying(ctx context.Context, member *replicapb.Member) error {
	m := r.g.m
	live, err := r.primaryState(ctx)
	if err != nil {
		return err
	}
	if l := LinkTo(live, member.Name); l.GetPhase() != phaseReplicating || !l.Usable {
		return refused("site %s has no usable copy that replicates now: see holdfast replica show %s", member.Name, r)
	}
	if slices.ContainsFunc(live.Config.GetVolumes(), func(v *replicapb.Volume) bool { return v.Uncopied > 0 }) {
		return refused("a volume of replica %s was added or has grown, and is still being copied: wait for that", r)
	}
	v := &verification{
		Verification: &recordpb.Verification{Member: member.Name, Started: timestamppb.New(m.Date())},
		r:            r, member: member, mark: fmt.Sprintf("%s%x", verifyMark, m.NewMoment()),
	}
	for _, x := range r.Config().GetVolumes() {
		v.Size += x.Length
	}
	if err := v.note(ctx, records.ByCaller(ctx, "replica verify "+r.name)); err != nil {
		return err
	}
	life, cancel := context.WithCancelCause(r.g.Life)
	v.cancel, r.work().verifying = cancel, v
	m.Go(func() {
		defer cancel(nil)
		err := v.compare(life)
		v.end(cmp.Or(context.Cause(life), err))
	})
	return nil
}

// note it in the records. Only the newest keeps its list of differences, since records are small.
func (v *verification) note(ctx context.Context, why records.Cause) error {
	return v.r.edit(ctx, why, func(_ *recordpb.Group, log *recordpb.Volume) error {
		all := slices.DeleteFunc(log.Replica.Verifications, func(x *recordpb.Verification) bool {
			x.Differences = nil
			return x.Member == v.Member
		})
		log.Replica.Verifications = append(all, proto.CloneOf(v.Verification))
		return nil
	})
}

func (v *verification) compare(ctx context.Context) (err error) {
	if v.Position, err = v.r.markPosition(ctx, v.mark, v.Member); err != nil {
		return err
	}
	c, snapshots := v.r.g.Config(), v.r.marked(v.mark)
	snapshots = slices.DeleteFunc(snapshots, func(s *recordpb.Volume) bool {
		return layout.Configured(v.r.Config(), layout.SourceOf(c, s).Binding.Number) == nil
	})
	v.Size = 0
	for _, s := range snapshots {
		v.Size += s.Length
	}
	for _, s := range snapshots {
		if err := v.compareVolume(ctx, layout.SourceOf(c, s), s); err != nil {
			return err
		}
	}
	return nil
}

func (v *verification) compareRange(ctx context.Context, source, snapshot *recordpb.Volume, at, length int64) error {
	var here, there [][]byte
	var faults [2]error
	fiber.Each(v.r.g.m.Scheduler, []func(){
		func() { here, faults[0] = v.r.digest(ctx, snapshot, at, length) },
		func() { there, faults[1] = v.remote(ctx, source.Binding.Number, at, length) },
	}, 2, func(f func()) { f() })
	if err := cmp.Or(faults[0], faults[1]); err != nil {
		return err
	}
	if n := int((length + digestUnit - 1) / digestUnit); len(here) != n || len(there) != n {
		return fmt.Errorf("volume %s is shorter at one site", source.Name)
	}
	for i := range here {
		offset := at + int64(i)*digestUnit
		if len(here[i]) == 0 || !bytes.Equal(here[i], there[i]) {
			v.differs(source.Name, offset, min(digestUnit, at+length-offset))
		}
	}
	v.Done += length
	return nil
}

func (v *verification) differs(volume string, offset, length int64) {
	v.Different += length
	switch n := len(v.Differences); {
	case n > 0 && v.Differences[n-1].Volume == volume && v.Differences[n-1].Offset+v.Differences[n-1].Length == offset:
		v.Differences[n-1].Length += length
	case n < maxDifferences:
		v.Differences = append(v.Differences, &recordpb.Difference{Volume: volume, Offset: offset, Length: length})
	}
}

// remote hashes of a range.
func (v *verification) remote(ctx context.Context, volume uint32, at, length int64) ([][]byte, error) {
	answer, err := v.askDigest(ctx, &sitepb.DigestRequest{Volume: volume, Offset: at, Length: length})
	return answer.GetSums(), err
}

// askDigest of the Secondary. It waits while that is on its way to the message.
func (v *verification) askDigest(ctx context.Context, q *sitepb.DigestRequest) (*sitepb.DigestResponse, error) {
	q.Replica, q.Label, q.Position = v.r.Config().GetId(), v.mark, v.Position
	pauses := backoff.Doubling(calls.RetryFirst, calls.RetryMost)
	for {
		answer, err := askMember[*sitepb.DigestResponse](ctx, v.r, v.member, q)
		if err != nil || !answer.Early {
			return answer, err
		}
		live, ok := v.r.await(ctx, usualTimeout, func(s *replicapb.State) bool {
			return LinkTo(s, v.Member).GetPhase() == phaseReplicating
		})
		if !ok {
			return nil, fmt.Errorf("the link to site %s is %s", v.Member, phaseName(LinkTo(live, v.Member)))
		}
		if !v.r.g.m.Sleep(ctx, pauses.Next()) {
			return nil, context.Cause(ctx)
		}
	}
}

func (v *verification) end(err error) {
	m := v.r.g.m
	life := v.r.g.Life
	r := v.r
	work := r.work()
	defer func() {
		work.verifying = nil
		r.g.Wake()
	}()
	if life.Err() != nil {
		return
	}
	v.Ended = timestamppb.New(m.Date())
	switch {
	case err != nil:
		v.Failure = sanitize(calls.ForCaller(err).Error())
		m.Announce("replica.unverified", "replica %s was not compared with site %s: %s", r, v.Member, v.Failure)
	case v.Different > 0:
		m.Announce("replica.differs", "replica %s differs at site %s in %s of %s",
			r, v.Member, layout.Bytes(v.Different), layout.Bytes(v.Size))
	default:
		m.Announce("replica.verified", "replica %s is equal at site %s: %s", r, v.Member, layout.Bytes(v.Size))
	}
	err = v.note(life, records.ByVold("the verification of replica "+r.name+" has ended"))
	_ = m.WarnOnce(err, "the result of a verification can't be recorded", "replica", r.String())
	if v.Failure == "" {
		_ = m.WarnOnce(v.publish(life), "the Secondary can't be told the result of its verification",
			"replica", r.String())
	}
	done := &sitepb.DigestRequest{Replica: r.Config().GetId(), Label: v.mark, Done: true}
	m.Go(func() { _, _ = askMember[*sitepb.DigestResponse](life, r, v.member, done) }) // else it forgets by itself
}

// publish the result in the configuration. So the Secondary knows it when the Primary is lost.
func (v *verification) publish(ctx context.Context) error {
	r, differs := v.r, v.Different > 0
	if layout.MemberNamed(r.Config(), v.Member).GetDiffers() == differs {
		return nil
	}
	defer r.g.m.Lock(&r.g.busy)()
	return r.reconfigure(ctx, records.ByVold("replica "+r.name+" was verified at site "+v.Member),
		func(_ *recordpb.Group, log *recordpb.Volume) error {
			if m := layout.MemberNamed(log.Replica.Config, v.Member); m != nil {
				m.Differs = differs
			}
			return nil
		})
}

// passOnDifference: a person has made a member Primary that differed. So now it is the others that differ.
func passOnDifference(c *replicapb.Config, primary string) {
	if layout.MemberNamed(c, primary).GetDiffers() {
		for _, m := range c.Members {
			m.Differs = m.Name != primary
		}
	}
}

func (v siteCall) Digest(ctx context.Context, q *sitepb.DigestRequest) (*sitepb.DigestResponse, error) {
	r, _, err := v.replica(q.Replica)
	if err != nil {
		return nil, err
	}
	live, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	work, c := r.work(), r.g.Config()
	snapshots := slices.DeleteFunc(r.marked(q.Label), func(s *recordpb.Volume) bool {
		return s.Snapshot.Use != layout.ForVerify
	})
	switch {
	case q.Done:
		if len(snapshots) > 0 {
			work.asked[q.Label] = r.g.m.Now() - forgetVerify
			r.g.Wake()
		}
		return &sitepb.DigestResponse{}, nil
	case len(snapshots) == 0 && work.missed[0] == q.Label:
		return nil, refused("%s", work.missed[1])
	case live.Applied < q.Position, len(snapshots) == 0 && live.Applied == q.Position: // records precede tables
		return &sitepb.DigestResponse{Early: true}, nil
	}
	for _, s := range snapshots {
		if layout.SourceOf(c, s).Binding.Number == q.Volume {
			work.asked[q.Label] = r.g.m.Now()
			r.g.AwaitChange()
			if q.Holes {
				return r.holesForSite(ctx, s, q.Offset)
			}
			sums, err := r.digest(ctx, s, q.Offset, q.Length)
			return &sitepb.DigestResponse{Sums: sums}, err
		}
	}
	return nil, refused("it has no snapshots at that position: verify again")
}

// VerificationInfo of a member; nil: it was never verified.
func (r Replica) VerificationInfo(member string) *v1.ReplicaVerification {
	all := r.Record().GetVerifications()
	i := slices.IndexFunc(all, func(v *recordpb.Verification) bool { return v.Member == member })
	if i < 0 {
		return nil
	}
	v, state := all[i], states.VerifyEqual
	switch running := r.work().verifying; {
	case running != nil && running.Member == member:
		v, state = running.Verification, states.VerifyRunning
	case v.Ended == nil || v.Failure != "":
		state = states.VerifyFailed
	case v.Different > 0:
		state = states.VerifyDifferent
	}
	info := &v1.ReplicaVerification{
		State: state, Started: v.Started, Ended: v.Ended, Position: v.Position, Size: v.Size, Done: v.Done,
		Different: v.Different, Failure: v.Failure,
	}
	if state == states.VerifyFailed && v.Ended == nil {
		info.Failure = "the volume manager that ran it has ended"
	}
	for _, d := range v.Differences {
		info.Differences = append(info.Differences,
			&v1.ReplicaDifference{Volume: d.Volume, Offset: d.Offset, Length: d.Length})
	}
	return info
}
