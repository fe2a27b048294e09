package serviceops

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

// What a service knows of its other site.

// here is the name of this site.
func (s *service) here() string { return s.cfg.GetCluster().GetName() }

// carrier is the group that has a protected service's disks; nil: it has none.
func (s *service) carrier() *v1.Group {
	g := named.Find(s.cfg.GetGroups(), recipe.CarrierOf(s.name))
	if named.Find(g.GetResources(), s.name+"-replica") == nil {
		return nil
	}
	return g
}

// otherSite is empty unless the service is protected.
func (s *service) otherSite() string {
	others := without(s.main.GetClusterList(), s.here())
	if len(others) != 1 || s.carrier() == nil {
		return ""
	}
	return others[0]
}

func (s *service) readSites(ctx context.Context) (err error) {
	s.sites, err = operation.Ask[v1.ListGlobalResponse](ctx, s.cluster, &v1.ListGlobalRequest{})
	return err
}

func (s *service) holder() string { return apiview.GlobalGroup(s.sites, s.name).GetHolder() }

func (s *service) atSite(site string) *v1.GroupAtSite {
	for _, at := range apiview.GlobalGroup(s.sites, s.name).GetSites() {
		if at.GetSite() == site {
			return at
		}
	}
	return nil
}

// standsBy: the other site has the ticket.
func (s *service) standsBy() bool { return s.otherSite() != "" && s.holder() == s.otherSite() }

func (s *service) requireTicket() error {
	if s.standsBy() {
		return failure.Conflict("site %s has %s, and this one stands by", s.holder(), s.name).
			Then("give the command on a node of site " + s.holder())
	}
	return nil
}

func (s *service) isConnected(site string) bool {
	return named.Find(s.sites.GetSites(), site).GetConnected()
}

func (s *service) requireOtherSite() error {
	if !s.isConnected(s.otherSite()) {
		return failure.Conflict("this must reach site %s too, which does not answer", s.otherSite()).
			Then("wait for it; if it is gone for good, run holdfast service unprotect " + s.name + " --force")
	}
	return nil
}

// at returns the run as it acts at another site. It has read nothing yet.
func (r *run) at(site string) *run {
	there := *r
	there.service = &service{name: r.name, cluster: r.Site(site),
		vold: r.At(operation.Target{Site: site, Volumes: true})}
	return &there
}

// readIfThere leaves main nil if the site lacks the service.
func (s *service) readIfThere(ctx context.Context) error {
	if err := s.read(ctx); !operation.HasCode(err, errcode.NotFound) {
		return err
	}
	return nil
}

// ofSite says where an error comes from.
func ofSite(site string, err error) error {
	if err == nil {
		return nil
	}
	e := operation.ErrorOf(fmt.Errorf("site %s: %w", site, err))
	if e.Next != "" { // typed here, its advice would hit the wrong site
		e.Next = "at site " + site + ": " + e.Next
	}
	e.Faults = slices.Clone(e.Faults)
	for i, fault := range e.Faults {
		e.Faults[i] = "at site " + site + ": " + fault
	}
	return e
}

// replica of the data; nil: there is none.
func (s *service) replica(ctx context.Context) (*v1.ReplicaInfo, error) {
	list, err := operation.Ask[v1.ListReplicasResponse](ctx, s.vold, &v1.ListReplicasRequest{Group: s.name})
	return named.Find(list.GetReplicas(), recipe.VolumeName), err
}

func memberAt(replica *v1.ReplicaInfo, site string) *v1.ReplicaMember {
	for _, m := range replica.GetMembers() {
		if m.GetSite() == site {
			return m
		}
	}
	return nil
}

func follows(m *v1.ReplicaMember) bool {
	return m.GetConnected() &&
		slices.Contains([]string{states.LinkReplicating, states.LinkResynchronising}, m.GetState())
}

// pairedSites are those that the disk group trusts.
func (s *service) pairedSites(ctx context.Context) ([]string, error) {
	list, err := operation.Ask[v1.ListSitesResponse](ctx, s.vold, &v1.ListSitesRequest{Group: s.name})
	return named.Names(slices.DeleteFunc(list.GetSites(), (*v1.SiteInfo).GetLocal)), err
}

// awaitReplicated waits until a site's copy is usable, and has all that is written by now.
func (r *run) awaitReplicated(ctx context.Context, site string) error {
	first, err := r.replica(ctx)
	if err != nil {
		return err
	}
	followed := r.Now()
	return r.Until(ctx, func() (bool, error) {
		now, err := r.replica(ctx)
		m := memberAt(now, site)
		if follows(m) {
			followed = r.Now()
		} else if err == nil && r.Now().Sub(followed) > patience {
			err = failure.Conflict("the copy at site %s does not go on: %s", site, m.GetSummary()).
				Then("see holdfast replica status")
		}
		r.Show(m.GetSummary())
		applied := now.GetPosition() - m.GetBehindBytes() - m.GetUnapplied()
		return follows(m) && m.GetUsable() && applied >= first.GetPosition(), err
	})
}

// describeSite goes by this site's own records, so it also answers while the other one is lost.
func (s *service) describeSite(shown *v1.ShowServiceResponse) {
	if s.otherSite() == "" {
		return
	}
	shown.Document.Sites = []*v1.ServiceSite{{Name: s.otherSite(), Automatic: proto.Bool(state.IsAutomatic(s.main))}}
	if s.standsBy() {
		shown.Notes = append(shown.Notes, "Site "+s.holder()+" has it now, and this one stands by.")
	}
}
