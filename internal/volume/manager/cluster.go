package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

// replayLasts is how long a restarted clusterd may show older records, while it reads its log again.
const replayLasts = 10 * time.Second

// cluster is what the manager has of the cluster that the machine belongs to, if it does. It implements
// [session.Cluster].
type cluster struct {
	m *Manager
	// view is the newest. It stays while clusterd is away: its nodes still serve their disks.
	view *v1.ClusterView
	// news counts views, records, and groups that come or go here.
	news uint64
	// memberships counts the views that clusterd expects an answer to.
	memberships uint64
	// versions is the sum of the versions of the last records. It falls when clusterd replays its log.
	versions uint64
	// replayEnds is the time until which the records may lack something, because versions has fallen.
	replayEnds time.Duration
	// listed has the identities of other nodes' disks, by NODE:PATH.
	listed map[string][16]byte

	sharing
	// following is held while this node begins or ends its use of a shared volume.
	following fiber.Lock
	// orphans says since when each group that is in use has had no master.
	orphans map[ondisk.ID]time.Duration
	// claiming are the orphans that this node is importing.
	claiming map[ondisk.ID]bool
	// handingOver counts, by group, the commands that are giving it to another node.
	handingOver map[ondisk.ID]int
	// closing counts, by volume, the commands that are removing its device here.
	closing map[string]int
	// detaching counts, by volume, the commands that have removed it here and are informing its master.
	detaching map[string]int
}

// View reports a view of the cluster. first: it is the first of a connection to clusterd.
func (m *Manager) View(view *v1.ClusterView, first bool) {
	c := m.cluster
	old := c.view
	if view.Epoch < old.GetEpoch() && view.Cluster == old.GetCluster() { // V6: clusterd reads its log again
		now := proto.CloneOf(old)
		now.Lease = view.Lease
		now.Stopping = view.Stopping
		view = now
	}
	c.view = view
	c.news++
	same := func(a, b *v1.ClusterMember) bool { return proto.Equal(a, b) }
	if !first && view.Epoch == old.GetEpoch() && slices.EqualFunc(old.GetMembers(), view.Members, same) {
		return
	}
	c.memberships++
	for _, x := range old.GetMembers() {
		if core.MemberOf(view, x.Node) == nil {
			m.Log.Info("a node has left the view: its disks are given up", "node", x.Node, "epoch", view.Epoch)
		}
	}
	for _, g := range m.groups {
		for _, d := range g.disks {
			if c.left(cmp.Or(d.path, d.hangsAt)) {
				g.markMissing(d)
			}
		}
		g.alignWakeups++
		g.tendWakeups++
	}
}

// nodeOf a path, if it is that of another node's disk.
func nodeOf(path string) string {
	if node, _, _ := strings.Cut(path, ":"); session.Remote(path) {
		return node
	}
	return ""
}

// left reports whether the path is that of a disk whose node is out of the view.
func (c *cluster) left(path string) bool {
	return nodeOf(path) != "" && core.MemberOf(c.view, nodeOf(path)) == nil
}

// keepAbandoning what is on its way to disks of nodes that have gone: their plexes fail now, not after a time-out.
func (c *cluster) keepAbandoning() {
	m := c.m
	calls.Keep(m.life, m.Scheduler, time.Hour, func() uint64 { return c.memberships }, func() error {
		if c.view == nil {
			return nil
		}
		state, err := m.iod.State(m.life) // it alone knows all: a vold before this one may have opened them
		for _, d := range state.GetDisks() {
			if c.left(d.Path) {
				q := &iodpb.AbandonRequest{
					Disks: [][]byte{d.Id}, Why: "node " + nodeOf(d.Path) + " has left the cluster",
				}
				err = errors.Join(err, calls.Tell(m.life, m.iod, q))
			}
		}
		return err
	})
}

