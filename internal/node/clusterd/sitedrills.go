//go:build linux

package clusterd

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/sitedrill"
)

// The driver of package sitedrill. The state says which drills run, and each node carries out its own.

type drillSide struct {
	// underWay has the drills that this node runs or tidies up after, by number.
	underWay map[uint64]context.CancelCauseFunc
	// beginning: a scheduled drill is being proposed.
	beginning bool
	// inherited is the number of the newest drill that was begun before this clusterd could act; nil: it can't yet.
	inherited *uint64
}

// drillsOn follows the state. On a tick, the leader also looks at the schedules.
func (n *node) drillsOn(tick bool) {
	side, s := &n.sites.drills, n.engine.State()
	mayAct := n.ending == "" && n.engine.MayAct()
	leads := mayAct && n.engine.Leader() == n.id.Node
	drills := s.GetSites().GetDrills()
	if side.inherited == nil && mayAct {
		side.inherited = new(uint64)
		if len(drills) > 0 {
			*side.inherited = drills[len(drills)-1].GetNumber()
		}
	}
	for _, d := range drills {
		switch cancel := side.underWay[d.GetNumber()]; {
		case d.GetState() != state.DrillRunning && cancel != nil:
			cancel(errors.New("another node has ended it"))
		case d.GetState() != state.DrillRunning:
		case cancel != nil && sitedrill.WhyCancelled(s, d) != nil:
			cancel(sitedrill.WhyCancelled(s, d))
		case cancel != nil || !mayAct:
		case d.GetNode() == n.id.Node:
			n.startDrill(s, d)
		case leads && state.MemberOf(s, d.GetNode()) == nil:
			n.abandonDrill(s, d, fmt.Errorf("%s has left the cluster during the drill", d.GetNode()))
		}
	}
	if tick && leads && !side.beginning {
		n.beginDueDrill(s)
	}
}

func (n *node) startDrill(s *statepb.State, d *v1.SiteDrill) {
	plan, err := sitedrill.NewPlan(s, d.GetGroup(), n.id.Node)
	switch {
	case d.GetNumber() <= *n.sites.drills.inherited: // the drill itself may be what has ended the last one
		n.abandonDrill(s, d, fmt.Errorf("clusterd on %s has restarted during the drill", n.id.Node))
	case sitedrill.WhyCancelled(s, d) != nil:
		n.abandonDrill(s, d, sitedrill.WhyCancelled(s, d))
	case err != nil:
		n.abandonDrill(s, d, err)
	default:
		n.carryOutDrill(d, func(ctx context.Context, v sitedrill.Vold, d *v1.SiteDrill) *v1.SiteDrill {
			own := n.daemon(APISocket)
			defer own.Client.CloseIdleConnections()
			plan.RenewUnready(ctx, apiclient.NewGroupService(own.Client, own.URL), d.GetGroup())
			return sitedrill.Run(ctx, v, d, plan)
		})
	}
}

func (n *node) abandonDrill(s *statepb.State, d *v1.SiteDrill, why error) {
	replicas := state.ReplicasOf(s.GetGroups()[d.GetGroup()])
	n.carryOutDrill(d, func(ctx context.Context, v sitedrill.Vold, d *v1.SiteDrill) *v1.SiteDrill {
		return sitedrill.Conclude(ctx, v, d, replicas, why)
	})
}

// carryOutDrill runs beside the loop, and records the result. clusterd's end does not wait for it.
func (n *node) carryOutDrill(d *v1.SiteDrill, run func(context.Context, sitedrill.Vold, *v1.SiteDrill) *v1.SiteDrill) {
	ctx, cancel := context.WithCancelCause(context.Background())
	d = proto.CloneOf(d)
	n.sites.drills.underWay[d.GetNumber()] = cancel
	go func() {
		client := n.voldClient()
		defer client.CloseIdleConnections()
		result := run(ctx, sitedrill.Vold{
			Replicas:  apiclient.NewReplicaService(client, voldURL),
			Snapshots: apiclient.NewSnapshotService(client, voldURL),
			Volumes:   apiclient.NewVolumeService(client, voldURL),
		}, d)
		if _, err := (&backend{n}).Submit(context.Background(), sitedrill.End(result)); err != nil {
			n.log.Warn("the result of a drill is not recorded", "drill", d.GetNumber(), "error", err)
		}
		cancel(nil)
		n.post(func() { delete(n.sites.drills.underWay, d.GetNumber()) })
	}()
}

func (n *node) beginDueDrill(s *statepb.State) {
	due := sitedrill.Due(s, n.wall())
	if due == nil {
		return
	}
	n.sites.drills.beginning = true
	go func() {
		_, _ = (&backend{n}).Submit(context.Background(), sitedrill.Begin(due)) // else it is due at the next tick
		n.post(func() { n.sites.drills.beginning = false })
	}()
}
