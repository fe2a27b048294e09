package replication

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/freezing"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

// The kernel caches what is written to a block device, and what is read from it. So a role moves only when nothing
// waits in that cache, a Secondary's devices are read-only, and a new Primary's forget what they have cached.

// protection is what a group knows of the read-only flags of its devices. Losing it loses nothing: V3.
type protection struct {
	// here is held while the flags on this machine are set.
	here fiber.Lock
	// elsewhere is held while other nodes are asked to set theirs.
	elsewhere fiber.Lock
	// roles has the role that the devices were last given, by the identity of the log.
	roles map[string]replicapb.Role
	// told has the flags that each node has last set, by node and volume.
	told map[string]map[string]bool
	// generation is that of the records for which told is valid.
	generation uint64
}

// claimDevices refuses a migration while a file system or a program could have writes in memory. Otherwise nothing
// can be mounted until release is called, which also gives the devices of both sites their new roles.
func (r Replica) claimDevices(ctx context.Context, to *replicapb.Member) (release func(), _ error) {
	f, err := freezing.Begin(ctx, r.g.Group, r.Bound(), true)
	if err != nil {
		return nil, refused("replica %s keeps its Primary, or writes that are still in memory at site %s would be "+
			"lost: %v. Stop the application and unmount first", r, r.site(), err)
	}
	for _, v := range r.Bound() {
		for _, node := range f.Older {
			if u := records.UserOf(v, node); u != nil && !u.ReadOnly {
				_ = f.Thaw(ctx)
				return nil, refused("node %s has volume %s, and its release can't tell whether writes are still in "+
					"memory: run holdfast volume detach %s/%[2]s --here there first", node, v.Name, r.g.Config().Name)
			}
		}
	}
	return func() {
		moved := r.g.m.FileSystems != nil && r.peek(ctx).GetRole() == roleSecondary
		_ = f.Thaw(ctx)
		if moved { // without this call its devices follow a moment after the command has returned
			_, _ = askMember[*sitepb.PromotedResponse](ctx, r, to, &sitepb.PromotedRequest{Replica: r.Config().GetId()})
		}
	}, nil
}

// mountsHere says what keeps this site's devices from being claimed, or returns "".
func (r Replica) mountsHere(ctx context.Context) string {
	f, err := freezing.Begin(ctx, r.g.Group, r.Bound(), true)
	if err != nil {
		return err.Error()
	}
	_ = f.Thaw(ctx)
	return ""
}

// mountsAt is mountsHere of another site. One that is away, or of an older release, names nothing.
func (r Replica) mountsAt(ctx context.Context, m *replicapb.Member) string {
	if r.g.m.FileSystems == nil || !LinkTo(r.peek(ctx), m.Name).GetConnected() {
		return ""
	}
	answer, _ := askMember[*sitepb.MountsResponse](ctx, r, m, &sitepb.MountsRequest{Replica: r.Config().GetId()})
	return sanitize(answer.GetUsers())
}

func (v siteCall) Mounts(ctx context.Context, q *sitepb.MountsRequest) (*sitepb.MountsResponse, error) {
	r, _, err := v.replica(q.Replica)
	if err != nil {
		return nil, err
	}
	return &sitepb.MountsResponse{Users: r.mountsHere(ctx)}, nil
}

// mountWarnings of a takeover, which no mount may keep from happening, nor delay for long.
func (r Replica) mountWarnings(ctx context.Context, live *replicapb.State, force bool) (notes []string) {
	if r.g.m.FileSystems == nil {
		return nil
	}
	brief, cancel := r.g.m.WithTimeout(ctx, calls.DefaultTimeout)
	defer cancel()
	if live.Role != rolePrimary {
		if users := r.mountsHere(brief); users != "" && brief.Err() == nil {
			notes = append(notes, fmt.Sprintf("At this site %s. What is cached there is outdated: unmount before "+
				"you write, and do not remount.", users))
		}
	}
	for _, m := range r.others() {
		if !force || LinkTo(live, m.Name).GetRole() != rolePrimary {
			continue
		}
		if users := r.mountsAt(brief, m); users != "" {
			notes = append(notes, fmt.Sprintf("At site %s %s. Writes that are still in memory there are lost.",
				m.Name, users))
		}
	}
	return notes
}

// Promoted returns when the devices of this site can be written.
func (v siteCall) Promoted(ctx context.Context, q *sitepb.PromotedRequest) (*sitepb.PromotedResponse, error) {
	r, _, err := v.replica(q.Replica)
	if err != nil {
		return nil, err
	}
	r.await(ctx, calls.PeerTimeout, func(s *replicapb.State) bool { return s.GetRole() == rolePrimary })
	return &sitepb.PromotedResponse{}, nil
}

