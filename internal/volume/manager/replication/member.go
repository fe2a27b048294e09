package replication

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

type memberWork struct {
	// obstacle says why the replica's need is not met. It is empty if there is none, or it is met.
	obstacle string
	// announced is the last need for which an event was sent, so that each gets only one.
	announced uint64
	// verifying is the verification that this site leads.
	verifying *verification
	// asked has, by mark, when the Primary last asked for the snapshots of a verification.
	asked map[string]time.Duration
	// missed is the mark of the last snapshots that could not be taken, and why.
	missed [2]string
	// mending has the numbers of volumes whose scrub waits for other sites.
	mending map[uint32]bool
	// replaceLogAt is when a log that fails is replaced; 0: it does not fail.
	replaceLogAt time.Duration
	// rescued is the token of what iod has kept of a log that was lost to a cut, and is no longer served; 0: nothing.
	rescued uint64
}

type replicaService struct{ *Node }

func (s replicaService) commands() []calls.Command {
	messages := messageService(s)
	return append(siteService(s).commands(),
		calls.Repeatable(s.List), calls.Repeatable(s.Show), calls.Once(s.Create), calls.Once(s.Delete),
		calls.Once(s.AddSecondary),
		calls.Once(s.RemoveSecondary), calls.Once(s.AddVolumes), calls.Once(s.RemoveVolumes), calls.Once(s.Resize),
		calls.Repeatable(s.Set),
		calls.Repeatable(s.Pause), calls.Repeatable(s.Resume), calls.Repeatable(s.Stop), calls.Once(s.CreateCheckpoint),
		calls.Once(s.DeleteCheckpoint), calls.Once(s.Migrate), calls.Once(s.Takeover), calls.Once(s.Snapshot),
		calls.Once(s.Verify),
		calls.Once(s.Repair), calls.Once(s.Resync), calls.Once(s.Accept), calls.Repeatable(s.Pledge),
		calls.Once(messages.Register), calls.Once(messages.Unregister), calls.Once(messages.Send),
		calls.Once(messages.Receive),
		calls.Once(messages.Unfreeze), calls.Repeatable(messages.Status))
}

// A Replica is a group's part in one. It may be deleted while its user waits: Record and Config are nil then.
type Replica struct {
	g *Group
	// id of its log.
	id   []byte
	name string
}

func (g *Group) replicaOf(log *recordpb.Volume) Replica {
	return Replica{g, log.Id, log.Replica.Config.Name}
}

// AllReplicas of the group.
func (g *Group) AllReplicas() (list []Replica) {
	for _, log := range layout.ReplicaLogs(g.Config()) {
		list = append(list, g.replicaOf(log))
	}
	return list
}

// replicaWith an identity.
func (g *Group) replicaWith(id []byte) (Replica, bool) {
	for _, r := range g.AllReplicas() {
		if bytes.Equal(r.Config().Id, id) {
			return r, true
		}
	}
	return Replica{}, false
}

// A replicaRequest names a replica.
type replicaRequest interface {
	GetGroup() string
	GetReplica() string
}

// replicaFor a request. What the request leaves empty matches anything.
func (m *Node) replicaFor(q replicaRequest) (Replica, error) {
	groups, err := m.selectGroups(q.GetGroup())
	if err != nil {
		return Replica{}, err
	}
	var found []Replica
	for _, g := range groups {
		found = append(found, slices.DeleteFunc(g.AllReplicas(), func(r Replica) bool {
			return q.GetReplica() != "" && q.GetReplica() != r.name
		})...)
	}
	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		where := "this machine"
		if q.GetGroup() != "" {
			where = "group " + q.GetGroup()
		}
		return Replica{}, notFound("%s has no %s; holdfast replica status lists them",
			where, strings.TrimSpace("replica "+q.GetReplica()))
	}
	return Replica{}, invalid("%s and %s are both replicas: name one as GROUP/REPLICA", found[0], found[1])
}

// withReplica runs a command that no other one on the group's replicas disturbs.
func (m *Node) withReplica(q replicaRequest, f func(r Replica) error) error {
	r, err := m.replicaFor(q)
	if err != nil {
		return err
	}
	defer m.Lock(&r.g.busy)()
	if r.Log() == nil {
		return r.deleted()
	}
	return f(r)
}

func (r Replica) String() string            { return r.g.Config().Name + "/" + r.name }
func (r Replica) Log() *recordpb.Volume     { return layout.ByID(r.g.Config(), r.id) }
func (r Replica) Record() *recordpb.Replica { return r.Log().GetReplica() }
func (r Replica) Config() *replicapb.Config { return r.Record().GetConfig() }
func (r Replica) site() string              { return r.g.Config().Site.GetName() }
func (r Replica) deleted() error            { return notFound("replica %s was deleted meanwhile", r) }

