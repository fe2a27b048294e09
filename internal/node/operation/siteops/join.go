package siteops

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/sitenet"
)

// Join is holdfast site join with a token. It also pairs the disk groups that the token names.
var Join = operation.Define("site-join", planJoin)

func planJoin(ctx context.Context, e *operation.Env, q *v1.JoinClusterRequest) (*operation.Plan, error) {
	token, err := sitenet.ParseToken(q.GetToken())
	if err != nil {
		return nil, operation.Refuse(errcode.BadRequest, "holdfast site join at the other site prints one", "%v", err)
	}
	other, groups := token.GetName(), slices.Sorted(maps.Keys(token.GetReplicaTokens()))
	p := &operation.Plan{Title: "join site " + other, Lock: "site/" + other}
	var here string
	p.StepAgain("join", "exchange the keys of the clusters", func(ctx context.Context) error {
		m, err := operation.Ask[v1.JoinClusterResponse](ctx, e.Cluster, q)
		if err != nil {
			return err
		}
		here = m.GetLocal().GetName()
		lines := []string{here + " has joined " + other}
		for _, group := range groups {
			lines = append(lines, "disk group "+group+" is paired with "+other)
		}
		e.Conclude(m, "%s", strings.Join(lines, "\n"))
		return nil
	})
	for _, group := range groups {
		if err := operation.Tell(ctx, e.Volumes, &v1.ListSitesRequest{Group: group}); err != nil {
			return nil, fmt.Errorf("the token pairs disk group %s: %w", group, err)
		}
		p.Step("pair/"+group, "pair disk group "+group, func(ctx context.Context) error {
			err := operation.Tell(ctx, e.Volumes, &v1.PairSiteRequest{
				Group: group, Site: ReplicaSite(here, q.Addresses), Token: token.ReplicaTokens[group],
			})
			if err == nil {
				return nil
			}
			const next = "repair that, and repeat this command with the same token"
			return operation.Refuse(operation.ErrorOf(err).Code, next,
				"%s has joined %s, but disk group %s is not paired: %v", here, other, group, err)
		})
	}
	return p, nil
}

// ReplicaSite is what a disk group calls itself: the cluster's name, and its hosts with the replicas' own port.
func ReplicaSite(cluster string, addresses []string) *v1.SiteIdentity {
	site := &v1.SiteIdentity{Name: cluster}
	for _, address := range addresses {
		endpoint := sitenet.Endpoint(address)
		site.Addresses = append(site.Addresses, strings.Trim(endpoint[:strings.LastIndex(endpoint, ":")], "[]"))
	}
	return site
}
