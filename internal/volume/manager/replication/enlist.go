package replication

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/scrub"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/trust"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/zeroing"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

// A provisioning gives a member the volumes that a configuration needs, in a copy of the records.
type provisioning struct {
	g    *Group
	next *recordpb.Group
	// rules of new volumes.
	rules *recordpb.Rules
	// fresh are volumes that are new or longer, each as it was (nil if it was not) and as it is.
	fresh               [][2]*recordpb.Volume
	mismatches, actions []string
	// lacksSpace is true if a mismatch is for lack of space. The plan may then work with fewer mirrors.
	lacksSpace bool
	// aside has a sentence for each volume that has got another name.
	aside []string
	// blocked are the names of volumes that need another name, and can't get one yet.
	blocked []string
	// decided is true if the Primary has made the configuration, and does not merely ask.
	decided bool
}

func (o *provisioning) addMismatch(what string, err error) {
	o.lacksSpace = o.lacksSpace || errors.Is(err, layout.ErrNoSpace)
	o.mismatches = append(o.mismatches, what+err.Error())
}

// withAdvice returns the mismatches, with what to type where room is lacking.
func (o *provisioning) withAdvice() []string {
	all := slices.Clone(o.mismatches)
	if o.lacksSpace {
		all[len(all)-1] += "; holdfast dg add-disk " + o.next.Name + " --init PATH adds room"
	}
	return all
}

// provision tries a plan with some mirrors, then with fewer. It returns the first try that has room, or the last. Rules
// that name their mirrors or a layout are taken as they are.
func (g *Group) provision(
	next *recordpb.Group, rules *recordpb.Rules, mirrors uint32, plan func(*provisioning),
) *provisioning {
	mirrors = min(max(mirrors, 1), layout.MaxMirrors)
	for ; rules.GetMirrors() == 0 && rules.GetLayout() == ""; mirrors-- {
		trial := &provisioning{g: g, next: proto.CloneOf(next), rules: withMirrors(rules, mirrors)}
		plan(trial)
		if !trial.lacksSpace || mirrors == 1 {
			rules = trial.rules
		}
	}
	o := &provisioning{g: g, next: next, rules: rules}
	plan(o)
	return o
}

func withMirrors(rules *recordpb.Rules, mirrors uint32) *recordpb.Rules {
	rules = proto.CloneOf(cmp.Or(rules, &recordpb.Rules{}))
	rules.Mirrors = mirrors
	return rules
}

// logRules give a log that has disks of its own as many mirrors as the volumes, or as fit on those disks.
func (g *Group) logRules(
	c *recordpb.Group, spec layout.Spec, wish *recordpb.Rules, mirrors uint32,
) *recordpb.Rules {
	if wish == nil || wish.Mirrors > 0 {
		return wish
	}
	for ; mirrors > 1; mirrors-- {
		spec.Rules = withMirrors(wish, mirrors)
		if _, err := layout.Create(g.Space.Allocatable(c, nil), spec, g.m.FreshID); err == nil {
			return spec.Rules
		}
	}
	return wish
}

func (o *provisioning) create(kind string, spec layout.Spec) *recordpb.Volume {
	spec.Rules = cmp.Or(spec.Rules, o.rules)
	v, err := layout.Create(o.g.Space.Allocatable(o.next, nil), spec, o.g.m.FreshID)
	if err != nil {
		o.addMismatch(fmt.Sprintf("%s %s of %s: ", kind, spec.Name, layout.Bytes(spec.Length)), err)
		return nil
	}
	v.ScrubSchedule = scrub.UsualSchedule(o.g.m.Date())
	o.fresh = append(o.fresh, [2]*recordpb.Volume{nil, v})
	o.next.Volumes = append(o.next.Volumes, v)
	o.actions = append(o.actions, describeCreation(o.next, kind, v))
	return v
}

func (o *provisioning) grow(v *recordpb.Volume, length int64) {
	if v.Length >= length {
		return
	}
	grown, err := layout.Resize(o.g.Space.Allocatable(o.next, v), v.Name, length)
	if err != nil {
		o.addMismatch(fmt.Sprintf("volume %s can't grow to %s: ", v.Name, layout.Bytes(length)), err)
		return
	}
	o.fresh = append(o.fresh, [2]*recordpb.Volume{proto.CloneOf(v), v})
	records.Overwrite(v, grown)
}

