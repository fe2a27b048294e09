package serviceops

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/volumeops"
	"github.com/holdfast-ha/holdfast/internal/node/recipe"
)

const leastCopies = 2

func nodeOf(disk string) string {
	node, _, _ := strings.Cut(disk, ":")
	return node
}

// holders are the nodes with a copy of the data.
func (m mirror) holders() []string { return slices.Sorted(maps.Keys(m.data.GetCopies())) }

// holdersAfter the change.
func (c *change) holdersAfter(m mirror) []string {
	return slices.Concat(without(m.holders(), c.RemoveCopies...), c.AddCopies)
}

func (c *change) compareCopies(m mirror, pool holdings, q *v1.ChangeServiceRequest) error {
	c.Disks = q.GetDisks()
	holders := without(m.holders(), q.GetRemoveNodes()...)
	for _, disk := range c.Disks {
		if !slices.Contains(c.nodes(), nodeOf(disk)) {
			return failure.Usage("the disk %q is on none of the nodes of %s: write NODE:PATH", disk, c.name)
		}
		holders = without(append(holders, nodeOf(disk)))
	}
	lacksPool := func(node string) bool { return !pool[node].HasPool }
	if pool.isPooled() { // also for a node that may run it already
		holders = without(slices.Concat(holders, slices.DeleteFunc(slices.Clone(q.GetAddNodes()), lacksPool)))
	}
	zones := state.ZonesOf(c.cfg.GetNodes())
	if wanted := int(q.GetCopies()); wanted > len(c.nodes()) {
		return failure.Conflict("%d copies need as many nodes, and %s has %d", wanted, c.name, len(c.nodes()))
	} else if wanted > 0 {
		holders = zones.Spread(nil, holders)
		holders = zones.Spread(holders, without(slices.DeleteFunc(c.nodes(), lacksPool), holders...))
		holders = without(slices.Concat(holders, c.nodes()))[:wanted]
	}
	c.AddCopies, c.RemoveCopies = without(holders, m.holders()...), without(m.holders(), holders...)
	if warning := zones.CopiesWarning(holders); warning != "" && len(c.AddCopies)+len(c.RemoveCopies) > 0 {
		c.plan.Note("Afterwards %s.", warning)
	}
	isIncomplete := func(node string) bool { return !m.data.GetCopies()[node] && !slices.Contains(c.AddCopies, node) }
	if len(c.RemoveCopies) > 0 && len(slices.DeleteFunc(holders, isIncomplete)) < leastCopies {
		return failure.Conflict("%s would be left without two complete copies of its data", c.name).
			Then("first run holdfast service add-node " + c.name + " NODE" +
				human.Either(pool.isPooled(), "", " --disk NODE:PATH"))
	}
	return nil
}

// checkRoom of each node for its copy, and plan what the pool adds. more has the bytes of new disks.
func (c *change) checkRoom(ctx context.Context, m mirror, pool holdings, more map[string]int64, d demand) error {
	common, err := c.measure(ctx, m, d)
	if err != nil {
		return err
	}
	c.Slices = map[string]int64{}
	for _, node := range c.holdersAfter(m) {
		n := common
		if slices.Contains(c.AddCopies, node) || slices.Contains(c.RenewCopies, node) {
			n = n.plus(m.copySize())
		}
		h, free := pool[node], m.GetFree()[node]-c.lostRoom[node]+more[node]
		lack, err := c.cover(m, node, h, n, free)
		if err != nil {
			return err
		}
		if n.least > free || n.least > 0 && h.HasSlices && more[node] == 0 {
			c.planSlices(node, h, max(c.Size, m.data.GetSize()), n.least, lack)
		}
	}
	return nil
}

// copySize is that of all volumes that lie on disks.
func (m mirror) copySize() (bytes int64) {
	for _, v := range m.GetVolumes() {
		if len(v.GetCopies()) > 0 {
			bytes += v.GetSize()
		}
	}
	return bytes
}

// A layout is the disk group as its master has it.
type layout struct{ *v1.ShowDiskGroupResponse }

func (c *change) layout(ctx context.Context) (layout, error) {
	shown, err := operation.Ask[v1.ShowDiskGroupResponse](ctx, c.Volumes, &v1.ShowDiskGroupRequest{Name: c.name})
	return layout{shown}, err
}

func (l layout) disksOf(node string) (names []string) {
	for _, d := range l.GetDisks() {
		if slices.Contains(d.GetDomains(), "host="+node) {
			names = append(names, d.GetName())
		}
	}
	return names
}

// isOn returns a test for the plexes that have a disk of a node.
func (l layout) isOn(node string) func(*v1.PlexInfo) bool {
	return func(p *v1.PlexInfo) bool {
		return slices.ContainsFunc(p.GetDisks(), func(disk string) bool {
			return slices.Contains(l.disksOf(node), disk)
		})
	}
}

