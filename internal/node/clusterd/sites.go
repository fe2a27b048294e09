//go:build linux

package clusterd

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterpb"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/engine"
	"github.com/holdfast-ha/holdfast/internal/node/health"
	"github.com/holdfast-ha/holdfast/internal/node/sitenet"
	"github.com/holdfast-ha/holdfast/internal/node/sites"
	"github.com/holdfast-ha/holdfast/internal/node/sites/sitespb"
)

// The driver of package sites. All nodes listen for other sites, and the leader has the connector.

var _ api.SiteBackend = (*backend)(nil)

type siteSide struct {
	net *sitenet.Net
	// connector is nil unless this node leads under its lease.
	connector *sites.Connector
	// wake is the time of the next tick; 0: the cluster has no sites.
	wake time.Duration
	// fault is why other sites can't reach this node.
	fault string
	// command is the token of the connector's last proposal.
	command uint64
	tickets ticketSide
	drills  drillSide
	// plans has this node's work on runs of plans, by their numbers.
	plans map[uint64]planWork
}

func (n *node) openSites() *sitenet.Net {
	n.sites.net = &sitenet.Net{Handler: fromSites{n}, API: api.NewHandler(&backend{n}, n.siteCaller)}
	n.sites.tickets = ticketSide{
		arbiters: map[string]ticketArbiter{}, replicas: apiclient.NewReplicaService(n.voldClient(), voldURL),
	}
	n.sites.drills.underWay = map[uint64]context.CancelCauseFunc{}
	n.sites.plans = map[uint64]planWork{}
	return n.sites.net
}

// sitesOn follows a change of the state, or takes a tick.
func (n *node) sitesOn(in sites.Input) {
	side, state := &n.sites, n.engine.State().GetSites()
	if side.net == nil || state == nil && side.wake == 0 {
		return
	}
	side.fault = ""
	if err := side.net.Follow(state); err != nil {
		side.fault = err.Error()
	}
	switch {
	case state == nil:
		side.wake = 0
	case in.Tick || side.wake == 0:
		side.wake = n.now() + sites.TickEvery
	}
	n.renew(sites.RenewerInput{Tick: in.Tick})
	n.stepSites(in)
	n.drillsOn(in.Tick)
	n.plansOn()
}

// beginRenewing does not wait for a tick: after a restart, the last deadline is near.
func (n *node) beginRenewing() {
	if n.sites.wake != 0 && n.sites.tickets.renewer == nil {
		n.renew(sites.RenewerInput{})
	}
}

func (n *node) sitesTick() {
	if n.sites.wake != 0 && n.now() >= n.sites.wake {
		n.sitesOn(sites.Input{Tick: true})
	}
}

// stepSites carries out all but the acknowledgements, if this node has the connector.
func (n *node) stepSites(in sites.Input) (_ sites.Output, leads bool) {
	side, s := &n.sites, n.engine.State()
	if s.GetSites() == nil || n.engine.Leader() != n.id.Node || !n.guard.lease.GetHeld() || n.ending != "" {
		side.connector = nil
		return sites.Output{}, false
	}
	if side.connector == nil {
		side.connector = sites.NewConnector(n.o.Version, newProposer())
	}
	if in.Tick {
		local := &health.Local{Node: n.id.Node, Conditions: n.inspectionConditions(), Points: n.pointStatus()}
		side.connector.Unfit = (&health.Facts{State: s, Local: local}).CannotCommit()
	}
	out := side.connector.Step(n.now(), s, in)
	for site, heartbeat := range out.Heartbeats {
		side.net.Send(site, heartbeat)
	}
	n.askArbiters(out.ToArbiters, func(voter string, answers *arbiterpb.TicketAnswers, fault string) {
		n.stepSites(sites.Input{From: voter, Answers: answers, Fault: fault})
	})
	for _, call := range out.ReplicaCalls {
		n.callReplica(call)
	}
	if out.Command != nil {
		n.nextToken++
		// If the one before is still open, the connector has given it up.
		n.local = append(n.local, engine.Forget{Token: side.command},
			engine.Propose{Token: n.nextToken, Command: out.Command})
		side.command = n.nextToken
	}
	return out, true
}

// fromSites is the handler of the node's sitenet.
type fromSites struct{ n *node }

func (f fromSites) Heard(ctx context.Context, voter string, h *sitespb.Heartbeat) (leads bool) {
	step := func() { _, leads = f.n.stepSites(sites.Input{From: voter, Heartbeat: h}) }
	return (&backend{f.n}).ask(ctx, step) == nil && leads
}

func (f fromSites) Unreached(voter, why string) {
	f.n.post(func() { f.n.stepSites(sites.Input{From: voter, Fault: why}) })
}

func (f fromSites) Admit(ctx context.Context, key []byte, j *sitespb.Join) error {
	return api.AdmitSite(ctx, &backend{f.n}, key, j, f.n.wall())
}

// siteCaller is who has given a command at another site.
func (n *node) siteCaller(r *http.Request) api.Caller {
	from, _, _ := net.SplitHostPort(r.RemoteAddr)
	switch c := n.sites.net.CallerOf(r); {
	case c.Site == "":
		return api.Caller{Who: "somebody at a site that has not joined", From: from}
	case c.Root:
		return api.Caller{Trusted: true, Who: "root of site " + c.Site, From: from, AtMost: c.AtMost}.UsedBy(c.Login)
	default:
		who := "user " + c.User + " of site " + c.Site
		return api.Caller{User: c.User, Who: who, From: from, AtMost: c.AtMost}.UsedBy(c.Login)
	}
}

func (b *backend) Sites() *sitenet.Net { return b.n.sites.net }
