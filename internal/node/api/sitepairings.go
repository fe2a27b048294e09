package api

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/node/sitenet"
)

// pairingsWith finds the disk groups that trust a site. They have their own keys, and so outlast the cluster's trust.
func (s *server) pairingsWith(ctx context.Context, site *v1.GlobalSite) (all []*v1.LeftPairing, incomplete bool) {
	b, ok := s.b.(VolumeBackend)
	if !ok {
		return nil, false
	}
	ctx, cancel := context.WithTimeout(ctx, voldPatience)
	defer cancel()
	vold := b.Vold()
	sites := apiclient.NewSiteService(vold, voldURL)
	paired, err := sites.List(ctx, &v1.ListSitesRequest{})
	if err != nil {
		return nil, !errors.Is(err, fs.ErrNotExist) // a node without vold has no volumes
	}
	for _, p := range paired.GetSites() {
		if !p.GetLocal() && (p.GetName() == site.GetName() || shareHost(p.GetAddresses(), site.GetAddresses())) {
			all = append(all, &v1.LeftPairing{DiskGroup: p.GetGroup(), Site: p.GetName(), Replicas: p.GetReplicas()})
		}
	}
	// The list has left out the disk groups whose master is missing or silent.
	shared, err := apiclient.NewDiskGroupService(vold, voldURL).ShowCluster(ctx, &v1.ShowVolumeClusterRequest{})
	for _, g := range shared.GetGroups() {
		if _, err := sites.List(ctx, &v1.ListSitesRequest{Group: g.GetName()}); err != nil {
			return all, true
		}
	}
	return all, err != nil
}

// shareHost recognises a site that a disk group knows by another name.
func shareHost(ours, theirs []string) bool {
	hostOf := func(address string) string {
		host, _, _ := net.SplitHostPort(sitenet.Endpoint(address))
		return host
	}
	return slices.ContainsFunc(ours, func(a string) bool {
		return slices.ContainsFunc(theirs, func(b string) bool { return hostOf(a) == hostOf(b) })
	})
}
