package clusterstate

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// Types that show a part of the cluster itself as a resource, for those who watch resources and nothing else.

const ownAPI = "http://holdfast"

func ownClient(h *host.Host) *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", h.APISocket)
	}
	return &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
}

var coordPointSetting = host.Setting{
	Name: "CoordPoint", Description: "Online while this node can use the cluster's coordination points.",
	Notes: "Put it in a parallel group of its own, beside a [Phantom](#phantom). The cluster watches its points " +
		"without it, too: see `holdfast quorum`.",
	Attributes: []*v1.Attribute{
		{Name: "FaultTolerance", Kind: attr.Integer, Default: "0",
			Description: "How many points may be unusable without a fault."},
	},
	Check: attr.CheckBy(func(r *attr.Rules) { r.Between("FaultTolerance", 0, 2) }),
	Look: func(ctx context.Context, r host.Subject) (agent.Result, error) {
		shown, err := apiclient.NewQuorumService(ownClient(r.Host), ownAPI).Show(ctx,
			&v1.ShowQuorumRequest{})
		if err != nil {
			return agent.Result{}, err
		}
		var away []string
		for _, p := range shown.GetPoints() {
			switch name := p.GetPoint().GetName(); {
			case p.GetAbstains():
				away = append(away, name+" has lost its state")
			case !p.GetReachable() && p.GetError() == "":
				return agent.Result{}, fmt.Errorf("%s has not been asked yet", name)
			case !p.GetReachable():
				away = append(away, name+": "+p.GetError())
			}
		}
		switch all := len(shown.GetPoints()); {
		case all == 0:
			return host.IsDown("the cluster has no coordination points")
		case len(away) == all || len(away) > attr.Number(r.Attributes["FaultTolerance"]):
			return host.IsDown("%s", strings.Join(away, "; "))
		case len(away) > 0:
			return host.IsImpaired("%s", strings.Join(away, "; "))
		}
		return host.IsUp()
	},
}

var notifierSetting = host.Setting{
	Name: "NotifierMngr", Description: "Online while the cluster's notifiers deliver their events.",
	Notes: "It sends nothing itself: [notifiers](../tasks/notifiers.md) are part of the cluster's configuration, and " +
		"move with its leader. Set `critical: false`, since a move repairs no mail server.",
	Attributes: []*v1.Attribute{
		{Name: "FaultTolerance", Kind: attr.Integer, Default: "2",
			Description: "How many deliveries of a notifier may fail in a row without a fault."},
	},
	Check: attr.CheckBy(func(r *attr.Rules) { r.Between("FaultTolerance", 0, 1_000_000) }),
	Look: func(ctx context.Context, r host.Subject) (agent.Result, error) {
		client := apiclient.NewNotifierService(ownClient(r.Host), ownAPI)
		all, err := client.List(ctx, &v1.ListNotifiersRequest{})
		switch {
		case err != nil:
			return agent.Result{}, err
		case all.GetUnknown() != "":
			return agent.Result{}, errors.New(all.GetUnknown())
		case len(all.GetNotifiers()) == 0:
			return host.IsDown("the cluster has no notifiers")
		}
		for _, n := range all.GetNotifiers() {
			if int(n.GetFailures()) > attr.Number(r.Attributes["FaultTolerance"]) {
				return host.IsDown("notifier %s fails: %s", n.GetName(), n.GetError())
			}
		}
		return host.IsUp()
	},
}
