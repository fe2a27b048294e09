package replication

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/gueststate"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/snapshotting"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/torn"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/trust"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

// An enrollment brings new members into a replica. They make their volumes first, and the Primary's record decides:
// V18.
type enrollment struct {
	g *Group
	// config has the new members.
	config   *replicapb.Config
	requests []*v1.NewSecondary
	mirrors  uint32
	// epoch is the Primary's present one.
	epoch uint64
	// mismatches are all that is in the way. Nothing is changed unless there are none.
	mismatches []string
	// actions and notes are for the user.
	actions, notes []string
}

func (c *enrollment) addMismatch(err error) {
	if err != nil {
		c.mismatches = append(c.mismatches, strings.Split(err.Error(), "\n")...)
	}
}

// refuseAll returns one error for all mismatches, or nil if there are none.
func refuseAll(mismatches []string) error {
	switch len(mismatches) {
	case 0:
		return nil
	case 1:
		return refused("%s", mismatches[0])
	}
	return refused("nothing was changed, because %d things are in the way:\n- %s",
		len(mismatches), strings.Join(mismatches, "\n- "))
}

// refuseOrAwait is refuseAll. If as many sites are zeroing as there are mismatches, the command only has to wait.
func refuseOrAwait(mismatches []string, zeroing int) error {
	err := refuseAll(mismatches)
	if err != nil && zeroing == len(mismatches) {
		return calls.AwaitsZeroing{Err: err}
	}
	return err
}

// admit a site to the configuration.
func (c *enrollment) admit(q *v1.NewSecondary) {
	p, err := trust.PeerNamed(c.g.Config(), q.GetSite())
	if err != nil {
		c.addMismatch(err)
		return
	}
	if layout.MemberNamed(c.config, p.Name) != nil {
		c.addMismatch(fmt.Errorf("site %s is a member of replica %s already", p.Name, c.config.Name))
		return
	}
	m := &replicapb.Member{Name: p.Name, Key: p.Key, Addresses: layout.Shifted(p.Addresses, 1)}
	m.Settings, err = withSettings(nil, q.GetSettings())
	c.addMismatch(err)
	if q.GetStopped() {
		m.Activity = replicapb.Activity_ACTIVITY_STOPPED
	}
	if q.GetBunker() {
		c.makeBunker(m, q)
	}
	switch point := checkpointNamed(c.config, q.GetCheckpoint()); {
	case q.GetEqual() && q.GetCheckpoint() != "":
		c.addMismatch(errors.New("choose either equal volumes or a checkpoint, not both"))
	case q.GetEqual():
		m.Seed = &replicapb.Position{}
		c.notes = append(c.notes, fmt.Sprintf("Nothing has checked that the volumes at site %s are equal: "+
			"holdfast replica verify %s/%s does.", p.Name, c.g.Config().Name, c.config.Name))
	case point != nil && point.Position.GetEpoch() != c.epoch:
		// The backup may have writes that a crash or a takeover has taken back, and no change map names those.
		c.notes = append(c.notes, fmt.Sprintf("The Primary has restarted or moved since checkpoint %s. So site %s "+
			"compares all blocks, and gets those that differ.", point.Name, p.Name))
	case point != nil:
		m.Seed = point.Position
	case q.GetCheckpoint() != "":
		c.addMismatch(fmt.Errorf("replica %s has no checkpoint %q: create the replica, then the checkpoint, then the "+
			"backup, and add the site last", c.config.Name, q.Checkpoint))
	}
	existing := q.GetExisting() || q.GetEqual() || q.GetCheckpoint() != ""
	wish := &v1.NewSecondary{Site: p.Name, Rules: q.GetRules(), LogRules: q.GetLogRules(), Existing: existing}
	wish.Bunker = q.GetBunker()
	c.requests = append(c.requests, wish)
	addMember(c.config, m)
}

func addMember(c *replicapb.Config, m *replicapb.Member) {
	c.Members = append(c.Members, m)
	slices.SortFunc(c.Members, func(a, b *replicapb.Member) int { return strings.Compare(a.Name, b.Name) })
}

