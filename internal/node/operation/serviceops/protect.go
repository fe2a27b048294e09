package serviceops

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/siteops"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// A protection lets another site stand by. Each step does only what is missing, so the same request finishes a run that
// has failed. The service has its clusterList here only when all else is made.
type protection struct {
	*run
	site  *v1.ServiceSite
	there *run
	// creation prepares the other site, and standby is the main group for it. Both are empty if it has the service.
	creation v1.CreateServiceRequest
	standby  v1.Group
	// automatic is the policy that both sites get.
	automatic bool
}

func planProtect(ctx context.Context, e *operation.Env, q *v1.ProtectServiceRequest) (*operation.Plan, error) {
	r, err := open(ctx, e, "protect", q.GetName())
	if err == nil {
		err = r.addProtection(ctx, q.GetSite(), q.GetAcceptRecipe())
	}
	if err != nil {
		return nil, err
	}
	if !r.result.GetChanged() {
		return r.concluded("%s is protected already; nothing was changed", r.name)
	}
	return r.concluded("site %s can take %s over%s", q.GetSite().GetName(), r.name,
		human.Either(r.decide("automatic", false), ", also by itself", " when a person says so"))
}

func (r *run) addProtection(ctx context.Context, site *v1.ServiceSite, acceptRecipe bool) error {
	name := site.GetName()
	if name == "" {
		return failure.Usage("name the other site")
	}
	p := &protection{run: r, site: site, there: r.at(name)}
	p.automatic = r.decide("automatic", site.GetAutomatic() || site.Automatic == nil && state.IsAutomatic(r.main))
	isNew := r.decide("is unprotected", r.otherSite() != name)
	if !isNew && !r.Resumed() {
		if err := p.checkSame(ctx); err != nil {
			return err
		}
	}
	if !r.decide("protects", isNew || p.automatic != state.IsAutomatic(r.main) || p.differsThere(ctx)) {
		if at := p.atSite(name); at.GetUnready()+at.GetNoTakeover() != "" {
			r.plan.Note("warning: site %s would not take over now: %s", name, cmp.Or(at.Unready, at.NoTakeover))
		}
		return nil
	}
	if !r.Resumed() {
		if err := p.check(ctx, acceptRecipe); err != nil {
			return err
		}
	}
	if err := cmp.Or(r.keep("creation", &p.creation), r.keep("standby", &p.standby)); err != nil {
		return err
	}
	if isNew {
		r.step("prepare", "prepare the nodes and disks of site "+name, p.prepare)
		r.step("pair", "pair the disk groups", r.withDisks(p.pair))
		r.step("replicate", "copy the data to site "+name, r.withDisks(p.replicate))
		r.step("split", "hand the disks to the group "+recipe.CarrierOf(r.name), p.split)
	}
	r.step("standby", "set up the groups at site "+name, p.applyThere)
	r.step("ticket", "let the sites agree on who runs it", p.applyHere)
	if isNew {
		r.step("site drill", "start an isolated copy at site "+name, p.drillThere)
	}
	return nil
}

// differsThere says whether the other site is known to have another policy, as after an interrupted unprotect.
func (p *protection) differsThere(ctx context.Context) bool {
	return p.there.read(ctx) == nil && state.IsAutomatic(p.there.main) != p.automatic
}

// keep makes a message what it was in the first plan (L2).
func (r *run) keep(key string, m proto.Message) error {
	text, err := protojson.Marshal(m)
	if err != nil {
		return err
	}
	return protojson.Unmarshal([]byte(r.Remember(key, string(text))), m)
}

func (p *protection) prepare(ctx context.Context) error {
	if p.creation.GetName() == "" {
		return nil
	}
	// The creation of an earlier attempt may still run there.
	return ofSite(p.site.Name, p.persistIfResumed(ctx, func() error { return p.there.carryOut(ctx, &p.creation) }))
}

func (p *protection) identity(site string) *v1.SiteIdentity {
	return siteops.ReplicaSite(site, named.Find(p.sites.GetSites(), site).GetAddresses())
}

