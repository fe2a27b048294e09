package manager

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	// freezeLimit is how long a file system stays frozen at most. A change of tables fits into it.
	freezeLimit = 2 * holdLimit
	// claimLimit is how long a migration keeps file systems from being mounted.
	claimLimit = forwardTimeout
	// freezeTimeout is how long hooks and the writing of a file system's cache may take.
	freezeTimeout = 90 * time.Second
)

// A Freezing says what is to be kept still on this machine.
type Freezing struct {
	// Devices by GROUP/VOLUME. They need not exist.
	Devices map[string]string
	// Claim the devices instead: see [v1.FreezeFileSystemsRequest].
	Claim bool
	// Limit ends it, whatever becomes of the manager.
	Limit time.Duration
}

// A Thaw ends a freeze, and reports how that has gone.
type Thaw func(ctx context.Context) *v1.ThawFileSystemsResponse

// A freeze keeps what uses some volumes still, on all nodes that have them.
type freeze struct {
	m *Manager
	// thaws by node; this one is "".
	thaws map[string]Thaw
	// older are nodes whose release can't freeze.
	older []string
	// unreplayed are the volumes whose file system leaves its log to be replayed.
	unreplayed []string
	// stuck is what has failed to thaw.
	stuck thawFaults
}

// thawFaults say what has failed as a freeze ended. They keep no snapshot from being taken.
type thawFaults []string

// beside adds them to the error of a command that has failed anyway.
func (t thawFaults) beside(err error) error {
	if len(t) == 0 {
		return err
	}
	return refused("%v; %s", forCaller(err), strings.Join(t, "; "))
}

// freeze volumes, or claim their devices. If it fails nothing stays frozen. The caller must not have g.change: the
// writes that end a file system's work may need a decision.
func (g *group) freeze(ctx context.Context, volumes []*recordpb.Volume, claim bool) (*freeze, error) {
	m := g.m
	f := &freeze{m: m, thaws: map[string]Thaw{}}
	if m.FileSystems == nil || len(volumes) == 0 {
		return f, nil
	}
	names := map[string][]string{}
	for _, v := range volumes {
		nodes := g.otherUsers(v)
		if len(nodes) == 0 || userOf(v, m.cluster.Node()) != nil {
			nodes = append(nodes, "")
		}
		for _, node := range nodes {
			names[node] = append(names[node], v.Name)
		}
	}
	var faults []error
	fiber.Each(m.Scheduler, slices.Sorted(maps.Keys(names)), atOnce, func(node string) {
		q := &v1.FreezeFileSystemsRequest{Id: m.newID(), Group: g.Config().Name, Volumes: names[node], Claim: claim}
		err := f.begin(ctx, node, q)
		faults = append(faults, err)
	})
	if err := errors.Join(faults...); err != nil {
		_ = f.thaw(ctx)
		return nil, f.stuck.beside(err)
	}
	return f, nil
}

// otherUsers are the members of the cluster, aside from this node, that have a block device of a volume.
func (g *group) otherUsers(v *recordpb.Volume) (nodes []string) {
	c := g.m.cluster
	for _, u := range v.Users {
		if u.Node != c.Node() && memberOf(c.view, u.Node) != nil {
			nodes = append(nodes, u.Node)
		}
	}
	return nodes
}

// begin the freeze on one node.
func (f *freeze) begin(ctx context.Context, node string, q *v1.FreezeFileSystemsRequest) error {
	c := f.m.cluster
	if node == "" {
		thaw, unreplayed, err := f.m.freezeHere(ctx, q)
		if err == nil {
			f.unreplayed = append(f.unreplayed, unreplayed...)
			f.thaws[node] = thaw
		}
		return err
	}
	member := memberOf(c.view, node)
	if member == nil {
		return nil
	}
	frozen, err := c.forward(ctx, member, q, freezeTimeout)
	switch {
	case unknownThere(err):
		f.older = append(f.older, node)
		return nil
	case err != nil:
		return fmt.Errorf("on node %s: %v", node, err)
	}
	f.unreplayed = append(f.unreplayed, frozen.(*v1.FreezeFileSystemsResponse).Unreplayed...)
	f.thaws[node] = func(ctx context.Context) *v1.ThawFileSystemsResponse {
		answer, err := c.forward(ctx, member, &v1.ThawFileSystemsRequest{Id: q.Id}, freezeTimeout)
		if err != nil {
			return &v1.ThawFileSystemsResponse{Early: true}
		}
		return answer.(*v1.ThawFileSystemsResponse)
	}
	return nil
}