// An enlistStep is how far new members go.
type enlistStep int

const (
	onlyAsk enlistStep = iota
	onlyZero
	makeVolumes
)

// enlist all new members, as far as a step goes.
func (c *enrollment) enlist(ctx context.Context, step enlistStep) error {
	group := c.g.Config()
	if layout.CheckReplica(c.config) != nil { // the rehearsal has said why
		return refuseAll(c.mismatches)
	}
	var keys []*sitepb.VolumeKey
	if step != onlyZero {
		var err error
		if keys, err = c.g.keysToSend(ctx, c.config.Volumes, step == onlyAsk); err != nil {
			c.addMismatch(err)
			return refuseAll(c.mismatches)
		}
	}
	answers := map[string]*sitepb.EnlistResponse{}
	faults := map[string]error{}
	fiber.Each(c.g.m.Scheduler, c.requests, calls.AtOnce, func(w *v1.NewSecondary) {
		to := layout.PeerNamed(group, w.Site)
		if to == nil {
			faults[w.Site] = refused("site %s was unpaired meanwhile", w.Site)
			return
		}
		q := &sitepb.EnlistRequest{
			Config: c.config, Existing: w.Existing, Rules: w.Rules, Mirrors: c.mirrors, LogRules: w.LogRules,
			DryRun: step != makeVolumes, ZeroAhead: step == onlyZero,
		}
		if !w.Bunker {
			q.Keys = keys
		}
		answers[w.Site], faults[w.Site] = askSite[*sitepb.EnlistResponse](ctx, c.g.m, group.Site, to, q)
	})
	zeroing := 0
	for _, w := range c.requests {
		c.addMismatch(faults[w.Site])
		if faults[w.Site] == nil && proto.Size(w.LogRules) > 0 && !answers[w.Site].GetPlacesLog() {
			c.addMismatch(fmt.Errorf("site %s runs a release that can't place its log apart: upgrade it first", w.Site))
		}
		if faults[w.Site] == nil && w.Bunker && !answers[w.Site].GetKnowsBunkers() {
			c.addMismatch(fmt.Errorf("site %s runs a release without bunkers: upgrade it first", w.Site))
		}
		if faults[w.Site] == nil && layout.ReplicatesEncrypted(c.config) && !answers[w.Site].GetKnowsEncryption() {
			c.mismatches = append(c.mismatches, withoutEncryption(w.Site))
		}
		c.mismatches = append(c.mismatches, atSite(w.Site, answers[w.Site].GetMismatches())...)
		if answers[w.Site].GetZeroing() {
			zeroing++
		}
		if step == onlyAsk {
			c.actions = append(c.actions, atSite(w.Site, answers[w.Site].GetActions())...)
		}
	}
	return refuseOrAwait(c.mismatches, zeroing)
}

func atSite(site string, sentences []string) (list []string) {
	for _, s := range sentences {
		list = append(list, "site "+site+": "+sanitize(s))
	}
	return list
}

// run the enrollment. decide makes the Primary's record.
func (c *enrollment) run(ctx context.Context, dryRun bool, decide func() error) error {
	if err := c.enlist(ctx, onlyAsk); err != nil || dryRun {
		return err
	}
	// No site makes volumes before all are ready. It would have to delete them, and to zero their space again.
	if err := c.enlist(ctx, onlyZero); err != nil {
		return err
	}
	err := c.enlist(ctx, makeVolumes)
	if err == nil {
		err = decide()
	}
	ctx = context.WithoutCancel(ctx)
	fiber.Each(c.g.m.Scheduler, c.requests, calls.AtOnce, func(w *v1.NewSecondary) {
		if p := layout.PeerNamed(c.g.Config(), w.Site); p != nil {
			if _, failed := c.g.review(ctx, c.config.Id, p); failed != nil {
				c.notes = append(c.notes, fmt.Sprintf("%v; it begins by itself when it reaches this site.", failed))
			}
		}
	})
	return err
}

