//go:build linux

package clusterd

import (
	"context"
	"errors"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/base/errtag/calltag"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/node/engine"
	"github.com/holdfast-ha/holdfast/internal/node/sites"
	"github.com/holdfast-ha/holdfast/internal/node/sites/sitespb"
)

// What automatic takeover needs of a node: renewals, arbiters, and the replicas of its volume manager.

const (
	// voteLimit is for one question to a voter. The next one does not wait for it.
	voteLimit = 2 * time.Second
	// pledgeLimit is for a question to a replica, and roleLimit for one that has it take over.
	pledgeLimit = 3 * time.Second
	roleLimit   = 90 * time.Second
)

type ticketSide struct {
	// renewer is nil unless this node may act.
	renewer *sites.Renewer
	// arbiters have connections of their own, by instance. So no ticket holds up the cluster's quorum.
	arbiters map[string]ticketArbiter
	replicas apiclient.ReplicaService
}

type ticketArbiter struct {
	*arbiter.Client
	point *v1.ArbiterPoint
}

// renew steps this node's renewer.
func (n *node) renew(in sites.RenewerInput) {
	side, s := &n.sites.tickets, n.engine.State()
	if len(s.GetSites().GetTickets()) == 0 || n.ending != "" || !n.engine.MayAct() {
		side.renewer = nil
		return
	}
	if side.renewer == nil {
		side.renewer = sites.NewRenewer()
	}
	out := side.renewer.Step(n.now(), s, in)
	if out.Deadlines != nil {
		n.guard.send(&guardpb.ToGuard{Body: &guardpb.ToGuard_Deadlines{Deadlines: out.Deadlines}})
	}
	n.askArbiters(out.ToArbiters, func(voter string, answers *arbiterpb.TicketAnswers, _ string) {
		n.renew(sites.RenewerInput{From: voter, Acknowledged: answers.GetAcknowledged()})
	})
	for voter, renewals := range out.ToSites {
		n.background(func() {
			answer, err := n.sites.net.Renew(context.Background(), voter, &sitespb.Renewals{Renewals: renewals})
			if err == nil {
				n.post(func() { n.renew(sites.RenewerInput{From: voter, Acknowledged: answer.GetRenewals()}) })
			}
		})
	}
}

// askArbiters calls heard in the loop, with an answer or a fault.
func (n *node) askArbiters(all sites.ToArbiters, heard func(voter string, _ *arbiterpb.TicketAnswers, fault string)) {
	for voter, question := range all {
		client := n.ticketArbiter(sites.InstanceOf(voter))
		if client == nil {
			continue // the holder drops it from the ticket
		}
		for _, part := range arbiter.SplitTickets(question) {
			n.background(func() {
				ctx, cancel := context.WithTimeout(context.Background(), voteLimit)
				defer cancel()
				answers, err := client.AskTickets(ctx, part)
				n.post(func() { heard(voter, answers, arbiterFault(err)) })
			})
		}
	}
}

// arbiterFault leaves out why a connection has failed: holdfast quorum show says that.
func arbiterFault(err error) string {
	if err == nil || errors.Is(err, arbiter.ErrUnreachable) {
		return ""
	}
	return err.Error()
}

// ticketArbiter returns nil if no coordination point of the cluster is that instance.
func (n *node) ticketArbiter(instance string) *arbiter.Client {
	side := &n.sites.tickets
	var point *v1.ArbiterPoint
	for _, p := range n.engine.State().GetWitness().GetPoints() {
		if p.GetArbiter().GetInstance() == instance {
			point = p.GetArbiter()
		}
	}
	if old, ok := side.arbiters[instance]; ok && !proto.Equal(old.point, point) {
		_ = old.Close() // it never fails
		delete(side.arbiters, instance)
	}
	if _, ok := side.arbiters[instance]; !ok && point != nil {
		side.arbiters[instance] = ticketArbiter{arbiter.Dial(point, n.id.PeerTLS()), proto.CloneOf(point)}
	}
	return side.arbiters[instance].Client
}

func (n *node) callReplica(call sites.ReplicaCall) {
	limit, replicas := pledgeLimit, n.sites.tickets.replicas
	if call.Request.GetTakeOver() {
		limit = roleLimit
	}
	go func() { // clusterd's end does not wait for it
		ctx, cancel := context.WithTimeout(context.Background(), limit)
		defer cancel()
		answer := &sites.ReplicaAnswer{ReplicaCall: call}
		response, err := replicas.Pledge(ctx, call.Request)
		switch refusal, _ := errors.AsType[*connect.Error](err); {
		case err == nil:
			answer.Response = response
		case connect.IsWireError(err):
			answer.Fault = refusal.Message()
			answer.Down = calltag.Of(err).Has(errtag.ReplicaDown)
			answer.Ambiguous = refusal.Code() == connect.CodeInvalidArgument && call.Request.GetReplica() == ""
		default:
			answer.Fault = "the volume manager of " + n.id.Node + " does not answer"
		}
		n.post(func() { n.stepSites(sites.Input{Replica: answer}) })
	}()
}

func (f fromSites) Acknowledge(ctx context.Context, voter string, r *sitespb.Renewals) (*sitespb.Renewals, bool) {
	ctx, cancel := context.WithTimeout(ctx, voteLimit)
	defer cancel()
	n, acknowledged, confirmed := f.n, &sitespb.Renewals{}, make(chan engine.Result, 1)
	var token uint64
	step := func() {
		out, leads := n.stepSites(sites.Input{From: voter, Renewals: r.GetRenewals()})
		if leads {
			n.nextToken++
			token, acknowledged.Renewals = n.nextToken, out.Acknowledged
			n.requests[token] = confirmed
			n.step(engine.Confirm{Token: token})
		}
	}
	if (&backend{n}).ask(ctx, step) != nil || token == 0 {
		return nil, false
	}
	select {
	case result := <-confirmed:
		return acknowledged, result.Err == nil
	case <-ctx.Done():
		n.post(func() { delete(n.requests, token) })
		return nil, false
	}
}