// whileMember is ctx, for a limited time and as long as a node is in the view: nobody waits for one that has gone.
func (c *cluster) whileMember(ctx context.Context, node string, limit time.Duration) (context.Context, func()) {
	ctx, stop := c.m.WithTimeout(ctx, limit)
	ctx, cancel := c.m.While(ctx, func() bool { return core.MemberOf(c.view, node) != nil })
	return ctx, func() { cancel(); stop() }
}

// addressesOf returns the addresses of the node that serves a disk, or nil if no other member does.
func (c *cluster) addressesOf(path string) []string {
	if node := core.MemberOf(c.view, nodeOf(path)); node != nil {
		return c.m.Peers.DiskAddresses(node)
	}
	return nil
}

// importer is this host as the gates of disks know it.
func (m *Manager) importer() []byte {
	id := remote.Importer(m.Host.ID[:], m.Host.Boot[:])
	return id[:]
}

// ID implements [session.Cluster].
func (c *cluster) ID() ondisk.ID {
	id, _ := ondisk.ParseID(c.view.GetCluster()) // zero without a view
	return id
}

// Node implements [session.Cluster].
func (c *cluster) Node() string { return c.view.GetNode() }

// Disks implements [session.Cluster].
func (c *cluster) Disks(ctx context.Context) []string {
	members := c.view.GetMembers()
	listed := map[string][16]byte{}
	fiber.Each(c.m.Scheduler, members, len(members), func(node *v1.ClusterMember) {
		if node.Node == c.Node() {
			return
		}
		ctx, cancel := c.whileMember(ctx, node.Node, calls.PeerTimeout)
		defer cancel()
		list, _ := c.m.Peers.Disks(ctx, node) // its disks are missing then
		for _, d := range list {
			listed[node.Node+":"+d.Path] = d.ID
		}
	})
	maps.Copy(c.listed, listed)
	return slices.Sorted(maps.Keys(listed))
}

// Look implements [session.Cluster].
func (c *cluster) Look(ctx context.Context, path string) (session.Medium, error) {
	id, ok := c.listed[path]
	if !ok {
		return nil, fmt.Errorf("%s is not shared", path)
	}
	return c.open(ctx, path, remote.Look(id))
}

// Enter implements [session.Cluster].
func (c *cluster) Enter(ctx context.Context, path string, group, disk ondisk.ID, epoch uint64) (session.Medium, error) {
	by := remote.Import{Epoch: epoch, Host: [16]byte(c.m.importer())}
	if session.Remote(path) {
		return c.open(ctx, path, remote.Name(disk, by, "records"))
	}
	if err := c.m.Machine.Reserve(c.ID(), path, disk); err != nil {
		return nil, err
	}
	own := &iodpb.Disk{Id: disk[:], Path: path, Group: group[:], Epoch: epoch, Importer: by.Host[:]}
	return nil, c.m.iod.open(ctx, own)
}

// Shield implements [session.Cluster].
func (c *cluster) Shield(path string, disk ondisk.ID, several bool) error {
	return c.m.Machine.Shield(path, disk, several)
}

func (c *cluster) open(ctx context.Context, path, name string) (session.Medium, error) {
	node := core.MemberOf(c.view, nodeOf(path))
	if node == nil {
		return nil, fmt.Errorf("node %s is not in the cluster now", nodeOf(path))
	}
	ctx, cancel := c.whileMember(ctx, node.Node, calls.PeerTimeout)
	defer cancel()
	medium, err := c.m.Peers.Open(ctx, node, name)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return medium, nil
}

// Records implements [session.Cluster].
func (c *cluster) Records(ctx context.Context) (map[ondisk.ID]*session.Record, error) {
	if c.ID().IsZero() {
		return nil, nil
	}
	r, err := calls.Ask[*v1.ListRecordsResponse](ctx, c.m.Monitor, &v1.ListRecordsRequest{})
	if err != nil {
		return nil, calls.Transient(refused("clusterd does not answer: %v; holdfast status says more", err))
	}
	list := map[ondisk.ID]*session.Record{}
	versions := uint64(0)
	for _, one := range r.Records {
		id, err := ondisk.ParseID(one.Group)
		if err != nil {
			return nil, err
		}
		list[id] = &session.Record{Version: one.Version, Pages: one.Pages}
		versions += one.Version
	}
	if versions < c.versions {
		c.replayEnds = c.m.Now() + replayLasts
	}
	c.versions = versions
	return list, nil
}

