package siteplan

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
)

// callLimit is for one call. None of them waits for an operation.
const callLimit = 10 * time.Second

// Sites are the calls that a plan makes. Each names the site that answers it, which may be this one.
type Sites interface {
	Groups(ctx context.Context, site string) ([]*v1.GlobalGroup, error)
	Crowded(ctx context.Context, site string, arrivals []string) (map[string]string, error)
	CheckTakeover(ctx context.Context, site, group string) error
	Switch(ctx context.Context, site string, q *v1.SwitchSiteRequest) (*v1.Operation, error)
	Online(ctx context.Context, site, group string) (*v1.Operation, error)
	Offline(ctx context.Context, site, group string) (*v1.Operation, error)
	Operation(ctx context.Context, site string, id uint64) (*v1.Operation, error)
}

// globalGroup as a site sees it.
func globalGroup(ctx context.Context, sites Sites, site, group string) (*v1.GlobalGroup, error) {
	all, err := sites.Groups(ctx, site)
	if err != nil {
		return nil, err
	}
	for _, g := range all {
		if g.GetName() == group {
			return g, nil
		}
	}
	return nil, fmt.Errorf("site %s has no global group of that name", site)
}

func groupAt(g *v1.GlobalGroup, site string) *v1.GroupAtSite {
	for _, at := range g.GetSites() {
		if at.GetSite() == site {
			return at
		}
	}
	return nil
}

// API makes the calls at this node's API, which passes them on.
type API struct {
	Client *http.Client
	URL    string
	// Here is this site. Header names another one in a call.
	Here, Header string
}

func call[Q, R any](
	ctx context.Context, a API, site string,
	method func(context.Context, *Q) (*R, error), q *Q,
) (*R, error) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	if site != a.Here {
		ctx = apiclient.WithHeader(ctx, a.Header, site)
	}
	response, err := method(ctx, q)
	if refusal, ok := errors.AsType[*connect.Error](err); ok {
		return nil, errors.New(refusal.Message())
	}
	if err != nil {
		return nil, err
	}
	return response, nil
}

func (a API) global() apiclient.GlobalService { return apiclient.NewGlobalService(a.Client, a.URL) }
func (a API) groups() apiclient.GroupService  { return apiclient.NewGroupService(a.Client, a.URL) }

// Groups implements [Sites].
func (a API) Groups(ctx context.Context, site string) ([]*v1.GlobalGroup, error) {
	m, err := call(ctx, a, site, a.global().List, &v1.ListGlobalRequest{})
	return m.GetGroups(), err
}

// Crowded implements [Sites].
func (a API) Crowded(ctx context.Context, site string, arrivals []string) (map[string]string, error) {
	m, err := call(ctx, a, site, a.global().List, &v1.ListGlobalRequest{Arrivals: arrivals})
	return m.GetCrowded(), err
}

// CheckTakeover implements [Sites].
func (a API) CheckTakeover(ctx context.Context, site, group string) error {
	_, err := call(ctx, a, site, a.global().Takeover, &v1.TakeoverGroupRequest{Group: group, DryRun: true})
	return err
}

// Switch implements [Sites].
func (a API) Switch(ctx context.Context, site string, q *v1.SwitchSiteRequest) (*v1.Operation, error) {
	m, err := call(ctx, a, site, a.global().Switch, q)
	return m.GetOperation(), err
}

// Online implements [Sites].
func (a API) Online(ctx context.Context, site, group string) (*v1.Operation, error) {
	m, err := call(ctx, a, site, a.groups().Online, &v1.OnlineGroupRequest{Group: group})
	return m.GetOperation(), err
}

// Offline implements [Sites].
func (a API) Offline(ctx context.Context, site, group string) (*v1.Operation, error) {
	m, err := call(ctx, a, site, a.groups().Offline, &v1.OfflineGroupRequest{Group: group})
	return m.GetOperation(), err
}

// Operation implements [Sites].
func (a API) Operation(ctx context.Context, site string, id uint64) (*v1.Operation, error) {
	m, err := call(ctx, a, site, apiclient.NewOperationService(a.Client, a.URL).Get, &v1.GetOperationRequest{Id: id})
	return m.GetOperation(), err
}
