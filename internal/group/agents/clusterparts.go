package agents

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// Types that show a part of the cluster itself as a resource, for those who watch resources and nothing else.

const ownAPI = "http://holdfast"

func (h *Host) ownClient() *http.Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", h.apiSocket)
	}
	return &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
}

var coordPointSetting = setting{
	name: "CoordPoint", description: "Online while this node can use the cluster's coordination points.",
	notes: "Put it in a parallel group of its own, beside a [Phantom](#phantom). The cluster watches its points " +
		"without it, too: see `holdfast quorum`.",
	attributes: []*v1.Attribute{
		{Name: "FaultTolerance", Kind: whole, Default: "0",
			Description: "How many points may be unusable without a fault."},
	},
	check: checkBy(func(r *rules) { r.between("FaultTolerance", 0, 2) }),
	look: func(ctx context.Context, r subject) (agent.Result, error) {
		shown, err := v1.NewQuorumServiceClient(r.h.ownClient(), ownAPI).Show(ctx,
			connect.NewRequest(&v1.ShowQuorumRequest{}))
		if err != nil {
			return agent.Result{}, err
		}
		var away []string
		for _, p := range shown.Msg.GetPoints() {
			switch name := p.GetPoint().GetName(); {
			case p.GetAbstains():
				away = append(away, name+" has lost its state")
			case !p.GetReachable() && p.GetError() == "":
				return agent.Result{}, fmt.Errorf("%s has not been asked yet", name)
			case !p.GetReachable():
				away = append(away, name+": "+p.GetError())
			}
		}
		switch all := len(shown.Msg.GetPoints()); {
		case all == 0:
			return isDown("the cluster has no coordination points")
		case len(away) == all || len(away) > number(r.a["FaultTolerance"]):
			return isDown("%s", strings.Join(away, "; "))
		case len(away) > 0:
			return isImpaired("%s", strings.Join(away, "; "))
		}
		return isUp()
	},
}

var notifierSetting = setting{
	name: "NotifierMngr", description: "Online while the cluster's notifiers deliver their events.",
	notes: "It sends nothing itself: [notifiers](../tasks/notifiers.md) are part of the cluster's configuration, and " +
		"move with its leader. Set `critical: false`, since a move mends no mail server.",
	attributes: []*v1.Attribute{
		{Name: "FaultTolerance", Kind: whole, Default: "2",
			Description: "How many deliveries of a notifier may fail in a row without a fault."},
	},
	check: checkBy(func(r *rules) { r.between("FaultTolerance", 0, 1_000_000) }),
	look: func(ctx context.Context, r subject) (agent.Result, error) {
		client := v1.NewNotifierServiceClient(r.h.ownClient(), ownAPI)
		all, err := client.List(ctx, connect.NewRequest(&v1.ListNotifiersRequest{}))
		switch {
		case err != nil:
			return agent.Result{}, err
		case all.Msg.GetUnknown() != "":
			return agent.Result{}, errors.New(all.Msg.GetUnknown())
		case len(all.Msg.GetNotifiers()) == 0:
			return isDown("the cluster has no notifiers")
		}
		for _, n := range all.Msg.GetNotifiers() {
			if int(n.GetFailures()) > number(r.a["FaultTolerance"]) {
				return isDown("notifier %s fails: %s", n.GetName(), n.GetError())
			}
		}
		return isUp()
	},
}
