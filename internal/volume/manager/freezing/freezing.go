// Package freezing keeps the file systems on some volumes still, on all nodes that have them: V19 of package manager.
package freezing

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
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

const (
	// freezeLimit is how long a file system stays frozen at most. A change of tables fits into it.
	freezeLimit = 2 * calls.HoldLimit
	// claimLimit is how long a migration keeps file systems from being mounted.
	claimLimit = calls.ForwardTimeout
	// freezeTimeout is how long hooks and the writing of a file system's cache may take.
	freezeTimeout = 90 * time.Second
)

// A Freeze keeps what uses some volumes still, on all nodes that have them.
type Freeze struct {
	m *core.Node
	// thaws by node; this one is "".
	thaws map[string]core.Thaw
	// Older are nodes whose release can't freeze.
	Older []string
	// Unreplayed are the volumes whose file system leaves its log to be replayed.
	Unreplayed []string
	// Stuck is what has failed to thaw.
	Stuck ThawFaults
}

// ThawFaults say what has failed as a freeze ended. They keep no snapshot from being taken.
type ThawFaults []string

// Beside adds them to the error of a command that has failed anyway.
func (t ThawFaults) Beside(err error) error {
	if len(t) == 0 {
		return err
	}
	return calls.Refused.Errorf("%v; %s", calls.ForCaller(err), strings.Join(t, "; "))
}

// Err is the end of a command that has done all else.
func (t ThawFaults) Err(taken []*recordpb.Volume) error {
	if len(t) == 0 {
		return nil
	}
	return calls.Refused.Errorf("the snapshots are taken (%s), but an application or a file system may still be "+
		"frozen: %s. Thaw it yourself", records.ShortList(records.VolumeNames(taken)), strings.Join(t, "; "))
}

// Begin to freeze volumes, or claim their devices. If it fails nothing stays frozen. The caller must not have the lock
// for changes: the writes that end a file system's work may need a decision.
func Begin(ctx context.Context, g *core.Group, volumes []*recordpb.Volume, claim bool) (*Freeze, error) {
	m := g.Node
	f := &Freeze{m: m, thaws: map[string]core.Thaw{}}
	if m.FileSystems == nil || len(volumes) == 0 {
		return f, nil
	}
	names := map[string][]string{}
	for _, v := range volumes {
		nodes := g.Users.OtherUsers(v)
		if len(nodes) == 0 || records.UserOf(v, m.Cluster.Node()) != nil {
			nodes = append(nodes, "")
		}
		for _, node := range nodes {
			names[node] = append(names[node], v.Name)
		}
	}
	var faults []error
	fiber.Each(m.Scheduler, slices.Sorted(maps.Keys(names)), calls.AtOnce, func(node string) {
		q := &v1.FreezeFileSystemsRequest{Id: m.FreshID(), Group: g.Config().Name, Volumes: names[node], Claim: claim}
		err := f.begin(ctx, node, q)
		faults = append(faults, err)
	})
	if err := errors.Join(faults...); err != nil {
		_ = f.Thaw(ctx)
		return nil, f.Stuck.Beside(err)
	}
	return f, nil
}

// begin the freeze on one node.
func (f *Freeze) begin(ctx context.Context, node string, q *v1.FreezeFileSystemsRequest) error {
	c := f.m.Cluster
	if node == "" {
		thaw, unreplayed, err := freezeHere(ctx, f.m, q)
		if err == nil {
			f.Unreplayed = append(f.Unreplayed, unreplayed...)
			f.thaws[node] = thaw
		}
		return err
	}
	member := core.MemberOf(c.View(), node)
	if member == nil {
		return nil
	}
	frozen, err := c.Forward(ctx, member, q, freezeTimeout)
	switch {
	case calls.UnknownThere(err):
		f.Older = append(f.Older, node)
		return nil
	case err != nil:
		return fmt.Errorf("on node %s: %v", node, err)
	}
	f.Unreplayed = append(f.Unreplayed, frozen.(*v1.FreezeFileSystemsResponse).Unreplayed...)
	f.thaws[node] = func(ctx context.Context) *v1.ThawFileSystemsResponse {
		answer, err := c.Forward(ctx, member, &v1.ThawFileSystemsRequest{Id: q.Id}, freezeTimeout)
		if err != nil {
			return &v1.ThawFileSystemsResponse{Early: true}
		}
		return answer.(*v1.ThawFileSystemsResponse)
	}
	return nil
}