// hostsFor is the rule that puts a volume's next copy on a node. The volume keeps it, so it must also admit the other
// copies' nodes, and disks that come later.
func (l layout) hostsFor(v *v1.VolumeInfo, node string, nodes []string) []string {
	rule := []string{"host=" + node}
	for _, other := range nodes {
		if slices.ContainsFunc(v.GetPlexes(), l.isOn(other)) {
			rule = append(rule, "host="+other)
		}
	}
	return rule
}

func isComplete(p *v1.PlexInfo) bool { return p.GetState() == states.PlexActive && p.GetMissing() == 0 }

// mirrored names the volumes that have copies on several nodes, the data first. Its log may follow it by itself.
func (l layout) mirrored() []string {
	names := []string{recipe.VolumeName}
	for _, v := range l.GetVolumes() {
		if len(v.GetPlexes()) > 1 {
			names = append(names, v.GetName())
		}
	}
	return without(names)
}

// eachCopy calls do with fresh facts for each node and mirrored volume.
func (c *change) eachCopy(ctx context.Context, nodes []string, do func(layout, *v1.VolumeInfo, string) error) error {
	first, err := c.layout(ctx)
	if err != nil {
		return err
	}
	for _, node := range nodes {
		for _, name := range first.mirrored() {
			l, err := c.layout(ctx)
			if v := named.Find(l.GetVolumes(), name); v != nil {
				err = do(l, v, node)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *change) addDisks(ctx context.Context) error {
	found, err := c.equip(ctx, true) // it leaves out those that an earlier attempt has added
	if err != nil || len(found.GetDisks()) == 0 {
		return err
	}
	q := &v1.AddDiskRequest{Group: c.name, Disks: slices.Sorted(maps.Keys(found.GetDisks()))}
	return operation.Tell(ctx, c.Volumes, q)
}

func (c *change) addCopies(ctx context.Context) error {
	return c.eachCopy(ctx, c.AddCopies, func(l layout, v *v1.VolumeInfo, node string) error {
		if len(l.disksOf(node)) == 0 {
			return fmt.Errorf("%s has no disk on %s", c.name, node)
		}
		if !slices.ContainsFunc(v.GetPlexes(), l.isOn(node)) {
			q := &v1.AddMirrorRequest{Volume: c.name + "/" + v.GetName(), Disks: l.hostsFor(v, node, c.nodes())}
			if err := operation.Tell(ctx, c.Volumes, q); err != nil {
				return err
			}
		}
		return c.awaitCopy(ctx, v.GetName(), node, l.isOn(node))
	})
}

func (c *change) awaitCopy(ctx context.Context, name, node string, isOnNode func(*v1.PlexInfo) bool) error {
	volume, copied := volumeops.Volume{Vold: c.Volumes, Name: c.name + "/" + name}, c.Now()
	return c.Until(ctx, func() (bool, error) {
		v, err := volume.Info(ctx)
		i := slices.IndexFunc(v.GetPlexes(), isOnNode)
		if err != nil || i < 0 {
			return false, cmp.Or(err, fmt.Errorf("the new copy on %s is gone", node))
		}
		p := v.GetPlexes()[i]
		if p.GetState() != states.PlexStale && p.GetState() != states.PlexIOFail {
			copied = c.Now()
		} else if c.Now().Sub(copied) > patience {
			return false, fmt.Errorf("the copy on %s does not go on: %s", node, p.GetReason())
		}
		c.Show(fmt.Sprintf("copying to %s: %s are left", node, human.Size(p.GetMissing())))
		return isComplete(p), nil
	})
}

func (c *change) removeCopies(ctx context.Context) error {
	err := c.eachCopy(ctx, c.RemoveCopies, func(l layout, v *v1.VolumeInfo, node string) error {
		i := slices.IndexFunc(v.GetPlexes(), l.isOn(node))
		if i < 0 {
			return nil
		}
		goes := func(p *v1.PlexInfo) bool { return l.isOn(node)(p) || !isComplete(p) }
		name := c.name + "/" + v.GetName()
		if len(slices.DeleteFunc(slices.Clone(v.GetPlexes()), goes)) < leastCopies { // L5
			return failure.Conflict("%s lacks two complete copies beside that on %s", name, node).
				Then("see holdfast volume show " + name)
		}
		return operation.Tell(ctx, c.Volumes, &v1.RemoveMirrorRequest{Volume: name, Plex: v.GetPlexes()[i].GetNumber()})
	})
	if err != nil {
		return err
	}
	return c.removeDisks(ctx, c.RemoveCopies)
}

func (c *change) removeDisks(ctx context.Context, nodes []string) error {
	l, err := c.layout(ctx)
	for _, node := range nodes {
		for _, disk := range l.disksOf(node) {
			if err := operation.Tell(ctx, c.Volumes, &v1.RemoveDiskRequest{Group: c.name, Disk: disk}); err != nil {
				return err
			}
		}
	}
	return err
}
