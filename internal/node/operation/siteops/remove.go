package siteops

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// Remove is holdfast site remove. It ends replication with the site, the pairings, and at last the cluster's trust.
// No trouble of a disk group keeps that trust alive: the result names what is left.
var Remove = operation.Define("site-remove", planRemoval)

const (
	stepDistrust = "distrust"
	// hangsAfter: a volume manager that has been silent for so long is not asked again.
	hangsAfter = 10 * time.Second
)

type removal struct {
	*operation.Env
	plan *operation.Plan
	site string
}

func planRemoval(ctx context.Context, e *operation.Env, q *v1.RemoveClusterRequest) (*operation.Plan, error) {
	site := q.GetName()
	r := &removal{Env: e, site: site, plan: &operation.Plan{Title: "remove site " + site, Lock: "site/" + site}}
	if !e.Begun(stepDistrust) {
		if err := r.check(ctx); err != nil {
			return nil, err
		}
		began := e.Now()
		err := r.planPairings(ctx)
		if err != nil && e.Now().Sub(began) < hangsAfter {
			return nil, err
		}
	}
	r.plan.Step(stepDistrust, "end the trust in site "+site, r.distrust)
	return r.plan, nil
}

// check refuses what the last step would, before any replica is changed.
func (r *removal) check(ctx context.Context) error {
	global, err := operation.Ask[v1.ListGlobalResponse](ctx, r.Cluster, &v1.ListGlobalRequest{})
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(global.Sites, func(s *v1.GlobalSite) bool { return s.Name == r.site && !s.Local }) {
		return operation.Refuse(errcode.NotFound, "", "there is no other site %s: holdfast site list shows all", r.site)
	}
	for _, g := range global.Groups {
		if slices.ContainsFunc(g.Sites, func(at *v1.GroupAtSite) bool { return at.Site == r.site }) {
			return refusal("", "group %s has %s on its clusterList: take it off first", g.Name, r.site)
		}
	}
	return nil
}

// isInterruption says whether asking again may help. The removal goes on after any other error of a volume manager.
func isInterruption(ctx context.Context, err error) bool {
	return err != nil && ctx.Err() != nil || operation.HasCode(err, errcode.Unknown)
}

// planPairings goes by the site's name. A pairing that only shares an address with it may be that of another.
func (r *removal) planPairings(ctx context.Context) error {
	paired, err := operation.Ask[v1.ListSitesResponse](ctx, r.Volumes, &v1.ListSitesRequest{})
	if isInterruption(ctx, err) {
		return err
	}
	for _, pairing := range paired.GetSites() {
		if pairing.Local || pairing.Name != r.site {
			continue
		}
		if err := r.planPairing(ctx, pairing); err != nil {
			return err
		}
	}
	return nil
}

func (r *removal) planPairing(ctx context.Context, pairing *v1.SiteInfo) error {
	isNeeded := false
	for _, name := range pairing.Replicas {
		name = path.Join(pairing.Group, name)
		replica, err := showReplica(ctx, r.Env, name)
		if isInterruption(ctx, err) {
			return err
		}
		if why := whyReplicaStays(replica, r.site); why != "" {
			r.plan.Note("Replica %s stays as it is, because %s.", name, why)
			isNeeded = true
			continue
		}
		r.planReplica(replica, pairing)
	}
	if !isNeeded {
		q := &v1.UnpairSiteRequest{Group: pairing.Group, Site: r.site, Force: true}
		r.try("unpair/"+q.Group, "unpair disk group "+q.Group, r.Volumes, q, &v1.UnpairSiteResponse{})
	}
	return nil
}

func memberAt(replica *v1.ReplicaInfo, site string) *v1.ReplicaMember {
	for _, m := range slices.Concat(replica.GetMembers(), replica.GetBunkers()) {
		if m.Site == site {
			return m
		}
	}
	return nil
}

