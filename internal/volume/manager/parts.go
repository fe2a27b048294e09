package manager

import (
	"context"
	"crypto/ed25519"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/freezing"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/replication"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/snapshotting"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// This file connects the core with packages freezing, snapshotting and replication, as package core declares it.

func (m *Manager) addParts() {
	m.node = &core.Node{
		Env: &m.Env, Reporter: nodeForParts{m}, Life: m.life, HostName: m.Host.Name, RunDir: m.RunDir,
		Iod: m.iod, Cluster: m.cluster, Devices: nodeForParts{m}, FileSystems: m.FileSystems,
	}
	snapshotsOf := func(g *group) *snapshotting.Group { return g.snapshots }
	replicasOf := func(g *group) *replication.Group { return g.replicas }
	m.freezes = freezing.NewService(m.node)
	m.snapshots = snapshotting.NewNode(m.node, groupsForPart[*snapshotting.Group]{m, snapshotsOf})
	m.sites = replication.NewNode(m.node, groupsForPart[*replication.Group]{m, replicasOf}, m.snapshots, m.Sites)
}

func (g *group) addParts() {
	offered := &core.Group{
		Records: g, Observed: g, Node: g.m.node, Life: g.life,
		Space: g, Zeroes: g.zeroes, Disks: g, Tables: groupForParts{g}, Users: g, Keys: g,
	}
	g.snapshots = g.m.snapshots.NewGroup(offered)
	g.replicas = g.m.sites.NewGroup(offered, g.snapshots)
	g.snapshots.Consult(g.replicas)
}

// DoForSite does a request of another site: see [replication.Node.DoForSite].
func (m *Manager) DoForSite(
	ctx context.Context, site ed25519.PublicKey, proved []ed25519.PublicKey, q proto.Message,
) (proto.Message, error) {
	return m.sites.DoForSite(ctx, site, proved, q)
}

// groupsForPart implements [core.Groups].
type groupsForPart[G core.Observed] struct {
	m      *Manager
	partOf func(*group) G
}

func (p groupsForPart[G]) Imported() []G {
	all := make([]G, len(p.m.groups))
	for i, g := range p.m.groups {
		all[i] = p.partOf(g)
	}
	return all
}

func (p groupsForPart[G]) Named(name string) (none G, _ error) {
	g, err := p.m.group(name)
	if err != nil {
		return none, err
	}
	return p.partOf(g), nil
}

func (p groupsForPart[G]) Observe(ctx context.Context, groups ...G) *iodpb.StateResponse {
	return observe(ctx, p.m, groups...).state
}

// groupForParts implements [core.Tables].
type groupForParts struct{ *group }

func (g groupForParts) Unservable(volume []byte) error          { return g.unservable[string(volume)] }
func (g groupForParts) MarkUnservable(volume []byte, why error) { g.unservable[string(volume)] = why }
func (g groupForParts) StaleTables() error                      { return g.staleTables }
func (g groupForParts) AlignedWith() uint64                     { return g.alignedWith }
func (g groupForParts) AlignSoon()                              { g.alignWakeups++ }

// AwaitsTables implements [core.Observed].
func (g *group) AwaitsTables() bool {
	return g.alignedWith != g.m.iod.incarnation && g.life.Err() == nil
}

// AwaitsDevice implements [core.Observed].
func (g *group) AwaitsDevice(state *iodpb.StateResponse) bool {
	return (g.starting || g.returning) && g.lacksDevice(state) || g.awaitsKey(state)
}

// ChangesEnded implements [core.Observed].
func (g *group) ChangesEnded() uint64 { return g.changesEnded }

// MissesChange implements [core.Observed].
func (g *group) MissesChange(state *iodpb.StateResponse, endedBefore uint64) bool {
	overlaps := g.changing || g.changesEnded != endedBefore
	lacks := func(v *recordpb.Volume) bool {
		live := state.Volume(v.Id)
		return g.runs(v) && (live == nil || records.ReplacesContent(v, live.Table))
	}
	return overlaps && slices.ContainsFunc(g.Config().Volumes, lacks)
}

// View implements [core.Cluster].
func (c *cluster) View() *v1.ClusterView { return c.view }

// nodeForParts implements [core.Reporter] and [core.Devices].
type nodeForParts struct{ *Manager }

func (s nodeForParts) Announce(code, format string, args ...any) { s.announce(code, format, args...) }

func (s nodeForParts) WarnOnce(err error, text string, args ...any) error {
	return s.warnOnce(err, text, args...)
}

func (s nodeForParts) LinkOf(c *recordpb.Group, v *recordpb.Volume) string { return s.linkOf(c, v) }

func (s nodeForParts) HasDevice(state *iodpb.StateResponse, c *recordpb.Group, v *recordpb.Volume) bool {
	return s.hasDevice(state, c, v)
}

// CheckMastersRequest checks a request of a group's master about this node's devices.
func (s nodeForParts) CheckMastersRequest(ctx context.Context, group string, volumes []string) error {
	if !calls.RequestOf(ctx).Peer || s.FileSystems == nil {
		return invalid("only a disk group's master asks for this step")
	}
	for _, name := range volumes {
		if _, _, err := s.cluster.findShared(ctx, group+"/"+name); err != nil {
			return err
		}
	}
	return nil
}
