package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/keywrap"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/unlocking"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// This file gives iod the keys of the volumes that this node presents, and shows those that stay locked: V23.

var errNoKeyStore = refused("this volume manager has no place for keys")

// keyNews changes when a locked volume may have got its key.
func (m *Manager) keyNews() uint64 {
	if m.keys == nil {
		return 0
	}
	return m.keys.News
}

// unlock what iod serves under an identity, if the node has the key now.
func (m *Manager) unlock(ctx context.Context, id []byte, e *recordpb.Encryption) error {
	if m.keys == nil {
		return errNoKeyStore
	}
	key, err := m.keys.Lookup(e)
	if err != nil {
		return err
	}
	defer clear(key[:])
	return calls.Tell(ctx, m.iod, &iodpb.UnlockRequest{Volume: id, Key: key[:]})
}

// unlock the group's volumes, and return iod's state after that: it takes over their block devices only now.
func (g *group) unlock(ctx context.Context, state *iodpb.StateResponse) (*iodpb.StateResponse, error) {
	locked, changed := map[string]error{}, false
	for _, v := range g.Config().Volumes {
		if v.Encryption == nil || !state.Volume(v.Id).GetLocked() {
			continue
		}
		g.unlocking = true
		if err := g.m.unlock(ctx, v.Id, v.Encryption); err != nil {
			locked[string(v.Id)] = err
		} else {
			changed = true
		}
	}
	g.locked = locked
	if !changed {
		return state, nil
	}
	return g.m.iod.State(ctx)
}

// whyLocked is for a volume that iod calls locked.
func (g *group) whyLocked(v *recordpb.Volume) error {
	if why := g.locked[string(v.Id)]; why != nil {
		return why
	}
	return unlocking.ErrPending
}

// awaitsKey reports whether a volume is locked only because its first try has not ended, or is being unlocked.
func (g *group) awaitsKey(state *iodpb.StateResponse) bool {
	return g.unlocking || slices.ContainsFunc(g.Config().Volumes, func(v *recordpb.Volume) bool {
		return v.Encryption != nil && state.Volume(v.Id).GetLocked() && errors.Is(g.whyLocked(v), unlocking.ErrPending)
	})
}

// judgeLock adds what a locked volume lacks. It has failed only for the users of this node.
func (g *group) judgeLock(j *core.Verdict, info *v1.VolumeInfo, v *recordpb.Volume) v1.VolumeState {
	info.Encryption.Locked = g.whyLocked(v).Error()
	j.Say("it is locked on %s: %s; %s", g.m.ownName(), info.Encryption.Locked, unlockAdvice(g.Config(), v))
	if v.Attached || len(v.Listeners) > 0 {
		return v1.VolumeState_VOLUME_STATE_FAILED
	}
	return v1.VolumeState_VOLUME_STATE_DEGRADED
}

func unlockAdvice(c *recordpb.Group, v *recordpb.Volume) string {
	return fmt.Sprintf("repair that, or run holdfast volume key unlock %s/%s --recovery-key-file FILE there",
		c.Name, v.Name)
}

// awaitKey of a volume for a command. It returns nil for one that is not encrypted.
func (m *Manager) awaitKey(ctx context.Context, c *recordpb.Group, v *recordpb.Volume) (*keywrap.Key, error) {
	switch {
	case v.Encryption == nil:
		return nil, nil
	case m.keys == nil:
		return nil, errNoKeyStore
	}
	key, err := m.keys.Await(ctx, v.Encryption)
	if err != nil {
		return nil, m.lockedError(c, v, err)
	}
	return key, nil
}

// needKey refuses a command that would present a locked volume. After a power cut its key server may start later, so
// the command waits for as long as its caller does.
func (m *Manager) needKey(c *recordpb.Group, v *recordpb.Volume) error {
	switch {
	case v.Encryption == nil:
		return nil
	case m.keys == nil:
		return errNoKeyStore
	}
	key, err := m.keys.Lookup(v.Encryption)
	if err != nil {
		return calls.Transient(m.lockedError(c, v, err))
	}
	clear(key[:])
	return nil
}

func (m *Manager) lockedError(c *recordpb.Group, v *recordpb.Volume, why error) error {
	return refused("volume %s/%s is locked on %s: %v; %s", c.Name, v.Name, m.ownName(), why, unlockAdvice(c, v))
}

// keepSweepingKeys forgets the keys of volumes that have left this node.
func (m *Manager) keepSweepingKeys() {
	linger := unlocking.Linger
	if m.InCluster {
		linger = unlocking.ClusterLinger
	}
	for m.Sleep(m.life, calls.LookEvery) {
		if !m.keys.HoldsAny() {
			continue
		}
		if needed, known := m.neededKeys(m.life); known {
			m.keys.Sweep(needed, linger)
		}
	}
}

// neededKeys returns their check values. They are not known while volumes have yet to come back after a restart.
func (m *Manager) neededKeys(ctx context.Context) (needed map[string]bool, known bool) {
	state, err := m.iod.State(ctx)
	if err != nil || len(state.Left) > 0 || m.InCluster && !m.surveyed {
		return nil, false
	}
	needed = map[string]bool{}
	for _, live := range state.Volumes {
		needed[string(live.Table.GetKeyCheck())] = true
	}
	add := func(c *recordpb.Group) {
		for _, v := range c.Volumes {
			if v.Encryption != nil && !v.Stopped {
				needed[string(v.Encryption.KeyCheck)] = true
			}
		}
	}
	for _, g := range m.groups {
		add(g.Config())
	}
	for _, g := range m.awaited {
		add(g.Config)
	}
	return needed, true
}
