package serviceops

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// A parting ends a protection, also one that is half made. The service goes on here.
type parting struct {
	*run
	site  string
	there *run
	// alone: the other site does not answer.
	alone bool
}

func planUnprotect(ctx context.Context, e *operation.Env, q *v1.UnprotectServiceRequest) (*operation.Plan, error) {
	r, err := open(ctx, e, "end the protection of", q.GetName())
	if err == nil && !e.Resumed() {
		err = r.checkParting(ctx, q.GetForce())
	}
	if err != nil {
		return nil, err
	}
	site := r.Remember("site", "")
	if site == "" {
		return r.concluded("no other site protects %s; nothing was changed", r.name)
	}
	p := &parting{run: r, site: site, there: r.at(site), alone: r.decide("alone", false)}
	r.step("ticket", "keep it at this site", p.keepHere)
	if !p.alone {
		r.step("disarm", "keep site "+site+" from starting it", p.disarm)
	}
	r.step("unsplit", "take the disks back from the group "+recipe.CarrierOf(r.name), p.unsplit)
	if !p.alone {
		r.step("mark", "note at site "+site+" whose copy it has", r.withDisks(p.markCopy))
	}
	r.step("unpair", "end the replication", r.withDisks(p.unpair))
	if p.alone {
		return r.concluded("%s is no longer protected. Site %s must not start its old copy", r.name, site)
	}
	r.step("delete", "delete the service at site "+site+", and keep its data", p.deleteThere)
	return r.concluded("%s is no longer protected. holdfast site run %s service delete %[1]s --erase erases the copy",
		r.name, site)
}

// checkParting remembers the other site, and whether that answers.
func (r *run) checkParting(ctx context.Context, force bool) error {
	if r.storage() != recipe.Files {
		return nil
	}
	if state.IsGlobal(r.main) && r.otherSite() == "" {
		return failure.Conflict("the sites of %s were set up by hand", r.name).Then("see docs/tasks/sites.md")
	}
	if r.info.GetFrozen() || len(r.info.GetActiveOn()) == 0 { // a parting that has failed may have left a part running
		return cmp.Or(r.mayPause(), r.requireOnline())
	}
	paired, err := r.pairedSites(ctx)
	if err != nil || len(paired) == 0 {
		return err
	}
	if len(paired) > 1 {
		return failure.Conflict("%s is paired with %s", r.name, human.List(paired)).
			Then("first remove the sites that were added by hand, with holdfast replica remove and unpair")
	}
	if err := r.readSites(ctx); err != nil {
		return err
	}
	site := r.Remember("site", paired[0])
	if r.decide("alone", !r.isConnected(site)) && !force {
		return failure.Conflict("site %s does not answer", site).Then("if it is gone for good, add --force")
	}
	return nil
}

func dropSites(main *v1.Group) {
	main.ClusterList, main.ClusterFailOverPolicy, main.SiteDrillAt = nil, nil, nil
}

// keepHere takes the clusterList off, which the cluster allows once the ticket is pinned.
func (p *parting) keepHere(ctx context.Context) error {
	err := p.edit(ctx, func(main *v1.Group) error {
		main.ClusterFailOverPolicy = nil
		return nil
	})
	if err != nil {
		return err
	}
	return p.persist(ctx, func() error {
		return p.edit(ctx, func(main *v1.Group) error {
			dropSites(main)
			recipe.Untie(main)
			return nil
		})
	})
}

func (p *parting) disarm(ctx context.Context) error {
	return ofSite(p.site, p.persist(ctx, func() error {
		if err := p.there.readIfThere(ctx); err != nil {
			return err
		}
		return p.there.applyGroups(ctx, func() []*v1.Group {
			if p.there.otherSite() != p.here() {
				return nil
			}
			main, carrier := proto.CloneOf(p.there.main), proto.CloneOf(p.there.carrier())
			dropSites(main)
			main.AutoStartList = nil
			carrier.Service = &v1.ServiceOrigin{Name: p.name} // so it is deleted with the service
			return []*v1.Group{main, carrier}
		})
	}))
}

// markCopy lets a later protection overwrite it. Data that the replica has not reached are no copy.
func (p *parting) markCopy(ctx context.Context) error {
	m, err := p.mirror(ctx)
	if err != nil {
		return err
	}
	if replica, err := p.replica(ctx); err != nil || memberAt(replica, p.site) == nil {
		return err
	}
	if _, err := p.there.volume().Shared(ctx); err != nil {
		return ofSite(p.site, err)
	}
	// A copy that goes stale must not make the newest backups of the service.
	tags := withoutBackups(map[string]string{recipe.TagCopyOf: m.GetId()})
	return ofSite(p.site, p.there.tag(ctx, tags))
}

func (p *parting) unsplit(ctx context.Context) error {
	if p.carrier() == nil {
		return nil
	}
	if err := p.settle(ctx); err != nil {
		return err
	}
	if err := p.setResource(ctx, recipe.RoleOf(p.name), p.info.GetNode(), false); err != nil {
		return err
	}
	err := p.applyGroups(ctx, func() []*v1.Group {
		main, carrier := proto.CloneOf(p.main), proto.CloneOf(p.carrier())
		recipe.Unsplit(main, carrier)
		return []*v1.Group{main, carrier}
	})
	if err != nil {
		return err
	}
	return p.persist(ctx, func() error { return p.removeCarrier(ctx) })
}

func (p *parting) removeCarrier(ctx context.Context) error {
	if err := p.readConfiguration(ctx, false); err != nil || p.carrier() == nil {
		return err
	}
	name := recipe.CarrierOf(p.name)
	if err := order[v1.OfflineGroupResponse](ctx, p.run, &v1.OfflineGroupRequest{Group: name}); err != nil {
		return err
	}
	rest := proto.CloneOf(p.cfg)
	rest.Groups = slices.DeleteFunc(rest.Groups, func(g *v1.Group) bool { return g.GetName() == name })
	return operation.Tell(ctx, p.cluster, &v1.ApplyRequest{Documents: rest, BaseRevision: rest.Revision, Prune: true})
}

func (p *parting) unpair(ctx context.Context) error {
	replica, err := p.replica(ctx)
	if replica != nil {
		q := &v1.DeleteReplicaRequest{Group: p.name, Replica: replica.Name, Force: p.alone}
		err = operation.Tell(ctx, p.vold, q)
	}
	if err != nil {
		return err
	}
	if paired, err := p.pairedSites(ctx); err != nil || !slices.Contains(paired, p.site) {
		return err
	}
	return operation.Tell(ctx, p.vold, &v1.UnpairSiteRequest{Group: p.name, Site: p.site, Force: p.alone})
}

// deleteThere deletes only what disarm has marked.
func (p *parting) deleteThere(ctx context.Context) error {
	return ofSite(p.site, p.persistIfResumed(ctx, func() error {
		if err := p.there.readIfThere(ctx); err != nil || p.there.carrier().GetService().GetName() != p.name {
			return err
		}
		if p.there.isShielded() {
			if err := p.there.unfreeze(ctx); err != nil {
				return err
			}
		}
		return p.there.carryOut(ctx, &v1.DeleteServiceRequest{Name: p.name})
	}))
}
