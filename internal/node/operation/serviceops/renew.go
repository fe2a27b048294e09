package serviceops

// A node that replaces itself gets new disks for those that it has lost.

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// compareRenewals returns the request without the nodes that replace themselves.
func (c *change) compareRenewals(ctx context.Context, q *v1.ChangeServiceRequest) (*v1.ChangeServiceRequest, error) {
	nodes := without(q.GetAddNodes(), without(q.GetAddNodes(), q.GetRemoveNodes()...)...)
	if len(nodes) == 0 {
		return q, nil
	}
	m, err := c.mirror(ctx)
	if err != nil {
		return nil, err
	}
	if m.GetMaster() == "" { // only that knows which disks are lost
		return nil, failure.Conflict("%s does not run", c.name).Then("run holdfast service restart " + c.name)
	}
	l, err := c.layout(ctx)
	if err != nil {
		return nil, err
	}
	c.lostRoom = map[string]int64{}
	for _, node := range nodes {
		switch {
		case !slices.Contains(m.holders(), node):
			return nil, failure.Conflict("%s has no copy on %s", c.name, node).Then("leave out --replace")
		case len(l.lostDisks(node)) == 0:
			c.plan.Note("%s has lost no disk on %s.", c.name, node)
			continue
		case !slices.ContainsFunc(without(m.holders(), node), func(n string) bool { return m.data.GetCopies()[n] }):
			return nil, failure.Conflict("%s has no complete copy beside that on %s", c.name, node).
				Then("bring the disk back; see holdfast volume show " + c.volume().Name)
		}
		c.RenewCopies = append(c.RenewCopies, node)
		for _, d := range l.lostDisks(node) {
			c.lostRoom[node] += d.GetFree()
		}
	}
	q = proto.CloneOf(q)
	q.AddNodes = without(q.AddNodes, nodes...)
	q.RemoveNodes = without(q.RemoveNodes, nodes...)
	return q, nil
}

func (l layout) lostDisks(node string) (lost []*v1.DiskInfo) {
	for _, d := range l.GetDisks() {
		if slices.Contains(l.disksOf(node), d.GetName()) && d.GetState() != v1.DiskState_DISK_STATE_ONLINE {
			lost = append(lost, d)
		}
	}
	return lost
}

func (c *change) addRenewals() {
	for _, node := range c.RenewCopies {
		c.step("renew "+node, "make the lost copy on "+node+" anew", c.withDisks(func(ctx context.Context) error {
			return c.persistIfResumed(ctx, func() error { return c.renew(ctx, node) })
		}))
	}
}

// renew leaves the copying to the volume manager, which drops a disk when all volumes have left it.
func (c *change) renew(ctx context.Context, node string) error {
	l, err := c.layout(ctx)
	if err != nil {
		return err
	}
	if len(l.lostDisks(node)) == len(l.disksOf(node)) { // else the copy might go to another node
		return failure.Conflict("%s reaches no disk on %s", c.name, node).Then("see holdfast status")
	}
	for _, d := range l.lostDisks(node) {
		if err := c.evacuate(ctx, d.GetName(), node); err != nil {
			return err
		}
	}
	return c.eachCopy(ctx, []string{node}, func(l layout, v *v1.VolumeInfo, node string) error {
		return c.awaitCopy(ctx, v.GetName(), node, l.isOn(node))
	})
}

func (c *change) evacuate(ctx context.Context, disk, node string) error {
	q := &v1.RemoveDiskRequest{Group: c.name, Disk: disk, Evacuate: true}
	if err := operation.Tell(ctx, c.Volumes, q); err != nil {
		return err
	}
	c.Show("copying to " + node + "; holdfast task list shows the progress")
	return c.Until(ctx, func() (bool, error) {
		l, err := c.layout(ctx)
		if err != nil || named.Find(l.GetDisks(), disk) == nil {
			return true, err
		}
		if len(l.lostDisks(node)) == len(l.disksOf(node)) {
			return false, failure.Conflict("the new disk on %s is lost too", node).Then("see holdfast status")
		}
		return false, nil
	})
}