// checkReplicable refuses a volume that can't join a replica, or be overwritten by one.
func checkReplicable(c *recordpb.Group, v *recordpb.Volume) error {
	switch log := layout.LogOf(c, v); {
	case log != nil:
		return refused("volume %s belongs to replica %s", v.Name, log.Replica.Config.Name)
	case records.RoleOf(v) != "":
		return refused("volume %s is a %s, and only ordinary volumes are replicated", v.Name, records.RoleOf(v))
	case v.ReadOnly:
		return refused("volume %s is read-only: holdfast volume set %s/%[1]s --read-only=false changes that", v.Name,
			c.Name)
	case v.Stopped || !records.Startable(v):
		return refused("volume %s is not served: holdfast volume start %s/%[1]s", v.Name, c.Name)
	case v.Tracking.GetFill() != nil:
		return refused("a %s of volume %s is under way: wait for it (holdfast task watch)", records.FillKind(v), v.Name)
	}
	return nil
}

// describeAll volumes for a configuration, each with a number that it does not have.
func (g *Group) describeAll(c *replicapb.Config, volumes []*recordpb.Volume) (list []*replicapb.Volume) {
	for _, v := range volumes {
		x := &replicapb.Volume{Name: v.Name, Length: v.Length, BlockSize: layout.BlockSize(g.Config(), v)}
		x.KeyCheck = v.Encryption.GetKeyCheck()
		taken := func(other *replicapb.Volume) bool { return other.Number == x.Number }
		for x.Number == 0 || slices.ContainsFunc(c.Volumes, taken) || slices.ContainsFunc(list, taken) {
			x.Number = binary.BigEndian.Uint32(trust.Digest(g.m.FreshID()))
		}
		list = append(list, x)
	}
	return list
}

// bind the volumes that were described, unless they have changed since.
func bind(next *recordpb.Group, log *recordpb.Volume, described []*replicapb.Volume) error {
	for _, x := range described {
		v := layout.Find(next, x.Name)
		if v.GetLength() != x.Length {
			return stale("volume %s has changed meanwhile: try again", x.Name)
		}
		if err := checkReplicable(next, v); err != nil {
			return err
		}
		if v.Torn { // the other sites would call their copies good
			return refused("%s", torn.Advice(next, v))
		}
		v.Binding = &replicapb.Binding{Log: log.Id, Number: x.Number}
	}
	return nil
}

// safestRules returns rules for a log that survives what any of some volumes does.
func safestRules(volumes []*recordpb.Volume) *recordpb.Rules {
	rules := &recordpb.Rules{Mirrors: 1}
	for _, v := range volumes {
		if v.Rules.GetMirrors() > rules.Mirrors {
			rules = &recordpb.Rules{Mirrors: v.Rules.Mirrors, Apart: v.Rules.Apart}
		}
	}
	return rules
}

func (s replicaService) Create(ctx context.Context, q *v1.CreateReplicaRequest) (*v1.CreateReplicaResponse, error) {
	g, err := s.groups.Named(q.Group)
	if err != nil {
		return nil, err
	}
	defer s.Lock(&g.busy)()
	f, err := g.newReplicaCreation(ctx, q)
	if err != nil {
		return nil, err
	}
	why := records.ByCaller(ctx, "replica create "+f.config.Name)
	if err := f.run(ctx, q.DryRun, func() error { return f.decide(ctx, why) }); err != nil {
		return nil, err
	}
	m := &v1.CreateReplicaResponse{Actions: f.actions, Notes: f.notes}
	if r, ok := g.replicaWith(f.config.Id); ok {
		m.Replica = r.info(ctx)
	}
	return m, nil
}

// A replicaCreation is the enrollment that makes a replica.
type replicaCreation struct {
	enrollment
	log layout.Spec
	// former is the volume whose place the log takes; nil: none.
	former *recordpb.Volume
}

