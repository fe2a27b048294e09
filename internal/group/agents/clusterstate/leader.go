package clusterstate

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var leaderKind = host.Kind{
	Type: &v1.ResourceType{
		Name: state.LeaderType, Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "Promotes the copy of a promotable resource on its node, and demotes it when it goes offline. " +
			"It makes its group a leader group.",
		Attributes: []*v1.Attribute{
			{Name: "Resource", Kind: attr.Text, Required: true,
				Description: "The promotable resource. It belongs to a parallel group on which this group depends."},
			{Name: "Replication", Kind: attr.Text, Registered: true,
				Description: "When the leader acknowledges a commit, for PostgreSQL. `asynchronous`: at once. " +
					"`synchronous`: when a follower has it, or at once while no follower is there. `strict`: when " +
					"a follower has it. If not given, the database's own settings decide."},
			{Name: "LossLimit", Kind: attr.Text, Registered: true,
				Description: "How far a copy may be behind the last report of a lost leader, and still be promoted " +
					"by itself. If not given, 1MiB for PostgreSQL, and no limit for other types."},
			{Name: "MinCandidates", Kind: attr.Integer, Registered: true,
				Description: "How many copies, the new leader included, must be known to have no newer data than " +
					"the new leader. If not given, `Replication` decides; without that, all copies but one."},
			{Name: "BidTimeout", Kind: attr.Duration, Registered: true, Default: state.BidTimeout.String(),
				Description: "How long a ballot waits for a copy that runs or starts, and has not bid."},
		},
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(10), OfflineMonitorInterval: attr.Seconds(10),
			MonitorTimeout: attr.Seconds(30),
			OnlineTimeout:  attr.Seconds(600), OfflineTimeout: attr.Seconds(600), CleanTimeout: attr.Seconds(120),
			OnlineWaitLimit: proto.Uint32(0),
		},
	},
	Notes: "See [Promote one of several copies](../tasks/promotable.md). Its time limits bound promote and demote.",
	Run:   runLeader,
	Drill: func(_ context.Context, a map[string]string, d *host.Findings) {
		d.OK("it needs only %s, which has a drill of its own", a["Resource"])
	},
}

func runLeader(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	ask := func(ctx context.Context, e agent.EntryPoint) agent.Result {
		if c.Led == nil {
			return host.Failed(fmt.Errorf("%s has no promotable resource %s", h.Node, c.Attributes["Resource"]))
		}
		led := *c.Led
		led.Entry, led.Timeout, led.CleanReason = e, host.TimeLeft(ctx), agent.UnexpectedOffline
		return h.CarryOut(ctx, led)
	}
	follows := func(ctx context.Context) bool {
		r := ask(ctx, agent.Role)
		return r.Err == "" && r.State == v1.ResourceState_RESOURCE_STATE_OFFLINE
	}
	switch c.Entry {
	case agent.Monitor:
		return ask(ctx, agent.Role)
	case agent.Online:
		return ask(ctx, agent.Promote)
	case agent.Offline:
		return ask(ctx, agent.Demote)
	case agent.Clean:
		if c.Led == nil {
			return agent.Result{} // the group of the copy is taken down by itself; the monitor has the last word
		}
		gently, cancel := host.Half(ctx)
		defer cancel()
		if follows(gently) || ask(gently, agent.Demote).Err == "" && follows(gently) {
			return agent.Result{}
		}
		return ask(ctx, agent.Clean) // a leader that can't be demoted is ended
	}
	return agent.Result{}
}
