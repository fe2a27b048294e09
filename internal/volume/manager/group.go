package manager

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/session"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/replication"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/scrub"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/snapshotting"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/tiering"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/zeroing"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A group that is imported here. Its session keeps the records on the disks. Three fibers work for it: one guards its
// lock, one aligns iod with its records, and one tends its disks. Only the last ever waits for a scan: V13.
type group struct {
	*session.Group
	m *Manager
	// life ends when the group is given back or given up. Its cause says which.
	life context.Context
	end  context.CancelCauseFunc

	// change is held during each change of the group's records or of its tables in iod: V2.
	change fiber.Lock
	// resizing are the identities of volumes whose file systems are being resized.
	resizing []string
	zeroes   *zeroing.Space
	// unpresented say why a socket, a block device or a listener could not be made, by the identities of volumes.
	unpresented map[string]string
	// locked says, by identity, why iod has not got the key of a volume.
	locked map[string]error
	// unlocking is set from the moment that iod gets a key until the volume is presented.
	unlocking bool
	// usages are those of the volumes that somebody has asked about, by identity.
	usages map[string]*usage

	snapshots *snapshotting.Group
	replicas  *replication.Group
	tiers     *tiering.Mover
	scrubs    *scrub.Keeper

	// disks has the state of each disk, by its identity.
	disks map[string]*disk
	// refused says, by path, why a device that is here must not be used.
	refused map[string]error
	// unanswered are the failures for which iod awaited a decision when it was last asked. Each counts as one strike.
	unanswered map[waitingFailure]bool
	// unservable says, by identity, why iod can't serve a volume that it should serve.
	unservable map[string]error
	// staleTables is not nil while iod may serve a former table. Free space may still be in use then, so no volume may
	// get any: V2.
	staleTables error
	// rejectedPlexes are plexes because of which iod has refused a table. The next align treats them as failed.
	rejectedPlexes []*iodpb.PlexFailed
	// alignedWith is the last incarnation of iod that has got all that it could take. It is 0 before the first.
	alignedWith uint64
	// starting is true while align gives iod tables, and then block devices for them.
	starting bool
	// returning is true while a change ends a restore, and then gives the volume its block device back.
	returning bool
	// changing is true while iod may have other volumes than the records, because a change is under way.
	changing bool
	// changesEnded grows whenever changing becomes false.
	changesEnded uint64
	// alignWakeups grows whenever align has a reason to run.
	alignWakeups uint64
	// tendWakeups grows whenever tend has a reason to look at the disks.
	tendWakeups uint64

	// inherited is true if a vold before this one had the group, so that its block devices should be there.
	inherited  bool
	lastOutage outage
	// errorCounts has the failed requests of each volume, as of the last monitor.
	errorCounts map[string]int64
	absences    absences
	// noSpare says why no spare has taken the place of a plex.
	noSpare map[layout.PlexKey]error
	// nextMapRetry is when maps that have failed are tried again.
	nextMapRetry time.Duration
}

// partGroup has what the interfaces of several packages want of a group.
type partGroup struct{ *group }

func (g partGroup) Ended() bool                               { return g.life.Err() != nil }
func (g partGroup) Announce(code, format string, args ...any) { g.m.announce(code, format, args...) }

func (g partGroup) Edit(ctx context.Context, action string, f func(*recordpb.Group) error) error {
	return g.group.Edit(ctx, records.ByCaller(ctx, action), false, f)
}

// add a group that was imported. The caller starts it.
func (m *Manager) add(s *session.Group, scan *session.Scan) *group {
	g := &group{Group: s, m: m, disks: map[string]*disk{}, absences: absences{}}
	g.inherited = m.awaits(g.ID().String()) != nil
	g.life, g.end = context.WithCancelCause(m.life)
	g.zeroes = zeroing.New(g.life, m.Env, zeroedGroup{g})
	g.addParts()
	g.tiers = tiering.New(m.Env, tieredGroup{g})
	g.scrubs = scrub.New(&m.Env, m.iod, scrubbedGroup{partGroup{g}})
	g.staleTables = errNoIod
	g.applyScan(g.life, scan, g.Config())
	m.groups = append(m.groups, g)
	slices.SortFunc(m.groups, func(a, b *group) int { return strings.Compare(a.Config().Name, b.Config().Name) })
	m.stopAwaiting(g.ID())
	delete(m.givenUp, g.ID())
	m.cluster.news++ // this node reaches the group's volumes here from now on
	m.Go(g.guard)
	return g
}

// start to serve a group, and wait for the first try.
func (g *group) start() {
	tried := false
	g.m.Go(func() {
		news := func() [3]uint64 { return [3]uint64{g.alignWakeups, g.m.iod.incarnation, g.m.keyNews()} }
		calls.Keep(g.life, g.m.Scheduler, time.Minute, news, func() error {
			defer g.m.Lock(&g.change)()
			err := g.align(g.life)
			tried = true
			if g.life.Err() != nil {
				err = nil
			}
			return g.m.warnOnce(err, "volumes can't be served as decided yet", "group", g.Config().Name)
		})
	})
	g.m.Until(g.life, func() bool { return tried })
	g.m.Go(g.keepTending)
	g.m.Go(g.keepTiering)
	g.m.Go(g.snapshots.Run)
	g.m.Go(g.replicas.Run)
	if g.m.FileSystems != nil {
		g.m.Go(g.keepDevices)
	}
	if g.Shared() {
		g.m.Go(g.keepTestingWrites)
	} else {
		_ = g.m.storeExpected() // keepImporting tries again
	}
}

