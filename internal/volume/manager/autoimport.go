package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// keepImporting the groups that this host had: when their disks come late, and when the cluster answers.
func (m *Manager) keepImporting() {
	type news struct {
		iod             uint64
		view, stopping  bool
		leaseForAwaited bool
	}
	now := func() news {
		view := m.cluster.view
		return news{m.iod.incarnation, view != nil, view.GetStopping(), view.GetLease() && len(m.awaited) > 0}
	}
	owed := func() bool { return m.cluster.view != nil && !m.surveyed || now().leaseForAwaited }
	var last news
	again := false
	calls.Keep(m.life, m.Scheduler, calls.LookEvery, now, func() error {
		if seen := now(); again || owed() || seen != last || m.Machine.Changed() {
			last = seen
			again = m.autoimport(m.life)
		}
		_ = m.storeExpected() // the next round tries again
		if owed() {
			return errAwaited
		}
		return nil
	})
}

// autoimport the groups that this host had, and end what iod has of the others. again: a disk has not answered,
// and nothing will report that it has recovered.
func (m *Manager) autoimport(ctx context.Context) (again bool) {
	m.survey(ctx)
	scan := m.set.Scan(ctx) // imports for commands do not wait for this one
	for _, d := range scan.Devices {
		again = again || errors.Is(d.Err, session.ErrHangs) || d.Withheld() != nil
	}
	for _, f := range scan.Groups {
		if m.lookup(f.Group.String()) != nil {
			continue
		}
		mine, _ := f.Autoimport(m.Host)
		if !mine && f.Config != nil {
			delete(m.expected.names, f.Group.String())
		}
		switch shared := len(f.Lock.GetCluster()) > 0; {
		case !shared && mine:
			again = calls.IsTransient(m.reimport(ctx, f.Group, f.Name)) || again
		case shared && !m.surveyed && f.Config != nil && m.stillOwns(f.Group, f.Lock) &&
			m.awaits(f.Group.String()) == nil:
			m.awaited = append(m.awaited, &session.SharedGroup{ID: f.Group, Lock: f.Lock, Config: f.Config.Group})
		case !shared && f.Config != nil && !m.holdsLock(f.Lock):
			_ = m.disown(ctx, f.Group, f.Config.Group)
		}
	}
	for _, g := range slices.Clone(m.awaited) {
		if m.cluster.view.GetLease() && m.surveyed {
			_ = m.reimport(ctx, g.ID, g.Config.Name) // it stays awaited
		}
	}
	return again
}

// survey the cluster's records for groups that a vold before this one had.
func (m *Manager) survey(ctx context.Context) {
	if m.cluster.view == nil {
		return
	}
	var state *iodpb.StateResponse
	if m.iod.up {
		state, _ = m.iod.State(ctx)
	}
	if groups, err := m.set.Shared(ctx); err == nil {
		m.await(groups, state)
	}
}

// outdated reports whether iod serves a later table than the cluster's record knows. A clusterd that has just started
// gives such records, and they may name a former master.
func outdated(g *session.SharedGroup, state *iodpb.StateResponse) bool {
	return slices.ContainsFunc(g.Config.Volumes, func(v *recordpb.Volume) bool {
		return state.Volume(v.Id).GetTable().GetGeneration() > g.Config.Generation
	})
}

func (m *Manager) await(groups []*session.SharedGroup, state *iodpb.StateResponse) {
	var awaited []*session.SharedGroup
	for _, g := range groups {
		switch {
		case m.lookup(g.ID.String()) != nil:
		case !m.stillOwns(g.ID, g.Lock) && outdated(g, state):
			m.surveyed = false
			return
		case !m.stillOwns(g.ID, g.Lock):
		case m.cluster.view.GetStopping():
			m.givenUp[g.ID] = true
		case m.surveyed && m.admin.Held() && m.awaits(g.ID.String()) == nil: // this vold is importing it
		default:
			awaited = append(awaited, g)
		}
	}
	m.awaited = awaited
	m.surveyed = true
}

// holdsLock reports whether this host holds the lock.
func (m *Manager) holdsLock(l *recordpb.Lock) bool {
	return l.GetState() == recordpb.LockState_LOCK_STATE_HELD && ondisk.IDOf(l.GetHost()) == m.Host.ID
}

// stillOwns reports whether this machine has imported a shared group since it booted, and has not given it up.
func (m *Manager) stillOwns(group ondisk.ID, l *recordpb.Lock) bool {
	return m.holdsLock(l) && ondisk.IDOf(l.GetBoot()) == m.Host.Boot && !m.givenUp[group]
}

