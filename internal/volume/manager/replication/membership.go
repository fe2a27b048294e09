package replication

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

const (
	standingMember   = sitepb.Standing_STANDING_MEMBER
	standingStranger = sitepb.Standing_STANDING_STRANGER

	// InquireEvery is how often a Secondary without a link asks whether it is still a member.
	InquireEvery = 30 * time.Second
)

// standing of a key in a replica, by this group's records.
func (g *Group) standing(id, key []byte) *sitepb.MembershipResponse {
	r, ok := g.replicaWith(id)
	if !ok {
		return &sitepb.MembershipResponse{Standing: standingStranger}
	}
	c := r.Config()
	m := &sitepb.MembershipResponse{Standing: standingStranger, Term: c.Term, Version: c.Version}
	if slices.ContainsFunc(c.Members, func(m *replicapb.Member) bool { return bytes.Equal(m.Key, key) }) {
		m.Members = proto.CloneOf(c).Members
		m.Standing = standingMember
	}
	return m
}

// review tells a site its standing in a replica, and returns its notes.
func (g *Group) review(ctx context.Context, id []byte, to *recordpb.Peer) ([]string, error) {
	m, err := askSite[*sitepb.ReviewResponse](ctx, g.m, g.Config().Site, to,
		&sitepb.ReviewRequest{Replica: id, Membership: g.standing(id, to.Key)})
	return atSite(to.Name, m.GetNotes()), err
}

func (v siteCall) Membership(ctx context.Context, q *sitepb.MembershipRequest) (*sitepb.MembershipResponse, error) {
	// A caller that is no member here must learn of a Primary too: it may be about to take over.
	var live *replicapb.State
	if r, has := v.g.replicaWith(q.Replica); has {
		live = r.peek(ctx)
	}
	m := &sitepb.MembershipResponse{}
	if !v.g.busy.Held() { // else a command may be about to decide
		m = v.g.standing(q.Replica, v.key)
	}
	if live.GetRole() == rolePrimary {
		m.Leads = true
		m.LeadingTerm = live.Term
	}
	return m, nil
}

func (v siteCall) Review(ctx context.Context, q *sitepb.ReviewRequest) (*sitepb.ReviewResponse, error) {
	r, caller, err := v.replica(q.Replica)
	if _, has := v.g.replicaWith(q.Replica); err != nil && has {
		return nil, refused("it does not know this site as a member of replica %s, and keeps its part", r)
	}
	if err != nil { // it has never joined, or has left
		return &sitepb.ReviewResponse{}, nil
	}
	notes, err := r.applyMembership(ctx, caller, q.Membership)
	return &sitepb.ReviewResponse{Notes: notes}, err
}

// applyMembership acts on what another member says about this site's membership.
func (r Replica) applyMembership(
	ctx context.Context, from string, m *sitepb.MembershipResponse,
) (notes []string, _ error) {
	record, by := r.Record(), "site "+from
	switch {
	case record == nil || m.GetStanding() == 0 || record.Sponsor != "" && record.Sponsor != from:
		return nil, nil
	case record.Sponsor != "" && m.Standing == standingMember:
		return nil, r.edit(ctx, records.By(by, "replica "+r.name+" begins"),
			func(_ *recordpb.Group, log *recordpb.Volume) error {
				log.Replica.Sponsor = ""
				log.Replica.Created = nil
				return nil
			})
	case record.Sponsor != "":
		return nil, r.edit(ctx, records.By(by, "replica "+r.name+" was not created"),
			func(next *recordpb.Group, log *recordpb.Volume) error {
				if log.Replica.Sponsor != "" {
					dropUnconfirmed(next, log)
				}
				return nil
			})
	case m.Standing == standingMember:
		return nil, r.learnOfPrimary(ctx, by, m)
	case !isRemoval(m, record):
		return nil, nil // a Primary that has deleted only its own part leaves this one the choice to take over
	}
	live := r.peek(ctx)
	if !record.Leaving && (live.GetRole() != roleSecondary || m.Term < live.Term) {
		return nil, refused("it does not follow site %s in replica %s: run holdfast replica delete %[2]s --force there",
			from, r)
	}
	return r.leave(ctx, records.By(by, "replica "+r.name+" goes on without this site"), live, false)
}

// isRemoval reports whether an answer says that the replica has gone on without this site since it joined.
func isRemoval(m *sitepb.MembershipResponse, record *recordpb.Replica) bool {
	return m.GetStanding() == standingStranger && versionOf(m).compare(joinedVersion(record)) > 0
}