// pair passes the disk group's token over the connection that the clusters trust.
func (p *protection) pair(ctx context.Context) error {
	if _, err := p.there.volume().Shared(ctx); err != nil {
		return ofSite(p.site.Name, err)
	}
	if paired, err := p.pairedSites(ctx); err != nil || slices.Contains(paired, p.site.Name) {
		return err
	}
	if err := p.readSites(ctx); err != nil {
		return err
	}
	invite := &v1.InviteSiteRequest{Group: p.name, Site: p.identity(p.site.Name)}
	invited, err := operation.Ask[v1.InviteSiteResponse](ctx, p.there.vold, invite)
	if err != nil {
		return ofSite(p.site.Name, err)
	}
	q := &v1.PairSiteRequest{Group: p.name, Site: p.identity(p.here()), Token: invited.GetToken()}
	return operation.Tell(ctx, p.vold, q)
}

// logSize leaves most of the free room of a small service to its snapshots.
func logSize(data int64) int64 { return min(max(data/10/rounding*rounding, 16<<20), 16<<30) }

func (p *protection) replicate(ctx context.Context) error {
	m, err := p.mirror(ctx)
	if err != nil {
		return err
	}
	theirs, err := p.there.volume().Shared(ctx) // no group imports it yet after a power cut
	if err != nil {
		return ofSite(p.site.Name, err)
	}
	// Its log needs the disks of all nodes, and one of them may be on its way back.
	if err := p.persist(ctx, func() error { return p.createReplica(ctx, m, theirs) }); err != nil {
		return err
	}
	if err := p.awaitReplicated(ctx, p.site.Name); err != nil {
		return err
	}
	// The tags say that the volume has data, which no later creation may format.
	tags := withoutBackups(m.data.GetTags()) // the results of this site are not those of the other
	tags[recipe.TagCopyOf] = m.GetId()
	if err := p.there.tag(ctx, tags); err != nil {
		return ofSite(p.site.Name, err)
	}
	if err := ShareBackups(ctx, p.vold, p.there.vold, p.name); err != nil {
		return ofSite(p.site.Name, err)
	}
	return ofSite(p.site.Name, operation.Tell(ctx, p.there.vold, &v1.AttachVolumeRequest{Volume: p.volume().Name}))
}

func (s *service) tag(ctx context.Context, tags map[string]string) error {
	return operation.Tell(ctx, s.vold, &v1.SetVolumeRequest{Volume: s.volume().Name, Tags: tags})
}

func (p *protection) createReplica(ctx context.Context, ours mirror, theirs *v1.SharedVolume) error {
	replica, err := p.replica(ctx)
	if err != nil || memberAt(replica, p.site.Name) != nil {
		return err
	}
	if err := p.mayOverwrite(theirs, ours); err != nil {
		return err
	}
	stays, err := p.makeWayForKey(ctx, ours, theirs)
	if stays {
		err = p.growKeptCopy(ctx, ours)
	}
	if err != nil {
		return ofSite(p.site.Name, err)
	}
	secondary := &v1.NewSecondary{Site: p.site.Name, Existing: stays,
		Settings: &v1.ReplicaSettings{Synchronous: proto.String("override")}}
	if !stays {
		group, err := p.there.volume().Group(ctx)
		if err != nil {
			return ofSite(p.site.Name, err)
		}
		secondary.Rules = &v1.VolumeRules{Mirrors: uint32(len(group.GetFree())), Apart: []string{"host"}}
	}
	if replica != nil {
		q := &v1.AddSecondaryRequest{Group: p.name, Replica: recipe.VolumeName, Secondary: secondary}
		return operation.Tell(ctx, p.vold, q)
	}
	return operation.Tell(ctx, p.vold, &v1.CreateReplicaRequest{Group: p.name, Volumes: []string{recipe.VolumeName},
		LogSize: logSize(ours.data.GetSize()), Secondaries: []*v1.NewSecondary{secondary}})
}

// growKeptCopy changes only the volume, since the replica overwrites all that is in it.
func (p *protection) growKeptCopy(ctx context.Context, ours mirror) error {
	theirs, err := p.theirMirror(ctx)
	if err != nil {
		return err
	}
	if theirs.data.GetSize() >= ours.data.GetSize() {
		return nil
	}
	return operation.Tell(ctx, p.there.vold, &v1.ResizeVolumeRequest{Volume: p.volume().Name, Size: ours.data.GetSize()})
}