// awaits returns the awaited group with a name or identity, or nil. An empty name matches any group.
func (m *Manager) awaits(name string) *session.SharedGroup {
	for _, g := range m.awaited {
		if name == "" || cmp.Or(g.Lock.GetAs(), g.Config.Name) == name || g.ID.String() == name {
			return g
		}
	}
	return nil
}

func (m *Manager) stopAwaiting(id ondisk.ID) {
	m.awaited = slices.DeleteFunc(m.awaited, func(g *session.SharedGroup) bool { return g.ID == id })
}

// reimport a group, if a scan of this moment shows that it is still this host's.
func (m *Manager) reimport(ctx context.Context, id ondisk.ID, name string) error {
	err := m.importAs(ctx, id, func(f *diskgroup.Finding) (diskgroup.ImportOptions, error) {
		o := diskgroup.ImportOptions{
			Cause: m.causeRecord(records.ByVold("import at start")), Shared: len(f.Lock.GetCluster()) > 0,
			After: f.Lock, Temporary: f.Lock.GetTemporary(), Rename: f.Lock.GetAs(),
		}
		switch mine, why := f.Autoimport(m.Host); {
		case o.Shared && !m.stillOwns(id, f.Lock):
			m.givenUp[id] = true
			m.stopAwaiting(id)
			return o, errors.New("its cluster decides which node imports it")
		case !o.Shared && !mine:
			return o, errors.New(why)
		case m.lookup(cmp.Or(o.Rename, f.Name)) != nil:
			return o, fmt.Errorf("another group of this name is imported: holdfast dg import %v --as NAME", id)
		}
		return o, nil
	})
	return m.warnOnce(err, "a disk group is left alone; holdfast dg list says more", "group", name)
}

// importShared imports a shared group, unless somebody has taken it after that lock.
func (m *Manager) importShared(ctx context.Context, id ondisk.ID, after *recordpb.Lock, why records.Cause) error {
	return m.importAs(ctx, id, func(*diskgroup.Finding) (diskgroup.ImportOptions, error) {
		return diskgroup.ImportOptions{Shared: true, After: after, Cause: m.causeRecord(why)}, nil
	})
}

// importAs imports a group by the manager's own decision, if it is not here.
func (m *Manager) importAs(
	ctx context.Context, id ondisk.ID, options func(*diskgroup.Finding) (diskgroup.ImportOptions, error),
) error {
	m.awaitEnded(ctx)
	defer m.Lock(&m.admin)()
	if m.lookup(id.String()) != nil {
		return nil
	}
	scan := m.set.Scan(ctx)
	f, err := scan.Find(id.String())
	if err != nil {
		return err
	}
	o, err := options(f)
	if err != nil {
		return err
	}
	imported, err := m.set.Import(ctx, scan, id.String(), o)
	if err == nil {
		m.add(imported, scan).start()
	}
	return err
}

// awaitEnded groups: what was just given up here may be this node's to import again, once iod has let go of it.
func (m *Manager) awaitEnded(ctx context.Context) {
	m.Until(ctx, func() bool {
		return !slices.ContainsFunc(m.groups, func(g *group) bool { return g.life.Err() != nil })
	})
}

// revokeBeforeImport ends what iod has of a group that is about to be imported, if another host may have had it since.
// A mirror would go on with what it knew then, and bring old data back.
func (m *Manager) revokeBeforeImport(ctx context.Context, f *diskgroup.Finding) error {
	shared := len(f.Lock.GetCluster()) > 0
	switch {
	case shared && m.cluster.view.GetStopping():
		return errNoLease
	case f.Config == nil || m.holdsLock(f.Lock) && !m.givenUp[f.Group]:
		return nil
	}
	if err := m.cutOff(ctx, f.Config.Group); shared || err != errNoIod {
		return err
	}
	return nil // the next iod has no volumes before it gets them
}

// disown a group that is not this host's: whoever uses its volumes here must neither wait for ever, nor write.
func (m *Manager) disown(ctx context.Context, id ondisk.ID, config *recordpb.Group) error {
	state, err := m.iod.State(ctx)
	if err == nil && serves(state, config) {
		defer m.Lock(&m.admin)()
		if m.lookup(id.String()) == nil && m.awaits(id.String()) == nil {
			err = m.cutOff(ctx, config)
		}
	}
	return m.warnOnce(err, "users of volumes that another host has may wait for them", "group", config.Name)
}

// serves reports whether iod has a volume of a group, or a block device that waits for one.
func serves(state *iodpb.StateResponse, config *recordpb.Group) bool {
	return slices.ContainsFunc(config.Volumes, func(v *recordpb.Volume) bool {
		return state.Volume(v.Id) != nil || records.ContainsID(state.GetLeft(), v.Id)
	})
}