// whyReplicaStays says why a person has to decide how a replica parts from a site; empty: no data depend on that.
func whyReplicaStays(replica *v1.ReplicaInfo, site string) string {
	switch {
	case replica == nil || replica.Role == states.RoleUnknown:
		return "it does not work now"
	case replica.Provisional || memberAt(replica, site).GetConflict() != nil:
		return "it waits for an election"
	case replica.Role == states.RolePrimary:
		return ""
	case replica.Primary != site:
		return "only its Primary, site " + replica.Primary + ", can change it"
	case len(replica.Members)+len(replica.Bunkers) > 1:
		return "site " + site + " is its Primary, and it has further members"
	case !replica.Usable:
		return "site " + site + " is its Primary, and the copy here is not usable"
	}
	return ""
}

func (r *removal) planReplica(replica *v1.ReplicaInfo, pairing *v1.SiteInfo) {
	name := nameOf(replica)
	step := "replica/" + name
	if replica.Role == states.RolePrimary {
		r.plan.Note("Site %s gets no more writes of replica %s, and no flush waits for it. It keeps its volumes.",
			r.site, name)
		q := &v1.RemoveSecondaryRequest{Group: replica.Group, Replica: replica.Name, Site: r.site, Force: true}
		r.try(step, "take site "+r.site+" out of replica "+name, r.Volumes, q, &v1.RemoveSecondaryResponse{})
		return
	}
	r.plan.Note("Site %s is the Primary of replica %s. The volumes here stay, and get no more of its writes. "+
		"Remove the replica's resources here.", r.site, name)
	if memberAt(replica, r.site).GetConnected() {
		// If this site only left, a Primary with a synchronous link could fail all its writes.
		primary := r.At(operation.Target{Site: r.site, Volumes: true})
		q := &v1.RemoveSecondaryRequest{Group: pairing.RemoteGroup, Replica: replica.Name, Site: replica.Site}
		r.try(step, "have site "+r.site+" take this one out of replica "+name, primary, q,
			&v1.RemoveSecondaryResponse{})
		return
	}
	r.plan.Note("Replica %s is not connected to its Primary, so the volumes here may lack the last writes.", name)
	q := &v1.DeleteReplicaRequest{Group: replica.Group, Replica: replica.Name, Force: true}
	r.try(step, "delete this site's part of replica "+name, r.Volumes, q, &v1.DeleteReplicaResponse{})
}

// noted is an answer with sentences for people.
type noted interface {
	proto.Message
	GetNotes() []string
}

// try adds a step of one call, whose failure is only told.
func (r *removal) try(name, title string, vold operation.Daemon, q proto.Message, answer noted) {
	r.plan.Step(name, title, func(ctx context.Context) error {
		err := vold(ctx, q, answer)
		if isInterruption(ctx, err) {
			return err
		}
		if err != nil {
			r.Say("Could not %s: %v", title, err)
		}
		for _, note := range answer.GetNotes() {
			r.Say("%s", note)
		}
		return nil
	})
}

func (r *removal) distrust(ctx context.Context) error {
	m, err := operation.Ask[v1.RemoveClusterResponse](ctx, r.Cluster, &v1.RemoveClusterRequest{Name: r.site})
	if r.Resumed() && operation.HasCode(err, errcode.NotFound) { // the first answer is lost
		m, err = &v1.RemoveClusterResponse{Incomplete: true}, nil
	}
	if err == nil {
		r.Say("If site %s goes on, run holdfast site remove there too.", r.site)
		r.Conclude(m, "%s", removalText(r.site, m))
	}
	return err
}

func removalText(site string, m *v1.RemoveClusterResponse) string {
	text := "site " + site + " is removed"
	if len(m.GetPairings()) > 0 || m.GetIncomplete() {
		text += " from the cluster, but:"
	}
	for _, p := range m.GetPairings() {
		for _, replica := range p.GetReplicas() {
			text += fmt.Sprintf("\n  it is still a member of replica %s/%s: at the Primary, run holdfast replica "+
				"remove %[1]s/%[2]s --site SECONDARY", p.GetDiskGroup(), replica)
		}
		text += fmt.Sprintf("\n  disk group %s is still paired with it: run holdfast replica unpair %[1]s %s",
			p.GetDiskGroup(), p.GetSite())
	}
	if m.GetIncomplete() {
		text += "\n  some disk groups did not answer, and may still replicate to it: see holdfast replica sites"
	}
	return text
}