// WriteRecord implements [session.Cluster].
func (c *cluster) WriteRecord(ctx context.Context, group ondisk.ID, version uint64, pages map[int64][]byte) error {
	err := calls.Tell(ctx, c.m.Monitor, &v1.WriteRecordRequest{Group: group.String(), Version: version, Pages: pages})
	if KindOf(err) == Stale {
		return fmt.Errorf("%w: %w", session.ErrStale, err)
	}
	return err
}

// forgetDestroyed groups: once no disk names them any more, nobody can have them back.
func (c *cluster) forgetDestroyed(ctx context.Context, scan *session.Scan) (err error) {
	ctx, cancel := c.m.WithTimeout(ctx, calls.HoldLimit)
	defer cancel()
	for id, version := range scan.Forgotten {
		q := &v1.WriteRecordRequest{Group: id.String(), Version: version, Delete: true}
		err = errors.Join(err, calls.Tell(ctx, c.m.Monitor, q))
	}
	return err
}

// checkNameIsFree refuses a second shared group of one name: resources and other nodes find a group by its name.
func (c *cluster) checkNameIsFree(ctx context.Context, name string) error {
	if g, _ := c.sharedGroup(ctx, name); g != nil { // without the cluster the creation fails by itself
		return refused("the cluster has a disk group %s already: choose another name. If its disks are gone for good, "+
			"run holdfast dg destroy %[1]s --force", name)
	}
	return nil
}

// giveUp a shared group whose disks are all gone, so that its name is free. For any other group it returns notHere.
func (c *cluster) giveUp(ctx context.Context, name string, notHere error) error {
	g, _ := c.sharedGroup(ctx, name)
	if g == nil || c.OtherMaster(g) != nil {
		return notHere
	}
	version, only := c.m.set.Scan(ctx).OnlyRecord(g.ID)
	if !only {
		return notHere
	}
	if err := c.checkNoClusterFS(ctx, g.Config.Name, g.Config.Volumes); err != nil {
		return err
	}
	return calls.Tell(ctx, c.m.Monitor, &v1.WriteRecordRequest{Group: g.ID.String(), Version: version, Delete: true})
}

func (c *cluster) SharedGroups(ctx context.Context) ([]*session.SharedGroup, error) {
	switch {
	case c.ID().IsZero() && c.m.InCluster:
		return nil, calls.Transient(errNoCluster)
	case c.ID().IsZero():
		return nil, errNoCluster
	}
	return c.m.set.Shared(ctx)
}

// sharedGroup finds a group by name or identity. It returns nil if the cluster has none such, or there is no cluster.
func (c *cluster) sharedGroup(ctx context.Context, name string) (*session.SharedGroup, error) {
	groups, err := c.m.set.Shared(ctx)
	for _, g := range groups {
		if g.Config.Name == name || g.ID.String() == name {
			return g, nil
		}
	}
	return nil, err
}

// master returns the member of the view that the lock of a shared group names, or nil.
func (c *cluster) master(g *session.SharedGroup) *v1.ClusterMember {
	if g == nil || g.Lock.GetState() != recordpb.LockState_LOCK_STATE_HELD {
		return nil
	}
	return core.MemberOf(c.view, g.Lock.GetHostName())
}

// OtherMaster is the master of a group, unless that is this node.
func (c *cluster) OtherMaster(g *session.SharedGroup) *v1.ClusterMember {
	if node := c.master(g); node.GetNode() != c.Node() {
		return node
	}
	return nil
}

// host that would import a group as it was found: for the cluster, if that has it.
func (c *cluster) host(f *diskgroup.Finding) diskgroup.Host {
	h, id := c.m.Host, c.ID()
	if ondisk.IDOf(f.Lock.GetCluster()) == id {
		h.Cluster = id
	}
	return h
}