// provide what a configuration needs. A volume that is there is bound only if somebody has offered it.
func (o *provisioning) provide(log *recordpb.Volume, want *replicapb.Config, offered func(*recordpb.Volume) bool) {
	o.grow(log, want.LogSize)
	// The record decides: the log of a bunker may pass through configurations that do not name it.
	if layout.IsBunker(log.Replica.Config, o.next.Site.Name) {
		return
	}
	for _, x := range want.Volumes {
		if v := layout.BoundAs(o.next, log, x.Number); v != nil {
			o.grow(v, x.Length)
			continue
		}
		v := layout.Find(o.next, x.Name)
		switch {
		case v == nil:
			v = o.create("volume", layout.Spec{Name: x.Name, Length: x.Length})
			if v == nil {
				continue
			}
			v.BlockSize = max(v.BlockSize, x.BlockSize)
		case slices.Contains(o.blocked, v.Name):
			continue
		case !offered(v):
			o.addMismatch("", o.nameTaken(v))
			continue
		case checkReplicable(o.next, v) != nil:
			o.addMismatch("", checkReplicable(o.next, v))
			continue
		case checkSameKey(o.next, v, x) != nil:
			o.addMismatch("", checkSameKey(o.next, v, x))
			continue
		default:
			o.actions = append(o.actions, fmt.Sprintf("overwrite volume %s/%s where it differs", o.next.Name, v.Name))
			o.grow(v, x.Length)
		}
		if has := layout.BlockSize(o.next, v); has != x.BlockSize {
			o.addMismatch("", fmt.Errorf("volume %s has blocks of %d bytes there, and of %d at the Primary: use disks "+
				"with the Primary's block size", v.Name, has, x.BlockSize))
		}
		o.giveKey(log, v, x)
		v.Binding = &replicapb.Binding{Log: log.Id, Number: x.Number}
	}
}

// nameTaken by a volume that nobody has offered. Once the Primary has decided, it is too late to offer it.
func (o *provisioning) nameTaken(v *recordpb.Volume) error {
	rename := fmt.Sprintf("holdfast volume set %s/%s --name %s", o.next.Name, v.Name,
		layout.FreeName(o.next, v.Name, "old"))
	if v.Attached || len(v.Users) > 0 {
		rename = fmt.Sprintf("holdfast volume detach %s/%s and %s", o.next.Name, v.Name, rename)
	}
	if o.decided {
		return fmt.Errorf("group %s has a volume %s already: rename it with %s", o.next.Name, v.Name, rename)
	}
	return fmt.Errorf("group %s has a volume %s already: have it overwritten with --existing, or rename it there "+
		"with %s", o.next.Name, v.Name, rename)
}

// blank what is fresh, as the last step of an edit.
func (o *provisioning) blank(ctx context.Context) error {
	for _, pair := range o.fresh {
		if err := o.g.Space.Blank(ctx, o.next, pair[0], pair[1]); err != nil {
			return err
		}
	}
	return nil
}

// zeroNew zeroes the space of the new volumes ahead. The mismatch tells the Primary that this is still under way.
func (o *provisioning) zeroNew(ctx context.Context) (mismatch string, _ error) {
	var volumes []*recordpb.Volume
	for _, pair := range o.fresh {
		if pair[0] == nil && pair[1].Replica == nil {
			volumes = append(volumes, pair[1])
		}
	}
	err := o.g.Space.BlankAhead(ctx, volumes)
	if errors.As(err, new(calls.AwaitsZeroing)) {
		return err.Error(), nil
	}
	return "", err
}

// zeroGrowth of volumes, while the Primary zeroes its own. Then the log need not wait for that.
func (o *provisioning) zeroGrowth() {
	for _, pair := range o.fresh {
		places := layout.Fresh(pair[0], pair[1])
		if pair[0] != nil && pair[1].Replica == nil && layout.Total(places) > zeroing.AtOnce {
			o.g.Zeroes.Aside(&zeroing.Pending{Volume: pair[1].Name, Places: places})
		}
	}
}

// overwriteMismatches says why volumes that are here can't be overwritten by those of a Primary. With required they
// must be here.
func (g *Group) overwriteMismatches(
	ctx context.Context, want []*replicapb.Volume, required bool,
) (mismatches []string) {
	c := g.Config()
	var here []*recordpb.Volume
	for _, x := range want {
		v := layout.Find(c, x.Name)
		switch {
		case v == nil && required:
			mismatches = append(mismatches, fmt.Sprintf("group %s has no volume %s: create it there with holdfast "+
				"volume create %[1]s/%[2]s --size %dM", c.Name, x.Name, x.Length/layout.Unit))
		case v != nil && v.Length != x.Length:
			resize := fmt.Sprintf("holdfast volume resize %s/%s %dM", c.Name, v.Name, x.Length/layout.Unit)
			if v.Length > x.Length {
				resize += " --force"
			}
			mismatches = append(mismatches, fmt.Sprintf("volume %s has %s there, and %s at the Primary: %s there "+
				"makes them equal", v.Name, layout.Bytes(v.Length), layout.Bytes(x.Length), resize))
		}
		if v != nil {
			here = append(here, v)
		}
	}
	for _, use := range g.Users.OpenUses(ctx, here) {
		mismatches = append(mismatches, use+": unmount and detach it first")
	}
	return mismatches
}