func (r Replica) work() *memberWork {
	all := &r.g.members
	if *all == nil {
		*all = map[string]*memberWork{}
	}
	if (*all)[string(r.id)] == nil {
		(*all)[string(r.id)] = &memberWork{asked: map[string]time.Duration{}, mending: map[uint32]bool{}}
	}
	return (*all)[string(r.id)]
}

// Bound are its volumes here.
func (r Replica) Bound() []*recordpb.Volume {
	return layout.Bound(r.g.Config(), &recordpb.Volume{Id: r.id})
}

// marked are the snapshots that it has asked for by a label.
func (r Replica) marked(mark string) []*recordpb.Volume {
	return layout.Marked(r.g.Config(), &recordpb.Volume{Id: r.id}, mark)
}

// others are the members but this one.
func (r Replica) others() []*replicapb.Member {
	return slices.DeleteFunc(slices.Clone(r.Config().GetMembers()), func(m *replicapb.Member) bool {
		return m.Name == r.site()
	})
}

// other member by its name; "" stands for the only one.
func (r Replica) other(name string) (*replicapb.Member, error) {
	all := r.others()
	if name == "" {
		all = withoutBunkers(all)
	}
	i := slices.IndexFunc(all, func(m *replicapb.Member) bool { return m.Name == name })
	switch {
	case i >= 0:
		return all[i], nil
	case name == r.site():
		return nil, invalid("%s is this site: name another member of replica %s", name, r)
	case name == "" && len(all) == 1:
		return all[0], nil
	case name == "":
		return nil, invalid("replica %s has %d other members, so name one; holdfast replica show %[1]s lists them",
			r, len(all))
	}
	return nil, notFound("replica %s has no member %q; holdfast replica show %[1]s lists them", r, name)
}

// contact of a member. Secondaries need not be paired with each other: the configuration introduces them.
func (r Replica) contact(m *replicapb.Member) *recordpb.Peer {
	if p := layout.PeerWith(r.g.Config(), m.Key); p != nil {
		return p
	}
	return &recordpb.Peer{Name: m.Name, Key: m.Key, Addresses: layout.Shifted(m.Addresses, -1)}
}

func askMember[R proto.Message](ctx context.Context, r Replica, m *replicapb.Member, q proto.Message) (R, error) {
	return askSite[R](ctx, r.g.m, r.g.Config().Site, r.contact(m), q)
}

// StateIn returns the replica's part of iod's state, or nil if iod does not serve it.
func (r Replica) StateIn(state *iodpb.StateResponse) *replicapb.State {
	return state.Volume(r.id).GetReplica()
}

// LinkTo a member in a replica's state, or nil.
func LinkTo(s *replicapb.State, member string) *replicapb.LinkState {
	for _, l := range s.GetLinks() {
		if l.Member == member {
			return l
		}
	}
	return nil
}

// peek returns the replica's state without waiting for a role. It is nil if iod does not answer, or does not serve the
// replica.
func (r Replica) peek(ctx context.Context) *replicapb.State {
	state, _ := r.g.m.Iod.State(ctx)
	r.followRole(ctx, r.StateIn(state).GetRole())
	return r.StateIn(state)
}

// await a state for some time, and return the last one. It may be nil.
func (r Replica) await(ctx context.Context, d time.Duration, ok func(*replicapb.State) bool) (*replicapb.State, bool) {
	m := r.g.m
	end := m.Now() + d
	pauses := backoff.Doubling(calls.RetryFirst, calls.RetryCalm)
	for {
		seen := r.g.wakeups
		live := r.peek(ctx)
		if done := ok(live); done || m.Now() >= end || ctx.Err() != nil || r.g.Life.Err() != nil {
			return live, done
		}
		m.Within(ctx, pauses.Next(), func() bool { return r.g.wakeups != seen })
	}
}

// state of a member that knows its role.
func (r Replica) state(ctx context.Context) (*replicapb.State, error) {
	switch record := r.Record(); {
	case record == nil:
		return nil, r.deleted()
	case record.Sponsor != "":
		return nil, refused("site %s has not finished creating replica %s", record.Sponsor, r)
	case record.Leaving:
		return nil, refused("replica %s is being deleted", r)
	}
	started := func(s *replicapb.State) bool { return s.GetRole() != 0 || s.GetError() != "" }
	live, _ := r.await(ctx, calls.DefaultTimeout, started)
	if live.GetRole() == 0 {
		return live, refused("replica %s does not work now: %s; see holdfast replica show %[1]s", r, r.fault(live))
	}
	return live, nil
}

// fault says why a member does not work.
func (r Replica) fault(live *replicapb.State) string {
	if live == nil && r.g.Disks.LostToCut(r.g.Config(), r.Log()) {
		return "its log is not served: " + records.CutAdvice(r.g.Config(), r.Log())
	}
	if live == nil {
		return "its log is not served: " + calls.TextOr(r.g.Tables.Unservable(r.id), "the data path is not ready")
	}
	return cmp.Or(live.Error, "its log is being read")
}

