package manager

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/rehearsal"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// shareEvery is how often iod is asked to share this node's disks again. It then opens those anew that have failed.
const shareEvery = 2 * time.Second

// sharing is how far iod serves this node's disks to the others.
type sharing struct {
	// turn is held while iod is told which disks to share.
	turn fiber.Lock
	// offered are the shared disks as they were last read. Setting it to nil has them read again.
	offered []*iodpb.Disk
	// introduced is the incarnation of iod that knows this node's name and certificate.
	introduced uint64
}

// keepSharing carries out each view, and tells clusterd: who is out of it uses neither disks nor volumes of this node.
func (c *cluster) keepSharing() {
	m := c.m
	var carried [2]uint64
	news := func() [2]uint64 { return [2]uint64{c.memberships, m.iod.incarnation} }
	calls.Keep(m.life, m.Scheduler, shareEvery, news, func() error {
		now, view := news(), c.view
		if view == nil || now == carried && len(m.Shared) == 0 {
			return nil
		}
		late := m.warnOnce(c.serve(m.life), "this node's disks are not served to the others yet")
		if now == carried {
			return late
		}
		// A disk that can't be shared is no reason to leave the cluster; a data path that says nothing is.
		if late != nil && (len(m.Shared) > 0 || slices.ContainsFunc(m.groups, (*group).Shared)) {
			if _, err := m.iod.State(m.life); err != nil {
				return late
			}
		}
		ctx, cancel := m.WithTimeout(m.life, calls.HoldLimit)
		defer cancel()
		err := errors.Join(late, calls.Tell(ctx, m.Monitor, &v1.AnswerViewRequest{Epoch: view.Epoch}))
		if err == nil {
			carried = now
		}
		return err
	})
}

// serve this node's shared disks to the members of the view.
func (c *cluster) serve(ctx context.Context) error {
	m := c.m
	defer m.Lock(&c.turn)()
	admitted := m.Peers.Admit(c.view)
	if !slices.EqualFunc(c.offered, m.Shared, func(d *iodpb.Disk, path string) bool { return d.Path == path }) {
		c.offered = nil
		for _, d := range m.set.LookAt(ctx, m.Shared) {
			if d.Err == nil {
				c.offered = append(c.offered, offerOf(d))
			}
		}
	}
	self := core.MemberOf(c.view, c.Node())
	if self == nil {
		return nil // whoever is in the view fences this node
	}
	q := &iodpb.ShareRequest{StateDir: m.StateDir, Node: self.Node}
	for _, d := range c.offered {
		q.Disks = append(q.Disks, m.withPaths(&iodpb.Disk{Id: d.Id, Path: d.Path, Group: d.Group}))
	}
	for _, x := range c.view.Members {
		q.Nodes = append(q.Nodes, x.Node)
		if x != self {
			q.Servers = append(q.Servers, &iodpb.DiskServer{Node: x.Node, Addresses: m.Peers.DiskAddresses(x)})
		}
	}
	if len(q.Nodes) > 1 {
		q.Addresses = m.Peers.DiskAddresses(self)
	}
	life := m.iod.incarnation
	err := calls.Tell(ctx, m.iod, q)
	c.introduced = life
	if err != nil {
		c.offered = nil // a path may lead to another disk now
	}
	return errors.Join(err, admitted)
}

// offerOf a disk. A free one counts as a group, so that the groups which are made of such disks have different loops.
func offerOf(d *session.Device) *iodpb.Disk {
	group := d.GroupID()
	if group.IsZero() {
		group = d.Disk
	}
	return &iodpb.Disk{Id: d.Disk[:], Path: d.Path, Group: group[:]}
}

// awaitIntroduction of a new iod to the cluster: before that no other node lets it in.
func (c *cluster) awaitIntroduction(ctx context.Context) {
	c.m.Within(ctx, calls.PeerTimeout, func() bool { return c.introduced == c.m.iod.incarnation })
}

// share disks of this machine with the cluster, or no longer. The caller has m.admin.
func (c *cluster) share(ctx context.Context, paths []string, shared bool) error {
	next := slices.DeleteFunc(slices.Clone(c.m.Shared), func(p string) bool { return slices.Contains(paths, p) })
	if shared {
		next = append(next, paths...)
	}
	next = slices.Compact(slices.Sorted(slices.Values(next)))
	if err := c.m.Machine.KeepShared(next); err != nil {
		return err
	}
	c.m.Shared = next
	c.offered = nil
	return c.serve(ctx)
}

// closeShared has iod let go of a shared disk. It holds a block device exclusively, and nothing else can change that.
func (c *cluster) closeShared(ctx context.Context, path string) error {
	state, err := c.m.iod.State(ctx) // the disk's header may be gone
	if err != nil {
		return err
	}
	q := &iodpb.CloseDisksRequest{Unshare: true}
	for _, d := range state.Disks {
		if d.Path == path {
			q.Ids = append(q.Ids, d.Id)
		}
	}
	err = calls.Tell(ctx, c.m.iod, q)
	if KindOf(err) == Refused {
		return refused("%s is still open: %v. Move its disk group to another node first, with holdfast group switch "+
			"or holdfast dg master", path, err)
	}
	return err
}

