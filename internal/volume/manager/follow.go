package manager

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

const (
	// turnToTake is how long each node that uses a group without a master leaves it to those before it in the
	// alphabet to import it.
	turnToTake = 2 * time.Second
	// followed stands before the names of volumes that iod reaches through their master.
	followed = "cluster:"
)

// keepFollowing the cluster's records.
func (c *cluster) keepFollowing() {
	m := c.m
	news := func() [3]uint64 { return [3]uint64{c.news, m.iod.incarnation, m.keyNews()} }
	calls.Keep(m.life, m.Scheduler, calls.LookEvery, news, func() error {
		return m.warnOnce(c.follow(m.life), "volumes of other nodes can't be followed yet")
	})
}

// follow has iod reach the volumes that this node uses through whichever node has their groups. It ends groups here
// that the records give to another node, and takes those that are used and have lost their master.
func (c *cluster) follow(ctx context.Context) error {
	m := c.m
	defer m.Lock(&c.following)()
	if c.ID().IsZero() {
		return nil
	}
	state, err := m.iod.State(ctx)
	if err != nil {
		return err
	}
	groups, err := m.set.Shared(ctx)
	stopping := c.view.Stopping // V12
	if err != nil && !stopping {
		return err
	}
	if err == nil {
		m.await(groups, state)
	}
	faults := []error{err}
	wanted := map[string]bool{}
	var gone [][]byte
	for _, g := range groups {
		master := c.resolveMaster(g, state)
		var used []*recordpb.Volume
		for _, v := range g.Config.Volumes {
			id := proxyID(v.Id)
			switch {
			case c.detaching[string(v.Id)] > 0: // the record still names this node
			case !stopping && state.Volume(id).GetTable().GetGeneration() > g.Config.Generation:
				wanted[string(id)] = true // V6
			case !stopping && records.UserOf(v, c.Node()) != nil:
				wanted[string(id)], used = true, append(used, v)
			case records.ContainsID(state.Left, id):
				gone = append(gone, id)
			}
		}
		if master != nil { // without one their requests wait
			fiber.Each(m.Scheduler, used, presentAtOnce, func(v *recordpb.Volume) {
				err := c.use(ctx, g, v, master, state)
				faults = append(faults, err)
			})
		}
	}
	var dropped [][]byte
	for _, d := range state.Disks {
		if name, ok := strings.CutPrefix(d.Path, followed); ok && !wanted[string(d.Id)] {
			if !stopping && predate(groups, name, state.Volume(d.Id).GetTable().GetGeneration()) {
				continue // V6
			}
			m.Log.Warn("a volume is no longer this node's to use: its requests fail", "volume", name)
			dropped = append(dropped, d.Id)
		}
	}
	return errors.Join(append(faults, m.iod.revoke(ctx, dropped), m.iod.remove(ctx, gone, true))...)
}

// predate says whether the records are older than the table of a volume that this node uses. A restarted clusterd shows
// such ones while it replays its log: they may lack the volume, or its whole group.
func predate(groups []*session.SharedGroup, volume string, generation uint64) bool {
	group, _, _ := strings.Cut(volume, "/")
	i := slices.IndexFunc(groups, func(g *session.SharedGroup) bool { return g.Config.Name == group })
	return generation > 0 && (i < 0 || groups[i].Config.Generation < generation)
}

// resolveMaster compares the record of a group with what this node has of it, and returns the node that serves it.
func (c *cluster) resolveMaster(g *session.SharedGroup, state *iodpb.StateResponse) *v1.ClusterMember {
	m, master := c.m, c.master(g)
	switch own := m.lookup(g.ID.String()); {
	case own != nil:
		if g.Lock.GetEpoch() > own.Config().Epoch && own.Shared() {
			m.Go(func() { own.giveWay(fmt.Errorf("%w: host %s", diskgroup.ErrTaken, g.Lock.GetHostName())) })
		}
	case m.awaits(g.ID.String()) != nil:
	case outdated(g, state): // V6
		return nil
	default:
		if serves(state, g.Config) {
			m.Go(func() { _ = m.disown(m.life, g.ID, g.Config) })
		}
		// A lock that names this node is from before its restart. The others do not know.
		master = c.OtherMaster(g)
		if master == nil {
			c.claimMaster(g)
			return nil
		}
	}
	delete(c.orphans, g.ID)
	return master
}