func freezeHere(ctx context.Context, m *core.Node, q *v1.FreezeFileSystemsRequest) (core.Thaw, []string, error) {
	order := core.Freezing{Devices: map[string]string{}, Claim: q.Claim, Limit: freezeLimit}
	if q.Claim {
		order.Limit = claimLimit
	}
	for _, name := range q.Volumes {
		order.Devices[q.Group+"/"+name] = m.Devices.LinkOf(&recordpb.Group{Name: q.Group}, &recordpb.Volume{Name: name})
	}
	ctx, cancel := m.WithTimeout(ctx, freezeTimeout)
	defer cancel()
	thaw, unreplayed, err := m.FileSystems.Freeze(ctx, order)
	for i, name := range unreplayed {
		unreplayed[i] = strings.TrimPrefix(name, q.Group+"/")
	}
	return thaw, unreplayed, err
}

// Holds reports whether any node has frozen something.
func (f *Freeze) Holds() bool { return len(f.thaws) > 0 }

// Thaw on all nodes, also for a caller that has gone. The error says where the freeze has not lasted until now.
func (f *Freeze) Thaw(ctx context.Context) error {
	ctx, cancel := f.m.WithTimeout(context.WithoutCancel(ctx), freezeTimeout)
	defer cancel()
	var faults []error
	fiber.Each(f.m.Scheduler, slices.Sorted(maps.Keys(f.thaws)), calls.AtOnce, func(node string) {
		answer, where := f.thaws[node](ctx), ""
		if node != "" {
			where = " on node " + node
		}
		if answer.Early {
			faults = append(faults, fmt.Errorf("the freeze%s has ended too early", where))
		}
		if answer.Fault != "" {
			text := fmt.Sprintf("a thaw%s has failed: %s", where, answer.Fault)
			f.Stuck = append(f.Stuck, text)
			f.m.Announce("snapshot.thaw-failed", "%s", text)
		}
	})
	return errors.Join(faults...)
}

// A Service freezes this node's file systems for the masters of their groups.
type Service struct {
	*core.Node
	// thaws end the freezes that other nodes have asked for, by the identity of the request.
	thaws map[string]core.Thaw
}

// NewService with nothing frozen.
func NewService(m *core.Node) *Service { return &Service{Node: m, thaws: map[string]core.Thaw{}} }

// Freeze until [Service.Thaw], or a limit.
func (s *Service) Freeze(
	ctx context.Context, q *v1.FreezeFileSystemsRequest,
) (*v1.FreezeFileSystemsResponse, error) {
	if err := s.Devices.CheckMastersRequest(ctx, q.Group, q.Volumes); err != nil {
		return nil, err
	}
	thaw, unreplayed, err := freezeHere(ctx, s.Node, q)
	if err != nil {
		return nil, calls.Refused.Errorf("%v", err)
	}
	id := string(q.Id)
	s.thaws[id] = thaw
	s.Go(func() { // the freeze ends by its limit, but a master that has died would leave the entry
		if !s.Within(s.Life, claimLimit, func() bool { return s.thaws[id] == nil }) {
			s.endFreeze(s.Life, id)
		}
	})
	return &v1.FreezeFileSystemsResponse{Unreplayed: unreplayed}, nil
}

func (s *Service) Thaw(
	ctx context.Context, q *v1.ThawFileSystemsRequest,
) (*v1.ThawFileSystemsResponse, error) {
	if err := s.Devices.CheckMastersRequest(ctx, "", nil); err != nil {
		return nil, err
	}
	return s.endFreeze(ctx, string(q.Id)), nil
}

func (s *Service) endFreeze(ctx context.Context, id string) *v1.ThawFileSystemsResponse {
	thaw := s.thaws[id]
	if thaw == nil { // it has ended with the vold before this one
		return &v1.ThawFileSystemsResponse{Early: true}
	}
	delete(s.thaws, id)
	return thaw(ctx)
}