// drop a group that has ended.
func (m *Manager) drop(g *group) {
	m.groups = slices.DeleteFunc(m.groups, func(x *group) bool { return x == g })
	delete(m.expected.names, g.ID().String())
	if g.Shared() {
		m.givenUp[g.ID()] = true // though its lock may still name this host
	}
	m.cluster.news++
}

// guard the group: whoever has lost it to another host stops writing there at once.
func (g *group) guard() {
	lost := func() error {
		if g.Shared() && g.m.cluster.view.GetStopping() {
			return errStopping // V12
		}
		return g.Taken()
	}
	for g.life.Err() == nil {
		if g.m.Within(g.life, guardEvery, func() bool { return lost() != nil }) {
			g.giveWay(lost())
			return
		}
		g.Look()
		g.noticeFailures()
	}
}

// giveWay to the host that has taken the group, or may have. Nothing is flushed and nothing is recorded: all of that
// would go over its data.
func (g *group) giveWay(why error) {
	if g.life.Err() != nil {
		return
	}
	m, config := g.m, g.Config()
	g.end(diskgroup.ErrTaken)
	m.Log.Error("a disk group is given up: its volumes end here, and what was not flushed is lost",
		"group", config.Name, "error", why)
	cut := func() {
		for {
			err := m.cutOff(m.life, config)
			if err == errNoIod { // the next one gets no table of this group
				err = nil
			}
			_ = m.warnOnce(err, "the data path has not let go of a group that was taken", "group", config.Name)
			if err == nil || !m.Sleep(m.life, calls.RetryFirst) {
				return
			}
		}
	}
	cut()
	g.Close() // a change that was under way ends now, and may have opened disks again
	defer m.Lock(&g.change)()
	cut()
	g.noteLastCuts()
	m.drop(g)
}

// cutOff ends all that iod has of a group, and block devices of it that a former iod has left.
func (m *Manager) cutOff(ctx context.Context, config *recordpb.Group) error {
	if err := m.iod.revoke(ctx, m.ownDisks(config, disksOf(config))); err != nil {
		return err
	}
	state, err := m.iod.State(ctx)
	if err != nil {
		return err
	}
	foreign := func(id []byte) bool { return layout.ByID(config, id) == nil }
	return m.iod.remove(ctx, slices.DeleteFunc(state.Left, foreign), true)
}

// ownDisks are those of some disks that iod may close for a group. Old records can name a disk that another group uses
// by now, and iod knows a disk by its identity alone.
func (m *Manager) ownDisks(config *recordpb.Group, ids [][]byte) [][]byte {
	return slices.DeleteFunc(ids, func(id []byte) bool { return m.usedByOther(config, id) })
}

// usedByOther says whether another imported group uses a disk, and this one does not. During a move both do.
func (m *Manager) usedByOther(config *recordpb.Group, id []byte) bool {
	used := false
	for _, g := range m.groups {
		if d := layout.DiskByID(g.Config(), id); d == nil || d.Removed || g.Missing(id) {
			continue
		}
		if bytes.Equal(g.Config().Id, config.Id) {
			return false
		}
		used = true
	}
	return used
}

// release a group in order. Its volumes are stopped in iod first, which also says whether they are in use. The caller
// has g.change.
func (g *group) release(ctx context.Context, force bool, o session.DeportOptions) error {
	if err := context.Cause(g.life); err != nil {
		return err
	}
	if err := g.stopServing(ctx, force); err != nil {
		g.realign(ctx)
		return err
	}
	if err := context.Cause(g.life); err != nil {
		return err
	}
	g.end(session.ErrClosed)
	g.m.drop(g)
	err := g.Deport(context.WithoutCancel(ctx), o)
	g.noteLastCuts()
	_ = g.m.storeExpected() // keepImporting tries again
	for _, d := range g.Config().Disks {
		if path := g.disk(d.Id).path; g.Shared() && path != "" && !session.Remote(path) {
			g.m.Machine.Unreserve(g.m.cluster.ID(), path, ondisk.IDOf(d.Id))
		}
	}
	return err
}

func (g *group) stopServing(ctx context.Context, force bool) error {
	iod, c := g.m.iod, g.Config()
	state, err := iod.State(ctx)
	if err != nil {
		return err
	}
	ids := [][]byte{g.scratchVolume()}
	for _, v := range c.Volumes {
		if records.ContainsID(state.Left, v.Id) && !force {
			return calls.Transient(refused("volume %s has a block device that waits for its disks: --force ends it",
				v.Name))
		}
		if err := iod.unexport(ctx, v.Id, exportAt(state, v.Id, g.m.linkOf(c, v)), force); err != nil {
			return err
		}
		ids = append(ids, v.Id)
	}
	if err := iod.remove(ctx, ids, force); force && KindOf(err) == Lost {
		g.m.Log.Warn("volumes were stopped by force", "group", c.Name, "error", err)
	} else if err != nil {
		return err
	}
	disks := g.m.ownDisks(c, disksOf(c))
	for _, d := range g.disks {
		d.openedBy = 0
	}
	if g.Shared() { // gates keep what is still on its way from the next import, so no disk is waited for
		return iod.revoke(ctx, disks)
	}
	return iod.closeDisks(ctx, disks)
}