// use a volume through its master: as a block device, and on a socket for root.
func (c *cluster) use(
	ctx context.Context, g *session.SharedGroup, v *recordpb.Volume, master *v1.ClusterMember,
	state *iodpb.StateResponse,
) error {
	m, u := c.m, records.UserOf(v, c.Node())
	id, name := proxyID(v.Id), g.Config.Name+"/"+v.Name
	live := state.Volume(id)
	if live == nil && !c.view.Lease {
		return nil // iod would end it again
	}
	served, err := layout.Table(g.Config, v)
	if err != nil {
		return err
	}
	readOnly := u.ReadOnly && !u.Standby || v.ReadOnly
	way := &iodpb.Disk{Id: id, Path: followed + name, Group: g.Config.Id, Way: &iodpb.Way{
		Volume: v.Id, Epoch: g.Config.Epoch, Size: v.Length, BlockSize: served.BlockSize, ReadOnly: readOnly,
		Shared: u.Shared && !u.Standby, Standby: u.Standby,
	}}
	if master.Node != c.Node() {
		way.Addresses = m.Peers.DiskAddresses(master)
	}
	c.awaitIntroduction(ctx)
	if err := m.iod.open(ctx, way); err != nil {
		return fmt.Errorf("volume %s: %w", name, err)
	}
	if c.closing[string(v.Id)] > 0 {
		return nil
	}
	t := &tablepb.Table{
		Volume: id, Name: name, Generation: g.Config.Generation, BlockSize: served.BlockSize, ReadOnly: readOnly,
		Root:     &tablepb.Target{Length: v.Length, Kind: &tablepb.Target_Extent{Extent: &tablepb.Extent{Disk: id}}},
		KeyCheck: served.KeyCheck,
	}
	if live == nil || !sameTable(live.Table, t) {
		if err := m.iod.loadAside(ctx, g.Config, t); err != nil {
			return err
		}
	}
	if v.Encryption != nil && (live == nil || live.Locked) {
		if err := m.unlock(ctx, id, v.Encryption); err != nil {
			return fmt.Errorf("volume %s is locked: %w", name, err)
		}
	}
	if socket := m.socketOf("here", g.Config, v); exportAt(state, id, socket) == nil {
		if err := m.iod.exportSocket(ctx, id, socket, readOnly); err != nil {
			return err
		}
	}
	if link := m.linkOf(g.Config, v); exportAt(state, id, link) == nil {
		_, err = m.iod.ExportDevice(ctx, id, m.deviceOf(g.Config, v), readOnly)
	}
	return err
}

// claimMaster imports a group that has no master, if this node uses it. Several nodes may, so each has its turn.
func (c *cluster) claimMaster(g *session.SharedGroup) {
	var users []string
	for _, v := range g.Config.Volumes {
		for _, u := range v.Users {
			if core.MemberOf(c.view, u.Node) != nil {
				users = append(users, u.Node)
			}
		}
	}
	turn := slices.Index(slices.Compact(slices.Sorted(slices.Values(users))), c.Node())
	switch {
	case len(users) == 0:
	case c.master(g) != nil: // this node, as the others believe: they wait for it
		turn = 1
	case turn >= 0 && g.Lock.GetState() != recordpb.LockState_LOCK_STATE_HELD:
		turn++ // it is being handed over, and its next master is on its way
	}
	if turn < 0 || !c.view.Lease || c.handingOver[g.ID] > 0 {
		delete(c.orphans, g.ID)
		return
	}
	m := c.m
	if _, known := c.orphans[g.ID]; !known {
		c.orphans[g.ID] = m.Now()
	}
	wait := c.orphans[g.ID] + time.Duration(turn)*turnToTake - m.Now()
	if wait > 0 {
		m.After(wait, func() { c.news++ })
		return
	}
	if c.claiming[g.ID] {
		return
	}
	c.claiming[g.ID] = true
	why := "the node that had it has left the cluster"
	if g.Lock.GetState() != recordpb.LockState_LOCK_STATE_HELD {
		why = "it is in use, and has no master"
	}
	m.Go(func() {
		// This may have to wait, for another import or a slow disk: by then somebody else may have had a turn.
		err := m.importShared(m.life, g.ID, g.Lock, records.ByVold(why))
		if m.warnOnce(err, "a shared disk group has no master yet", "group", g.Config.Name) != nil {
			m.Sleep(m.life, calls.RetryMost)
		}
		delete(c.claiming, g.ID)
		c.news++
	})
}

// proxyID is the identity of what this node's iod makes of another node's volume.
func proxyID(volume []byte) []byte {
	sum := sha256.Sum256(append([]byte("here"), volume...))
	return sum[:len(volume)]
}