func (m *Manager) freezeHere(ctx context.Context, q *v1.FreezeFileSystemsRequest) (Thaw, []string, error) {
	order := Freezing{Devices: map[string]string{}, Claim: q.Claim, Limit: freezeLimit}
	if q.Claim {
		order.Limit = claimLimit
	}
	for _, name := range q.Volumes {
		order.Devices[q.Group+"/"+name] = m.linkOf(&recordpb.Group{Name: q.Group}, &recordpb.Volume{Name: name})
	}
	ctx, cancel := m.WithTimeout(ctx, freezeTimeout)
	defer cancel()
	thaw, unreplayed, err := m.FileSystems.Freeze(ctx, order)
	for i, name := range unreplayed {
		unreplayed[i] = strings.TrimPrefix(name, q.Group+"/")
	}
	return thaw, unreplayed, err
}

// thaw on all nodes, also for a caller that has gone. The error says where the freeze has not lasted until now.
func (f *freeze) thaw(ctx context.Context) error {
	ctx, cancel := f.m.WithTimeout(context.WithoutCancel(ctx), freezeTimeout)
	defer cancel()
	var faults []error
	fiber.Each(f.m.Scheduler, slices.Sorted(maps.Keys(f.thaws)), atOnce, func(node string) {
		answer, where := f.thaws[node](ctx), ""
		if node != "" {
			where = " on node " + node
		}
		if answer.Early {
			faults = append(faults, fmt.Errorf("the freeze%s has ended too early", where))
		}
		if answer.Fault != "" {
			text := fmt.Sprintf("a thaw%s has failed: %s", where, answer.Fault)
			f.stuck = append(f.stuck, text)
			f.m.announce("snapshot.thaw-failed", "%s", text)
		}
	})
	return errors.Join(faults...)
}

// ownUse checks a request of a group's master about this node's devices.
func (s fileSystemService) ownUse(ctx context.Context, group string, volumes []string) error {
	if !requestOf(ctx).Peer || s.FileSystems == nil {
		return invalid("only a disk group's master asks for this step")
	}
	for _, name := range volumes {
		if _, _, err := s.cluster.findShared(ctx, group+"/"+name); err != nil {
			return err
		}
	}
	return nil
}

func (s fileSystemService) Freeze(
	ctx context.Context, q *v1.FreezeFileSystemsRequest,
) (*v1.FreezeFileSystemsResponse, error) {
	if err := s.ownUse(ctx, q.Group, q.Volumes); err != nil {
		return nil, err
	}
	thaw, unreplayed, err := s.freezeHere(ctx, q)
	if err != nil {
		return nil, refused("%v", err)
	}
	id := string(q.Id)
	s.devices.thaws[id] = thaw
	s.Go(func() { // the freeze ends by its limit, but a master that has died would leave the entry
		if !s.Within(s.life, claimLimit, func() bool { return s.devices.thaws[id] == nil }) {
			s.endFreeze(s.life, id)
		}
	})
	return &v1.FreezeFileSystemsResponse{Unreplayed: unreplayed}, nil
}

func (s fileSystemService) Thaw(
	ctx context.Context, q *v1.ThawFileSystemsRequest,
) (*v1.ThawFileSystemsResponse, error) {
	if err := s.ownUse(ctx, "", nil); err != nil {
		return nil, err
	}
	return s.endFreeze(ctx, string(q.Id)), nil
}

func (s fileSystemService) endFreeze(ctx context.Context, id string) *v1.ThawFileSystemsResponse {
	thaw := s.devices.thaws[id]
	if thaw == nil { // it has ended with the vold before this one
		return &v1.ThawFileSystemsResponse{Early: true}
	}
	delete(s.devices.thaws, id)
	return thaw(ctx)
}