// split brings the new parts online beside the running service, which only then begins to need them.
func (p *protection) split(ctx context.Context) error {
	err := p.applyGroups(ctx, func() []*v1.Group {
		if p.carrier() != nil {
			return nil
		}
		main := proto.CloneOf(p.main)
		return []*v1.Group{main, recipe.Split(main)}
	})
	if err != nil {
		return err
	}
	if err := p.persist(ctx, func() error { return p.startCarrier(ctx) }); err != nil {
		return err
	}
	return p.persist(ctx, func() error {
		if err := p.settle(ctx); err != nil {
			return err
		}
		return p.setResource(ctx, recipe.RoleOf(p.name), p.info.GetNode(), true)
	})
}

// startCarrier on the node that has the disk group.
func (r *run) startCarrier(ctx context.Context) error {
	g, err := r.volume().Group(ctx)
	if err != nil {
		return err
	}
	q := &v1.OnlineGroupRequest{Group: recipe.CarrierOf(r.name), Node: g.GetMaster()}
	return order[v1.OnlineGroupResponse](ctx, r, q)
}

func (p *protection) makeGlobal(main *v1.Group) error {
	recipe.Tie(main)
	if len(main.ClusterList) == 0 {
		main.ClusterList = []string{p.here(), p.site.Name}
	}
	main.ClusterFailOverPolicy = proto.String(human.Either(p.automatic, "auto", "manual"))
	return nil
}

// applyThere starts nothing but the carrier: the group has its clusterList from the first moment.
func (p *protection) applyThere(ctx context.Context) error {
	err := p.there.readIfThere(ctx)
	switch {
	case err != nil:
	case p.there.main != nil:
		err = p.there.edit(ctx, p.makeGlobal)
	case p.standby.GetName() == "":
		err = failure.Conflict("somebody has deleted %s meanwhile", p.name)
	default:
		err = p.there.applyGroups(ctx, p.standbyGroups)
	}
	if err == nil {
		err = p.persist(ctx, func() error { return p.there.startCarrier(ctx) })
	}
	if err == nil { // it may take over from now on, and then have the only data
		err = p.there.tag(ctx, map[string]string{recipe.TagCopyOf: ""})
	}
	return ofSite(p.site.Name, err)
}

func (p *protection) standbyGroups() []*v1.Group {
	main := proto.CloneOf(&p.standby)
	main.Service.GrowLimit = p.main.GetService().GetGrowLimit()
	delete(main.Service.Parameters, versionParameter)
	if from := p.main.GetService().GetParameters()["from"]; from != "" {
		main.Service.Parameters["from"] = from
	}
	carrier := recipe.Split(main)
	_ = p.makeGlobal(main) // it never fails
	return []*v1.Group{main, carrier}
}

func (p *protection) applyHere(ctx context.Context) error {
	if err := p.edit(ctx, p.makeGlobal); err != nil {
		return err
	}
	return p.persist(ctx, func() error {
		err := p.readSites(ctx)
		at := p.atSite(p.site.Name)
		if err != nil || at.GetCurrent() && at.GetUnready() == "" && at.GetTakesOver() == p.automatic {
			return err
		}
		why := cmp.Or(at.GetUnready(), at.GetNoTakeover(), "it has not answered yet")
		return failure.Conflict("site %s is not ready: %s", p.site.Name, why).Then("see holdfast site ready")
	})
}

func (p *protection) drillThere(ctx context.Context) error {
	var drill *v1.SiteDrill
	err := p.persistIfResumed(ctx, func() error {
		begun, err := operation.Ask[v1.DrillSiteResponse](ctx, p.there.cluster, &v1.DrillSiteRequest{Group: p.name})
		drill = begun.GetDrill()
		return err
	})
	if operation.HasCode(err, errcode.Conflict) { // as for a unit, which a person must allow in a drill
		p.Say("warning: no drill has tried site %s: %v", p.site.Name, err)
		return nil
	}
	if err != nil {
		return ofSite(p.site.Name, err)
	}
	err = p.Until(ctx, func() (bool, error) {
		list, err := operation.Ask[v1.ListDrillsResponse](ctx, p.there.cluster, &v1.ListDrillsRequest{Group: p.name})
		for _, d := range list.GetDrills() {
			if d.GetNumber() == drill.GetNumber() {
				drill = d
			}
		}
		return drill.GetState() != state.DrillRunning, err
	})
	if err == nil && drill.GetState() != state.DrillPassed {
		return operation.Refuse(errcode.Failed, "repair that, and run holdfast site drill "+p.name,
			"site %s has the data, but has not passed its drill: %s", p.site.Name, drill.GetMessage())
	}
	return err
}