// primaryState returns the replica's state, and an error unless this site is a Primary that may change the
// configuration now.
func (r Replica) primaryState(ctx context.Context) (*replicapb.State, error) {
	live, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	if live.Role == rolePrimary && r.recordsLag(live) {
		live, _ = r.await(ctx, calls.DefaultTimeout, func(s *replicapb.State) bool { return !r.recordsLag(s) })
	}
	return live, r.checkPrimary(live)
}

// recordsLag reports whether the log has a configuration that the records do not have yet, as after a takeover.
func (r Replica) recordsLag(live *replicapb.State) bool {
	return live.GetNeed().GetConfig() != nil || versionOf(live.GetConfig()).compare(versionOf(r.Config())) > 0
}

func (r Replica) checkPrimary(live *replicapb.State) error {
	switch {
	case live.GetRole() != rolePrimary:
		return refused("this site is a Secondary of replica %s: run the command at the Primary, site %s",
			r, cmp.Or(live.GetPrimary(), "unknown"))
	case live.Offered != "":
		return calls.Transient(refused("replica %s is being handed to site %s", r, live.Offered))
	case r.recordsLag(live):
		return calls.Transient(refused("replica %s has not taken its last change yet: see holdfast replica show %[1]s",
			r))
	}
	return nil
}

// order something of the replica. Its refusals are meant for people.
func (r Replica) order(ctx context.Context, o *replicapb.Order) (*replicapb.Answer, error) {
	m, err := calls.Ask[*iodpb.ReplicateResponse](ctx, r.g.m.Iod, &iodpb.ReplicateRequest{Log: r.id, Order: o})
	if inner, ok := errors.AsType[calls.IodError](err); ok && calls.KindOf(err) != calls.Unavailable {
		return nil, refused("%v", inner.Err)
	}
	return m.GetAnswer(), err
}

// A replicaEdit gets a log in a copy of the records.
type replicaEdit func(next *recordpb.Group, log *recordpb.Volume) error

func (r Replica) editing(f replicaEdit) records.Edit {
	return func(next *recordpb.Group) error {
		log := layout.ByID(next, r.id)
		if log == nil {
			return r.deleted()
		}
		return f(next, log)
	}
}

// edit the replica's record.
func (r Replica) edit(ctx context.Context, why records.Cause, f replicaEdit) error {
	return r.g.Edit(ctx, why, false, r.editing(f))
}

// revised makes an edit of the configuration a new version of it, with the real lengths and restores of the volumes.
func (r Replica) revised(live *replicapb.State, f replicaEdit) records.Edit {
	return r.editing(func(next *recordpb.Group, log *recordpb.Volume) error {
		before := proto.CloneOf(log.Replica.Config)
		if err := f(next, log); err != nil {
			return err
		}
		c := log.Replica.Config
		for _, v := range c.Volumes {
			bound := layout.BoundAs(next, log, v.Number)
			v.Length = max(v.Length, bound.GetLength())
			v.Restoring = bound != nil && layout.Rewriting(bound)
			v.Torn = v.Torn && !v.Restoring // that was about an earlier restore
		}
		c.Sets = describeSets(next, c)
		c.LogSize = log.Length
		if !proto.Equal(before, c) {
			c.Term, c.Version = live.Term, max(c.Version, live.Config.GetVersion())+1
		}
		return nil
	})
}

// reconfigure the replica, which only its Primary may: V17. It returns when the log has the change, or is slow. The
// caller has Group.busy.
func (r Replica) reconfigure(ctx context.Context, why records.Cause, f replicaEdit) error {
	if _, err := r.primaryState(ctx); err != nil {
		return err
	}
	err := r.g.Edit(ctx, why, false, func(next *recordpb.Group) error {
		state, err := r.g.m.Iod.State(ctx)
		if err == nil {
			err = r.checkPrimary(r.StateIn(state))
		}
		if err != nil {
			return err
		}
		return r.revised(r.StateIn(state), f)(next)
	})
	if err == nil {
		r.await(ctx, calls.DefaultTimeout, func(s *replicapb.State) bool {
			return s.GetRole() != rolePrimary || versionOf(s.Config).compare(versionOf(r.Config())) >= 0
		})
	}
	return err
}

// A configVersion orders the configurations of a replica.
type configVersion struct{ term, version uint64 }

func versionOf(c interface {
	GetTerm() uint64
	GetVersion() uint64
}) configVersion {
	return configVersion{c.GetTerm(), c.GetVersion()}
}

// joinedVersion is the version of the configuration with which this site became a member.
func joinedVersion(r *recordpb.Replica) configVersion {
	return configVersion{r.GetJoinedTerm(), r.GetJoinedVersion()}
}

func (e configVersion) compare(o configVersion) int {
	return cmp.Or(cmp.Compare(e.term, o.term), cmp.Compare(e.version, o.version))
}

// Roles of a site in a replica, as iod reports them.
const (
	rolePrimary   = replicapb.Role_ROLE_PRIMARY
	roleSecondary = replicapb.Role_ROLE_SECONDARY
)