// followRole gives the devices a role that they do not have yet, before anybody is told of it.
func (r Replica) followRole(ctx context.Context, role replicapb.Role) {
	p := &r.g.protection
	if r.g.m.FileSystems == nil || role == 0 || p.roles[string(r.id)] == role {
		return
	}
	_ = r.g.ProtectAll(ctx) // keepDevices repeats what fails
	if p.roles == nil {
		p.roles = map[string]replicapb.Role{}
	}
	p.roles[string(r.id)] = role
}

// ProtectAll is protectHere on all nodes that use the group's volumes.
func (g *Group) ProtectAll(ctx context.Context) error {
	return errors.Join(g.ProtectHere(ctx), g.protectElsewhere(ctx))
}

// secondary says whether a volume is a Secondary's. That is unknown while its log is being read.
func secondary(v *recordpb.Volume, state *iodpb.StateResponse) (is, known bool) {
	if v.Binding == nil {
		return false, true
	}
	live := state.Volume(v.Binding.Log).GetReplica()
	return live.GetRole() == roleSecondary && !slices.Contains(live.Released, v.Binding.Number), live.GetRole() != 0
}

// ProtectHere makes this machine's block devices read-only for a Secondary, and writable otherwise.
func (g *Group) ProtectHere(ctx context.Context) error {
	m := g.m
	if m.FileSystems == nil || g.Config().Site == nil {
		return nil
	}
	defer m.Lock(&g.protection.here)()
	state, err := m.Iod.State(ctx)
	if err != nil {
		return err
	}
	var faults []error
	fiber.Each(m.Scheduler, g.Config().Volumes, calls.AtOnce, func(v *recordpb.Volume) {
		if is, known := secondary(v, state); known && m.Devices.HasDevice(state, g.Config(), v) {
			err := m.protect(ctx, g.Config(), v, is)
			faults = append(faults, err)
		}
	})
	return errors.Join(faults...)
}

func (m *Node) protect(ctx context.Context, c *recordpb.Group, v *recordpb.Volume, readOnly bool) error {
	ctx, cancel := m.WithTimeout(ctx, calls.PeerTimeout)
	defer cancel()
	if err := m.FileSystems.Protect(ctx, m.Devices.LinkOf(c, v), readOnly); err != nil {
		return fmt.Errorf("the device of volume %s/%s does not follow its role: %w", c.Name, v.Name, err)
	}
	return nil
}

// protectElsewhere has other nodes set the flags of theirs.
func (g *Group) protectElsewhere(ctx context.Context) error {
	m, p := g.m, &g.protection
	if g.Config().Site == nil || !g.Shared() {
		return nil
	}
	defer m.Lock(&p.elsewhere)()
	state, err := m.Iod.State(ctx)
	if err != nil {
		return err
	}
	c := g.Config()
	want := map[string]map[string]bool{}
	for _, v := range c.Volumes {
		is, known := secondary(v, state)
		for _, node := range g.Users.OtherUsers(v) {
			if want[node] == nil {
				want[node] = map[string]bool{}
			}
			if known {
				want[node][v.Name] = is
			}
		}
	}
	if p.generation != c.Generation { // a node may have attached a volume anew
		p.generation = c.Generation
		p.told = map[string]map[string]bool{}
	}
	var faults []error
	fiber.Each(m.Scheduler, slices.Sorted(maps.Keys(want)), calls.AtOnce, func(node string) {
		member := core.MemberOf(m.Cluster.View(), node)
		if member == nil || maps.Equal(p.told[node], want[node]) {
			return
		}
		delete(p.told, node)
		_, err := m.Cluster.Forward(ctx, member, &v1.ProtectDevicesRequest{Group: c.Name, ReadOnly: want[node]},
			calls.PeerTimeout)
		if err != nil && !calls.UnknownThere(err) {
			faults = append(faults, fmt.Errorf("node %s: %w", node, err))
			return
		}
		p.told[node] = want[node]
	})
	return errors.Join(faults...)
}

func (s replicaService) Protect(
	ctx context.Context, q *v1.ProtectDevicesRequest,
) (*v1.ProtectDevicesResponse, error) {
	names := slices.Sorted(maps.Keys(q.ReadOnly))
	if err := s.Devices.CheckMastersRequest(ctx, q.Group, names); err != nil {
		return nil, err
	}
	var faults []error
	fiber.Each(s.Scheduler, names, calls.AtOnce, func(name string) {
		err := s.protect(ctx, &recordpb.Group{Name: q.Group}, &recordpb.Volume{Name: name}, q.ReadOnly[name])
		faults = append(faults, err)
	})
	return &v1.ProtectDevicesResponse{}, errors.Join(faults...)
}