// unshare disks for good, and free their devices. The caller has m.admin.
func (c *cluster) unshare(ctx context.Context, paths []string) error {
	closeAll := func(paths []string) (err error) {
		for _, path := range paths {
			err = errors.Join(err, c.closeShared(ctx, path))
		}
		return err
	}
	open := slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return !c.shares(path) })
	if err := closeAll(open); err != nil { // they stay shared, or nothing would ever close them
		return errors.Join(err, c.serve(ctx))
	}
	if err := c.share(ctx, paths, false); err != nil {
		return err
	}
	return closeAll(open) // a new view may have had them opened again meanwhile
}

// alter the header of a disk. One that is shared, and that no node uses, is closed meanwhile. The caller has m.admin.
func (c *cluster) alter(
	ctx context.Context, path string, work func() (*session.Device, error),
) (*session.Device, error) {
	if !slices.Contains(c.m.Shared, path) || rehearsal.Active(ctx) || c.checkUnused(ctx, path) != nil {
		return c.m.set.Alter(ctx, path, work)
	}
	defer func() {
		c.offered = nil
		_ = c.m.warnOnce(c.serve(c.m.life), "a disk is not shared again", "path", path)
	}()
	if err := c.closeShared(ctx, path); err != nil {
		return nil, err
	}
	return c.m.set.Alter(ctx, path, work)
}

// shareOrUndo keeps no disk that iod can't open among the shared ones: all later sharing would fail for it.
func (c *cluster) shareOrUndo(ctx context.Context, paths []string) error {
	added := slices.DeleteFunc(slices.Clone(paths), c.shares)
	err := c.share(ctx, paths, true)
	if err == nil || len(added) == 0 {
		return err
	}
	if c.share(c.m.life, added, false) != nil { // also if the caller has given up
		return err // those disks were not the cause
	}
	return refused("%s can't be shared: %v", strings.Join(added, ", "), err)
}

// shares says whether other nodes can use a disk of this machine.
func (c *cluster) shares(path string) bool {
	return session.Remote(path) || slices.Contains(c.m.Shared, path)
}

// inherits reports whether a group becomes this cluster's with its import: another cluster had it, or this one before
// a restore, and its disks are shared here. As one machine's own group it could not use the other nodes' disks.
func (c *cluster) inherits(f *diskgroup.Finding) bool {
	shared := func(d *diskgroup.Found) bool { return c.shares(d.Path) }
	return !c.ID().IsZero() && len(f.Lock.GetCluster()) > 0 && slices.ContainsFunc(f.Disks, shared)
}

// diskRecord returns the record of a disk for a group. In a cluster it names the node that the disk fails with.
func (c *cluster) diskRecord(d *session.Device, name string) *recordpb.Disk {
	h := c.m.Host
	node := cmp.Or(nodeOf(d.Path), c.Node())
	h.Name = cmp.Or(node, h.Name)
	r := d.Record(name, h)
	if node != "" {
		r.Domains = []string{"host=" + node}
	}
	return r
}

// checkUnused refuses a disk of this machine whose group some node of the cluster has imported.
func (c *cluster) checkUnused(ctx context.Context, path string) error {
	for _, d := range c.m.set.LookAt(ctx, []string{path}) {
		if d.Err != nil {
			continue
		}
		if l := d.GetLock(); l.GetState() == recordpb.LockState_LOCK_STATE_HELD && len(l.GetCluster()) > 0 &&
			ondisk.IDOf(l.GetCluster()) == c.ID() && !c.hasLeft(ctx, d) {
			return refused("%s is disk %s of group %s, which node %s serves: take it out first with holdfast dg "+
				"remove-disk %[3]s %[2]s", path, d.GetDiskName(), d.GetGroupName(), l.GetHostName())
		}
	}
	return nil
}

// hasLeft says whether the cluster's record of a disk's group lacks the disk. One that was taken out while it was
// missing still has its old header.
func (c *cluster) hasLeft(ctx context.Context, d *session.Device) bool {
	g, err := c.sharedGroup(ctx, d.GroupID().String())
	isIt := func(member *recordpb.Disk) bool { return ondisk.IDOf(member.GetId()) == d.Disk }
	return err == nil && g != nil && !slices.ContainsFunc(g.Config.GetDisks(), isIt)
}

// shareOwnDisks shares those disks of a shared group that this machine has.
func (c *cluster) shareOwnDisks(ctx context.Context, members []*recordpb.Disk) error {
	if c.ID().IsZero() {
		return errNoCluster
	}
	scan := c.m.set.Scan(ctx)
	if r := rehearsal.Of(ctx); r != nil {
		scan.Devices = append(scan.Devices, r.Devices...)
	}
	if err := c.m.set.MayShare(scan, members); err != nil {
		return refused("%v", err)
	}
	if rehearsal.Active(ctx) {
		return nil
	}
	var own []string
	for _, d := range members {
		if !session.Remote(d.LastPath) {
			own = append(own, d.LastPath)
		}
	}
	return c.share(ctx, own, true)
}

// notShared says why a disk of another node, NODE:PATH, can't be used, and what to do there.
func (c *cluster) notShared(disk string) error {
	node, path, _ := strings.Cut(disk, ":")
	if core.MemberOf(c.view, node) == nil {
		return refused("node %q is not a member of the cluster: holdfast volume cluster show", node)
	}
	return refused("node %s does not share %s: on %[1]s run holdfast disk share %[2]s. If that is a link, "+
		"write the path that holdfast disk list shows there", node, path)
}