// leave the replica, and wait until its log is gone.
func (r Replica) leave(
	ctx context.Context, why records.Cause, live *replicapb.State, abandon bool,
) (notes []string, _ error) {
	switch kept := records.VolumeNames(r.marked(live.GetKept())); {
	case abandon:
		notes = []string{"The volumes may lack writes that only the log had. Check them before you use them."}
	case live.GetRole() != 0 && !live.Usable && len(kept) > 0:
		notes = []string{fmt.Sprintf("The volumes are half resynchronised, and of no use. These snapshots have "+
			"their last usable state: %s.", records.ShortList(kept))}
	case live.GetRole() != 0 && !live.Usable:
		notes = []string{"The volumes were not copied completely, and are of no use."}
	}
	if len(live.GetBad()) > 0 {
		bad := live.Bad[0]
		notes = append(notes, fmt.Sprintf("Some blocks are bad, and may read as older data from now on. The first "+
			"is at byte %d of volume %s.", bad.Offset, layout.Configured(live.Config, bad.Volume).GetName()))
	}
	err := r.edit(ctx, why, func(_ *recordpb.Group, log *recordpb.Volume) error {
		log.Replica.Leaving = true
		log.Replica.Abandoned = log.Replica.Abandoned || abandon
		return nil
	})
	if err != nil && r.Log() != nil {
		return nil, err
	}
	if !r.g.m.Within(ctx, calls.IodTimeout, func() bool { return r.Log() == nil }) {
		notes = append(notes,
			fmt.Sprintf("The log is deleted when the volumes have all its writes: see holdfast replica show %s.", r))
	}
	return notes, nil
}

// unknownPrimary names a Primary that was added while this site got nothing, or returns "".
func (r Replica) unknownPrimary(live *replicapb.State) string {
	if live.GetRole() != roleSecondary || layout.MemberNamed(r.Config(), live.Primary) != nil {
		return ""
	}
	return live.Primary
}

// learnOfPrimary takes the key and the addresses of such a Primary from another member. The log has them too, but only
// that Primary sends the log, and only to a site that knows its key.
func (r Replica) learnOfPrimary(ctx context.Context, by string, m *sitepb.MembershipResponse) error {
	name := r.unknownPrimary(r.peek(ctx))
	primary := layout.MemberNamed(&replicapb.Config{Members: m.Members}, name)
	if primary == nil {
		return nil
	}
	return r.edit(ctx, records.By(by, "replica "+r.name+" learns of site "+name),
		func(_ *recordpb.Group, log *recordpb.Volume) error {
			c := log.Replica.Config
			// Those that have left meanwhile make room.
			c.Members = slices.DeleteFunc(c.Members, func(x *replicapb.Member) bool {
				return x.Name == name || layout.MemberNamed(&replicapb.Config{Members: m.Members}, x.Name) == nil
			})
			c.Members = append(c.Members, primary)
			slices.SortFunc(c.Members, func(a, b *replicapb.Member) int { return strings.Compare(a.Name, b.Name) })
			return layout.CheckReplica(c)
		})
}

// keepInquiring finishes what a crash or a cut has kept the Primary from telling this site.
func (g *Group) keepInquiring() {
	for due := time.Duration(0); g.m.Sleep(g.Life, calls.LookEvery); {
		all := g.m.Now() >= due
		if all {
			due = g.m.Now() + InquireEvery
		}
		for _, r := range g.AllReplicas() {
			if all || r.Record().GetSponsor() != "" || r.unknownPrimary(r.peek(g.Life)) != "" {
				r.inquire(g.Life)
			}
		}
	}
}

func (r Replica) inquire(ctx context.Context) {
	whom := r.Record().GetSponsor()
	if whom == "" {
		live := r.peek(ctx)
		whom = live.GetPrimary()
		if live.GetRole() != roleSecondary || LinkTo(live, whom).GetConnected() {
			return
		}
	}
	members := r.others()
	if m := layout.MemberNamed(r.Config(), whom); m != nil {
		members = []*replicapb.Member{m}
	}
	for _, m := range members {
		answer, err := askMember[*sitepb.MembershipResponse](ctx, r, m,
			&sitepb.MembershipRequest{Replica: r.Config().GetId()})
		if err == nil { // the link's state already says that a site is silent
			_, err = r.applyMembership(ctx, m.Name, answer)
			_ = r.g.m.WarnOnce(err, "a replica can't follow its Primary's decision yet", "replica", r.String())
		}
	}
}
