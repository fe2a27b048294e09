package manager

import (
	"context"
	"fmt"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// takeOverTimeout is how long the next master may take to import a group while requests to its volumes wait.
const takeOverTimeout = 20 * time.Second

// SetMaster gives a group back here and has another node import it. Who uses its volumes waits meanwhile.
func (s groupService) SetMaster(ctx context.Context, q *v1.SetMasterRequest) (*v1.SetMasterResponse, error) {
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	name := g.Config().Name
	to := core.MemberOf(s.cluster.view, q.Node)
	switch {
	case !g.Shared():
		return nil, refused("disk group %s belongs to this machine alone", name)
	case to == nil:
		return nil, calls.Transient(refused("node %q is not a member of the cluster: holdfast volume cluster show",
			q.Node))
	case to.Node == s.cluster.Node():
		return &v1.SetMasterResponse{}, nil
	}
	if err := g.checkUnlocksAt(ctx, to.Node); err != nil {
		return nil, err
	}
	defer s.cluster.holdClaim(g.ID())()
	if err := g.handOver(ctx, records.ByCaller(ctx, "dg master "+name+" --to "+to.Node)); err != nil {
		return nil, err
	}
	takeOver := &v1.ImportDiskGroupRequest{Group: g.ID().String(), Shared: true}
	_, err = s.cluster.Forward(ctx, to, takeOver, takeOverLimit(g.Config()))
	if err == nil {
		return &v1.SetMasterResponse{}, nil
	}
	return nil, s.takeBack(g, to.Node, err)
}

// takeBack imports a group again whose next master has not confirmed its import. The error says who has the group now.
func (s groupService) takeBack(g *group, next string, failure error) error {
	name := g.Config().Name
	text := fmt.Sprintf("node %s could not import disk group %s: %v", next, name, failure)
	given := &recordpb.Lock{Epoch: g.Config().Epoch}
	err := s.importShared(s.life, g.ID(), given, records.ByVold("node "+next+" could not import it"))
	if err == nil {
		text += "; this node has it again"
	} else {
		shared, _ := s.cluster.sharedGroup(s.life, g.ID().String()) // without the record no master is named
		switch master := s.cluster.OtherMaster(shared).GetNode(); master {
		case "":
		case next:
			text = fmt.Sprintf("node %s has taken disk group %s, and has not confirmed that it serves it. If its "+
				"vold hangs, the volumes wait until that is restarted", next, name)
			return &Error{Kind: Unavailable, Message: text, Unanswered: true}
		default:
			text += "; node " + master + " has it now"
		}
	}
	if calls.IsTransient(failure) {
		return calls.Transient(refused("%s", text))
	}
	return refused("%s", text)
}

// handOver releases a group although other nodes use its volumes: they go on with the next master.
func (g *group) handOver(ctx context.Context, why records.Cause) error {
	m := g.m
	defer m.Lock(&m.admin)()
	defer m.Lock(&g.change)()
	state, err := m.iod.State(ctx)
	for _, v := range g.Config().Volumes {
		if err == nil && g.life.Err() == nil {
			err = m.iod.unexport(ctx, v.Id, exportAt(state, v.Id, lentAddress), true)
		}
	}
	if err != nil {
		g.realign(ctx)
		return err
	}
	if err = g.release(ctx, false, session.DeportOptions{Cause: m.causeRecord(why)}); KindOf(err) == Lost {
		return calls.Transient(err) // a disk has failed just now, and the volumes are served here again
	}
	return err
}

// holdClaim keeps this node from claiming a group that it hands over, until the returned function is called. The next
// master trusts that this node has released the group, and would take it even while this node serves it again.
func (c *cluster) holdClaim(group ondisk.ID) (done func()) {
	c.handingOver[group]++
	return func() {
		c.handingOver[group]--
		if c.handingOver[group] == 0 {
			delete(c.handingOver, group)
		}
		c.news++
	}
}

// takeOverLimit is the time that the next master gets. Then this node takes the group back.
func takeOverLimit(g *recordpb.Group) time.Duration {
	if slices.ContainsFunc(g.Volumes, func(v *recordpb.Volume) bool { return len(v.Users) > 0 }) {
		return takeOverTimeout
	}
	return calls.ForwardTimeout
}