func (g *Group) newReplicaCreation(ctx context.Context, q *v1.CreateReplicaRequest) (*replicaCreation, error) {
	c := g.Config()
	if err := records.NeedLevel(c, replicaLevel, "replication"); err != nil {
		return nil, err
	}
	if c.Site == nil {
		return nil, refused("group %s is paired with no other site: holdfast replica pair %[1]s does that", c.Name)
	}
	if (len(q.Volumes) == 0) == (q.VolumeSet == "") {
		return nil, invalid("name either volumes or a volume set")
	}
	volumes, err := snapshotting.SourcesOf(c, &v1.SnapshotSources{Volumes: q.Volumes, VolumeSet: q.VolumeSet})
	if err != nil {
		return nil, err
	}
	volumes = gueststate.With(c, volumes, gueststate.Of)
	name := cmp.Or(q.Replica, q.VolumeSet, volumes[0].Name)
	if err := layout.CheckName("replica", name); err != nil {
		return nil, err
	}
	f := &replicaCreation{enrollment: enrollment{g: g, mirrors: safestRules(volumes).Mirrors}}
	var size int64
	for _, v := range volumes {
		size += v.Length
		f.addMismatch(checkReplicable(c, v))
	}
	own := &replicapb.Member{Name: c.Site.Name, Key: trust.PublicKey(c.Site),
		Addresses: layout.Shifted(c.Site.Addresses, 1)}
	f.config = &replicapb.Config{
		Id: g.m.FreshID(), Name: name, Term: 1, Version: 1, MapPages: layout.MapPages(size),
		Members: []*replicapb.Member{own},
	}
	layout.Configure(f.config, g.describeAll(f.config, volumes)...)
	f.config.Sets = describeSets(c, f.config)
	if err := f.planLog(ctx, q, volumes, size); err != nil {
		return nil, err
	}
	sound := len(f.mismatches) == 0
	for _, wish := range q.Secondaries {
		f.admit(wish)
	}
	if i := slices.IndexFunc(f.requests, func(wanted *v1.NewSecondary) bool { return !wanted.Bunker }); i >= 0 {
		// The link has the same settings when the roles change.
		own.Settings = layout.MemberNamed(f.config, f.requests[i].Site).Settings
	}
	if !sound { // a rehearsal would say the same again
		f.addMismatch(layout.CheckReplica(f.config))
		return f, nil
	}
	_, err = g.Draft(func(next *recordpb.Group) error {
		if f.former != nil {
			records.DropVolume(next, layout.ByID(next, f.former.Id))
		}
		log, err := f.apply(next)
		if err == nil {
			f.actions = atSite(c.Site.Name, []string{describeCreation(next, "log", log)})
		}
		return err
	})
	f.addMismatch(err)
	return f, nil
}

func (f *replicaCreation) planLog(
	ctx context.Context, q *v1.CreateReplicaRequest, all []*recordpb.Volume, size int64,
) error {
	c := f.g.Config()
	f.log = layout.Spec{
		Name: layout.FreeName(c, f.config.Name, "srl"), Length: cmp.Or(q.LogSize, layout.UsualLog(size)),
		Rules: safestRules(all), NoChecksums: true, // batches have their own
	}
	if proto.Size(q.LogRules) > 0 {
		f.log.Rules = f.g.logRules(proto.CloneOf(c), f.log, records.RulesOf(q.LogRules), f.log.Rules.Mirrors)
	}
	if q.Log != "" {
		list, err := records.VolumesNamed(c, []string{q.Log})
		if err != nil {
			return err
		}
		v := list[0]
		if q.LogSize != 0 || proto.Size(q.LogRules) > 0 || slices.Contains(all, v) {
			return invalid("a volume that becomes the log keeps its size and its disks, and is not replicated")
		}
		if v.Attached || v.Tracking != nil || len(v.Listeners)+len(f.g.Users.OpenUses(ctx, list)) > 0 {
			f.addMismatch(fmt.Errorf("volume %s is attached, in use or has snapshots, so it can't become the log",
				v.Name))
		}
		f.addMismatch(cmp.Or(checkReplicable(c, v), records.CheckNotInSet(c, v)))
		f.former = v
		f.log.Name = v.Name
		f.log.Length = v.Length
		f.log.Rules = proto.CloneOf(v.Rules)
		f.log.Rules.Disks = records.DisksUnder(c, v)
	}
	f.config.LogSize = f.log.Length
	return nil
}