// Enlist makes a member that sleeps until the caller confirms it: V18.
func (v siteCall) Enlist(ctx context.Context, q *sitepb.EnlistRequest) (*sitepb.EnlistResponse, error) {
	g := v.g
	sponsor, err := v.peer()
	if err != nil {
		return nil, err
	}
	if err := layout.CheckReplica(q.Config); err != nil {
		return nil, err
	}
	if site := g.Config().Site; !bytes.Equal(layout.MemberNamed(q.Config, sponsor.Name).GetKey(), sponsor.Key) ||
		!bytes.Equal(layout.MemberNamed(q.Config, site.Name).GetKey(), trust.PublicKey(site)) {
		return nil, invalid("the configuration does not name both sites as they are paired")
	}
	m := &sitepb.EnlistResponse{PlacesLog: true, KnowsBunkers: true, KnowsEncryption: true}
	keys, err := g.wrapSent(ctx, q.Config, q.Keys)
	if err != nil {
		m.Mismatches = []string{err.Error()}
		return m, nil
	}
	if q.Existing {
		m.Mismatches = g.overwriteMismatches(ctx, q.Config.Volumes, true)
	}
	// The caller has no such member, or it would not ask. So what an earlier try has left can go.
	forget := func(next *recordpb.Group) error {
		for _, log := range layout.ReplicaLogs(next) {
			if log.Replica.Sponsor == sponsor.Name && log.Replica.Config.Name == q.Config.Name {
				dropUnconfirmed(next, log)
			}
		}
		return nil
	}
	var o *provisioning
	enlist := func(next *recordpb.Group) error {
		o = g.provisionMember(next, sponsor.Name, q, keys)
		return refuseAll(slices.Concat(m.Mismatches, o.mismatches))
	}
	_, err = g.Draft(func(next *recordpb.Group) error { return errors.Join(forget(next), enlist(next)) })
	if o != nil {
		m.Mismatches = append(m.Mismatches, o.mismatches...)
		m.Actions = o.actions
	}
	if len(m.Mismatches) > 0 {
		return m, nil
	}
	if err != nil || q.DryRun && !q.ZeroAhead {
		return m, err
	}
	why := records.ByCaller(ctx, "replica create "+q.Config.Name)
	if err := g.Upkeep(ctx, "replica "+q.Config.Name+" was not created", forget); err != nil {
		return nil, err
	}
	pending, err := o.zeroNew(ctx)
	if pending != "" {
		m.Mismatches = []string{pending}
		m.Zeroing = true
	}
	if err != nil || m.Zeroing || q.DryRun {
		return m, err
	}
	return m, g.Edit(ctx, why, false, func(next *recordpb.Group) error {
		if err := enlist(next); err != nil {
			return err
		}
		return o.blank(ctx)
	})
}

func (g *Group) provisionMember(
	next *recordpb.Group, sponsor string, q *sitepb.EnlistRequest, keys []*recordpb.Encryption,
) *provisioning {
	var rules, logRules *recordpb.Rules
	if proto.Size(q.LogRules) > 0 {
		logRules = records.RulesOf(q.LogRules)
	}
	if proto.Size(q.Rules) > 0 {
		rules = records.RulesOf(q.Rules)
	}
	want := q.Config
	return g.provision(next, rules, q.Mirrors, func(o *provisioning) {
		for _, log := range layout.ReplicaLogs(o.next) {
			if c := log.Replica.Config; c.Name == want.Name || bytes.Equal(c.Id, want.Id) {
				o.addMismatch("", fmt.Errorf("group %s has a replica %s already: choose another name, or end it there "+
					"with holdfast replica delete %[1]s/%[2]s --force", o.next.Name, c.Name))
				return
			}
		}
		spec := layout.Spec{Name: layout.FreeName(o.next, want.Name, "srl"), Length: want.LogSize, NoChecksums: true}
		spec.Rules = g.logRules(o.next, spec, logRules, o.rules.Mirrors)
		log := o.create("log", spec)
		if log == nil { // the volumes may have more to object
			log = &recordpb.Volume{Id: g.m.FreshID(), Length: want.LogSize}
		}
		log.Replica = &recordpb.Replica{
			Config: forRecords(want), Sponsor: sponsor, JoinedTerm: want.Term, JoinedVersion: want.Version,
		}
		keepKeys(log, keys)
		o.provide(log, want, func(*recordpb.Volume) bool { return q.Existing })
		for _, pair := range o.fresh {
			if pair[0] == nil {
				log.Replica.Created = append(log.Replica.Created, pair[1].Id)
			}
		}
	})
}

// forRecords returns a configuration without the fields that only the log keeps.
func forRecords(c *replicapb.Config) *replicapb.Config {
	c = proto.CloneOf(c)
	for _, v := range c.Volumes {
		v.Uncopied = 0
		v.Grown = false
		v.Source = ""
		v.Lacking = 0
		v.Restorer = ""
		v.Torn = false
	}
	return c
}

// dropUnconfirmed removes a member that was never confirmed, with what was created for it. A volume that people have
// taken up stays.
func dropUnconfirmed(next *recordpb.Group, log *recordpb.Volume) {
	for _, v := range layout.Bound(next, log) {
		used := v.Attached || v.Tracking != nil || len(v.Users)+len(v.Listeners) > 0 ||
			records.CheckNotInSet(next, v) != nil
		v.Binding = nil
		if records.ContainsID(log.Replica.Created, v.Id) && !used {
			records.DropVolume(next, v)
		}
	}
	records.DropVolume(next, log)
}

// provisionFor gives a copy of the records all that a configuration needs.
func (r Replica) provisionFor(next *recordpb.Group, want *replicapb.Config, decided bool) *provisioning {
	return r.g.provision(next, nil, safestRules(r.Bound()).Mirrors, func(o *provisioning) {
		log := layout.ByID(o.next, r.id)
		o.decided = decided
		if decided {
			o.clearNames(log, want)
		}
		o.provide(log, want, func(v *recordpb.Volume) bool { return records.ContainsID(log.Replica.Offered, v.Id) })
	})
}

// Fit notes which volumes may be overwritten, and says what would keep this member from following its Primary.
func (v siteCall) Fit(ctx context.Context, q *sitepb.FitRequest) (*sitepb.FitResponse, error) {
	r, caller, err := v.replica(q.Config.GetId())
	if err != nil {
		return nil, err
	}
	if err := layout.CheckReplica(q.Config); err != nil {
		return nil, err
	}
	live, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	if live.Role != roleSecondary || live.Primary != "" && live.Primary != caller {
		return nil, refused("its Primary is site %s, not the caller", live.Primary)
	}
	m := &sitepb.FitResponse{KnowsEncryption: true}
	keys, err := r.g.wrapSent(ctx, q.Config, q.Keys)
	if err != nil {
		m.Mismatches = []string{err.Error()}
		return m, nil
	}
	if q.Existing && !r.isBunker() {
		added := slices.DeleteFunc(slices.Clone(q.Config.Volumes), func(x *replicapb.Volume) bool {
			return !slices.Contains(q.Added, x.Name)
		})
		m.Mismatches = r.g.overwriteMismatches(ctx, added, false)
	}
	offer := r.editing(func(next *recordpb.Group, log *recordpb.Volume) error {
		keepKeys(log, keys)
		offers := &log.Replica.Offered
		for _, name := range q.Added {
			if v := layout.Find(next, name); v != nil {
				*offers = slices.DeleteFunc(*offers, func(id []byte) bool { return bytes.Equal(id, v.Id) })
				if q.Existing {
					*offers = append(*offers, v.Id)
				}
			}
		}
		return nil
	})
	trial := proto.CloneOf(r.g.Config())
	if err := offer(trial); err != nil {
		return nil, err
	}
	o := r.provisionFor(trial, q.Config, false)
	m.Mismatches = append(m.Mismatches, o.mismatches...)
	if len(m.Mismatches) > 0 {
		return m, nil
	}
	pending, err := o.zeroNew(ctx) // now, or the log would have to wait for it
	if pending != "" {
		m.Mismatches = []string{pending}
		m.Zeroing = true
	}
	if err != nil || m.Zeroing {
		return m, err
	}
	o.zeroGrowth()
	return m, r.g.Upkeep(ctx, "site "+caller+" adds "+records.ShortList(q.Added)+" to replica "+r.name, offer)
}