// describeCreation says in words how a volume is created.
func describeCreation(c *recordpb.Group, kind string, v *recordpb.Volume) string {
	return fmt.Sprintf("create %s %s/%s of %s (%s) on %s", kind, c.Name, v.Name, layout.Bytes(v.Length),
		v.Rules.GetLayout(), strings.Join(records.DisksUnder(c, v), ", "))
}

func (f *replicaCreation) apply(next *recordpb.Group) (*recordpb.Volume, error) {
	log, err := layout.Create(f.g.Space.Allocatable(next, nil), f.log, f.g.m.FreshID)
	if err != nil {
		return nil, fmt.Errorf("log %s: %w", f.log.Name, err)
	}
	f.config.LogSize = log.Length
	if f.former != nil {
		log.Rules.Disks = f.former.Rules.Disks
	}
	log.Replica = &recordpb.Replica{Config: proto.CloneOf(f.config), Founding: true}
	next.Volumes = append(next.Volumes, log)
	return log, bind(next, log, f.config.Volumes)
}

func (f *replicaCreation) decide(ctx context.Context, why records.Cause) error {
	g := f.g
	if f.former != nil { // its space is not free before iod has let go of it
		err := g.Edit(ctx, why, false, records.EditEach([]*recordpb.Volume{f.former},
			func(next *recordpb.Group, v *recordpb.Volume) error { records.DropVolume(next, v); return nil }))
		if err != nil {
			return err
		}
	}
	err := g.Edit(ctx, why, false, func(next *recordpb.Group) error {
		log, err := f.apply(next)
		if err != nil {
			return err
		}
		return g.Space.Blank(ctx, next, nil, log)
	})
	if r, ok := g.replicaWith(f.config.Id); ok {
		r.await(ctx, calls.DefaultTimeout, func(s *replicapb.State) bool {
			return s.GetRole() == rolePrimary && !s.Starting
		})
	}
	return err
}

func (s replicaService) AddSecondary(ctx context.Context, q *v1.AddSecondaryRequest) (*v1.AddSecondaryResponse, error) {
	m := &v1.AddSecondaryResponse{}
	return m, s.withReplica(q, func(r Replica) error {
		live, err := r.primaryState(ctx)
		if err != nil {
			return err
		}
		c := &enrollment{
			g: r.g, config: proto.CloneOf(r.Config()), mirrors: safestRules(r.Bound()).Mirrors,
			epoch: live.End.GetEpoch(),
		}
		c.admit(q.Secondary)
		if len(c.requests) == 0 {
			return refuseAll(c.mismatches)
		}
		member := layout.MemberNamed(c.config, c.requests[0].Site)
		add := func(_ *recordpb.Group, log *recordpb.Volume) error {
			if all := withoutBunkers(log.Replica.Config.Members); len(all) == 1 && !isBunker(member) {
				all[0].Settings = member.Settings
			}
			addMember(log.Replica.Config, proto.CloneOf(member))
			return nil
		}
		rehearsed, err := r.g.Draft(r.revised(live, add))
		if err != nil {
			return err
		}
		c.config = layout.ByID(rehearsed.Next, r.id).Replica.Config
		why := records.ByCaller(ctx, "replica add "+member.Name+" to "+r.name)
		if err := c.run(ctx, q.DryRun, func() error { return r.reconfigure(ctx, why, add) }); err != nil {
			return err
		}
		m.Actions = c.actions
		m.Notes = c.notes
		if !q.DryRun {
			m.Replica = r.info(ctx)
		}
		return nil
	})
}
