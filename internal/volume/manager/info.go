package manager

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// An observation is what iod says at one moment. Its state is nil if iod does not answer.
type observation struct {
	state   *iodpb.StateResponse
	waiting []*iodpb.Event
}

// observe asks iod for its state, to show the volumes of some groups. An iod that has just started first gets their
// tables: V8. A volume that is starting first gets its block device, since agents mount it as soon as it is shown as
// served.
func (m *Manager) observe(ctx context.Context, groups ...*group) (s observation) {
	behind := func(g *group) bool { return g.alignedWith != m.iod.incarnation && g.life.Err() == nil }
	caughtUp := func() bool { return m.iod.up && !slices.ContainsFunc(groups, behind) }
	for limit := min(requestOf(ctx).until, m.Now()+iodTimeout); ; {
		m.Within(ctx, limit-m.Now(), caughtUp)
		if !m.iod.up {
			return observation{}
		}
		life := m.iod.incarnation
		var err error
		if s.waiting, err = m.iod.waiting(ctx); err == nil {
			s.state, err = m.iod.state(ctx)
		}
		early := slices.ContainsFunc(groups, func(g *group) bool { return g.starting && g.lacksDevice(s.state) })
		if err == nil && life == m.iod.incarnation && !early || m.Now() >= limit || !m.Sleep(ctx, retryFirst) {
			return s
		}
	}
}

// describe a volume by its records and iod's state, without judging it.
func describe(g *recordpb.Group, v *recordpb.Volume, live *iodpb.VolumeState) *v1.VolumeInfo {
	info := &v1.VolumeInfo{
		Group: g.Name, Name: v.Name, Id: hex.EncodeToString(v.Id), Size: v.Length, Role: roleOf(v),
		Layout:     cmp.Or(v.Rules.GetLayout(), roleOf(v)),
		ReadPolicy: cmp.Or(v.ReadPolicy, "select"), Comment: v.Comment, Tags: v.Tags, ReadOnly: v.ReadOnly,
		Users: usersOf(v), Relayout: relayoutInfo(v), DirtyLimit: v.DirtyLimit, Scrub: scrubInfo(v),
	}
	if l := v.Limits; l != nil {
		burst := durationpb.New(time.Duration(l.Burst) * time.Millisecond)
		info.Limits = &v1.VolumeLimits{Iops: l.Iops, Bandwidth: l.Bandwidth, Burst: burst}
	}
	for _, e := range live.GetExports() {
		info.Exports = append(info.Exports,
			&v1.ExportInfo{Kind: e.Kind, Address: e.Address, Clients: e.Clients, ReadOnly: e.ReadOnly})
	}
	for _, part := range layout.Parts(v) {
		mirror := mirrorState(live, part.Id)
		info.Checksums = info.Checksums || part.Checksums
		info.Healed += mirror.GetHealed()
		info.Lost += mirror.GetLost()
		for _, p := range part.Plexes {
			info.Plexes = append(info.Plexes, &v1.PlexInfo{
				Volume: part.Name, Number: p.Number, State: layout.StateName(p.State), Reason: p.Reason,
				Disks: diskNames(g, p), Missing: progressOf(mirror, p).GetMissing(),
			})
		}
	}
	return info
}

func diskNames(g *recordpb.Group, p *recordpb.Plex) (names []string) {
	for _, d := range g.Disks {
		if layout.PlexUses(p, d.Id) {
			names = append(names, d.Name)
		}
	}
	return names
}

func progressOf(mirror *iodpb.MirrorState, p *recordpb.Plex) *iodpb.PlexProgress {
	for _, x := range mirror.GetPlexes() {
		if x.Number == p.Number {
			return x
		}
	}
	return nil
}

// deviceFault says why the block device of a volume does not work; empty: it does, or there is none.
func deviceFault(live *iodpb.VolumeState) string {
	for _, e := range live.GetExports() {
		if e.Fault != "" {
			return e.Fault
		}
	}
	return ""
}

// A verdict collects what is wrong with a volume.
type verdict struct {
	syncing, degraded bool
	conditions        []string
}

func (j *verdict) say(format string, args ...any) {
	j.conditions = append(j.conditions, fmt.Sprintf(format, args...))
}

// volumeInfo is a volume of this group as people see it: V9.
func (g *group) volumeInfo(v *recordpb.Volume, s observation) *v1.VolumeInfo {
	c, live := g.Config(), volumeState(s.state, v.Id)
	info := describe(c, v, live)
	info.DevicePending = g.devicePending(v, s.state)
	info.SoleNodes = g.soleNodes(v, s.state)
	var j verdict
	var damaged []string
	g.judgeSpace(&j, v)
	for _, part := range layout.Parts(v) {
		mirror := mirrorState(live, part.Id)
		j.syncing = j.syncing || mirror.GetRecovering() > 0
		for _, p := range part.Plexes {
			g.judgePlex(&j, v, part, p, progressOf(mirror, p))
		}
		for _, d := range mirror.GetDamaged() {
			damaged = append(damaged, fmt.Sprintf("%s: %d bytes at %d, wrong on plexes %v",
				part.Name, d.Length, d.Offset, d.Plexes))
		}
	}
	if slices.ContainsFunc(layout.Parts(v), func(part *recordpb.Volume) bool { return lacksSecondSite(c, part) }) {
		j.say("its whole copies are not at two sites: give each of its disks a site with holdfast dg set-disk, " +
			"or move a copy with holdfast volume move")
	}
	j.judgeRelayout(v, live)
	info.VacateObstacle = g.judgeVacating(&j, v)
	if doubt := scrubState(v, live).doubt(c, v); doubt != "" {
		j.degraded = true
		j.say("%s", doubt)
	}
	if info.Lost > 0 {
		j.degraded = true
		j.say("%d blocks are damaged on all copies: restore the files that are there from a backup (%s)",
			info.Lost, shortList(damaged))
	}
	for _, e := range s.waiting {
		why := cmp.Or(e.GetPlexFailed().GetError(), e.GetMapFailed().GetError())
		if why != "" &&
			bytes.Equal(e.Volume, v.Id) {
			j.degraded = true
			j.say("a copy has failed, and writes wait until the group has recorded that: %s", why)
			j.conditions = append(j.conditions, g.unwritableDisks(c)...)
		}
	}
	failure := cmp.Or(g.snapshots.judge(&j, v, s.state), g.replicas.judge(&j, v, s.state))
	info.State = v1.VolumeState_VOLUME_STATE_FAILED
	switch decided, _ := layout.Table(c, v); { // it was checked before it was decided
	case g.lostToCut(c, v):
		j.say("%s", cutAdvice(c, v))
	case !startable(v):
		j.say("no complete copy is left; bring its disks back, or %s", lastResort(c, v))
	case v.Stopped:
		info.State = v1.VolumeState_VOLUME_STATE_STOPPED
	case s.state == nil:
		j.say("the data path (holdfast iod) does not answer; requests wait for it")
	case live == nil && g.missingSoleDisk(c, v) != "" &&
		slices.ContainsFunc(s.state.Left, func(id []byte) bool { return bytes.Equal(id, v.Id) }):
		// iod shows no device that it has not taken over yet, and it can't do that without the disk.
		j.say("its block device is still there, and programs that use it wait until the disk is back: %s",
			g.whyMissing(g.missingSoleDisk(c, v)))
	case live == nil:
		j.say("it can't be served: %s", cmp.Or(g.unservable[string(v.Id)], "the data path is about to begin"))
	case g.missingSoleDisk(c, v) != "":
		j.say("%s, and no complete copy is elsewhere: the volume goes on when it is back",
			g.whyMissing(g.missingSoleDisk(c, v)))
	case deviceFault(live) != "":
		j.say("its block device does not work (%s): unmount it, then run holdfast volume detach --force "+
			"and holdfast volume attach",
			deviceFault(live))
	case failure != "":
		j.say("%s", failure)
	case info.DevicePending && g.unpresented[string(v.Id)] != "":
		j.say("its block device can't be made, which is tried again and again: %s", g.unpresented[string(v.Id)])
	case g.unpresented[string(v.Id)] != "":
		info.State = v1.VolumeState_VOLUME_STATE_DEGRADED
		j.say("a way to it can't be made, which is tried again and again: %s", g.unpresented[string(v.Id)])
	case j.degraded:
		info.State = v1.VolumeState_VOLUME_STATE_DEGRADED
	case info.DevicePending:
		info.State = v1.VolumeState_VOLUME_STATE_SYNCING
		j.say("its block device is not there; if that lasts, run holdfast volume attach %s/%s", c.Name, v.Name)
	case j.syncing:
		info.State = v1.VolumeState_VOLUME_STATE_SYNCING
	case !sameTable(live.Table, decided):
		info.State = v1.VolumeState_VOLUME_STATE_SYNCING
		j.say("its last change has not taken effect: %s",
			cmp.Or(g.unservable[string(v.Id)], "the data path is about to get it"))
	default:
		info.State = v1.VolumeState_VOLUME_STATE_HEALTHY
	}
	info.Conditions = j.conditions
	return info
}

func (g *group) judgePlex(j *verdict, v, part *recordpb.Volume, p *recordpb.Plex, live *iodpb.PlexProgress) {
	c := g.Config()
	if live.GetSlow() {
		j.say("plex %d of %s takes ten times as long as another one, and is read last: check %s",
			p.Number, part.Name, strings.Join(diskNames(c, p), ", "))
	}
	gone := g.missingDiskOf(c, p)
	late := diskOf(c, p, func(d *recordpb.Disk) bool { return g.Standing(ondisk.IDOf(d.Id)).Late })
	switch {
	case layout.Lent(c, v, p):
	case !inUse(p.State):
		reason := cmp.Or(p.Reason, "by hand")
		if p.State == plexStale && gone != "" && !p.BeginAgain {
			reason = g.whyMissing(gone) // it was taken out before a scan found that
		}
		j.degraded = true
		j.say("plex %d of %s is out of service: %s; %s", p.Number, part.Name, reason, remedy(c, v, p))
		if err := g.noSpare[layout.KeyOf(part, p)]; err != nil {
			j.say("no spare can take plex %d of %s: %v", p.Number, part.Name, err)
		}
	case gone != "" && live != nil && g.missingSoleDisk(c, v) == "":
		// The records have it until the next write finds out.
		j.degraded = true
		j.say("%s, and with it plex %d of %s: it gets what it lacks when it is back",
			g.whyMissing(gone), p.Number, part.Name)
	case gone == "" && late != nil:
		j.degraded = true
		j.say("%s, and with it plex %d of %s", g.diskProblem(late), p.Number, part.Name)
	default:
		j.syncing = j.syncing || filling(p.State) || live.GetMissing() > 0 || p.Replaces != 0
	}
	if p.MapFailed {
		j.say("plex %d of %s is the only complete copy, and its map can't be written: after a crash all of it is "+
			"checked. Give the volume another mirror (holdfast plex add), then replace the disk; holdfast plex attach "+
			"%s/%s %d tries again", p.Number, part.Name, c.Name, v.Name, p.Number)
	}
}

// volumeInfos of all volumes of some groups.
func (m *Manager) volumeInfos(ctx context.Context, groups ...*group) (list []*v1.VolumeInfo) {
	s := m.observe(ctx, groups...)
	for _, g := range groups {
		for _, v := range g.Config().Volumes {
			list = append(list, g.volumeInfo(v, s))
		}
	}
	m.Machine.CountUsers(list)
	return list
}

// info of a volume as it is now; nil: there is none of that name.
func (m *Manager) info(ctx context.Context, g *group, name string) *v1.VolumeInfo {
	s := m.observe(ctx, g)
	v := layout.Find(g.Config(), name)
	if v == nil {
		return nil
	}
	info := g.volumeInfo(v, s)
	m.Machine.CountUsers([]*v1.VolumeInfo{info})
	return info
}

// lastResort is the advice for a volume whose complete copies are lost for good.
func lastResort(c *recordpb.Group, v *recordpb.Volume) string {
	owner := v
	switch served := layout.Served(c, v); {
	case layout.LogOf(c, v) != nil:
		return "run holdfast replica repair " + c.Name + "/" + layout.LogOf(c, v).Replica.Config.Name
	case v.Cache != nil && len(layout.Cached(c, v)) > 0:
		return "delete the snapshots that need it: " + shortList(volumeNames(layout.Cached(c, v)))
	case v.Log && len(served) > 0:
		owner = served[0]
	}
	return fmt.Sprintf("start from an incomplete copy: holdfast volume start %s/%s --force", c.Name, owner.Name)
}

// missingSoleDisk names a missing disk without which a part of the volume has no complete copy, or returns "".
func (g *group) missingSoleDisk(c *recordpb.Group, v *recordpb.Volume) string {
	return soleDisk(c, v, func(d *recordpb.Disk) bool { return g.missing(d.Id) })
}

// soleDisk names a bad disk without which a part of the volume has no complete copy, or returns "".
func soleDisk(c *recordpb.Group, v *recordpb.Volume, bad func(*recordpb.Disk) bool) string {
	for _, p := range layout.Borrowed(c, v) {
		if d := diskOf(c, p, bad); d != nil {
			return d.Name
		}
	}
	for _, part := range layout.Parts(v) {
		complete, other := "", ""
		hasCopy := false
		for _, p := range part.Plexes {
			d := diskOf(c, p, bad)
			if p.State == plexActive {
				complete = cmp.Or(complete, d.GetName())
				hasCopy = hasCopy || d == nil
			}
			other = cmp.Or(other, d.GetName())
		}
		if !hasCopy {
			return cmp.Or(complete, other) // the return of a stale copy would not help
		}
	}
	return ""
}

// remedy is what brings a plex back.
func remedy(g *recordpb.Group, v *recordpb.Volume, p *recordpb.Plex) string {
	if noSpace(p.Reason) && p.State == plexIOFail {
		return fmt.Sprintf("its disk is full: %s, then run holdfast plex attach %s/%s %d",
			fullAdvice, g.Name, v.Name, p.Number)
	}
	if noSpace(p.Reason) && p.State == plexStale {
		return "its disk is full: " + fullAdvice
	}
	for _, d := range g.Disks {
		if layout.PlexUses(p, d.Id) && (d.Removed || d.Failing && p.State == plexIOFail) {
			return fmt.Sprintf("replace its disk: holdfast dg replace-disk %s %s PATH", g.Name, d.Name)
		}
	}
	if p.State == plexStale && g.SiteConsistent {
		return "it returns by itself when all copies at its site can"
	}
	if p.State == plexStale {
		return "it returns by itself when its disk does"
	}
	return fmt.Sprintf("holdfast plex attach %s/%s %d", g.Name, v.Name, p.Number)
}

// shortList joins the first entries of a list that may be long.
func shortList(all []string) string {
	if len(all) > 8 {
		all = append(slices.Clone(all[:8]), "…")
	}
	return strings.Join(all, "; ")
}

func usersOf(v *recordpb.Volume) (list []*v1.VolumeUser) {
	for _, u := range v.Users {
		list = append(list, &v1.VolumeUser{Node: u.Node, Shared: u.Shared, ReadOnly: u.ReadOnly, Standby: u.Standby})
	}
	return list
}

func groupInfo(g *recordpb.Group) *v1.DiskGroupInfo {
	m := &v1.DiskGroupInfo{
		Name: g.Name, Id: ondisk.IDOf(g.Id).String(), Disks: int32(len(g.Disks)), Volumes: int32(len(g.Volumes)),
		Generation: g.Generation, NoAutoimport: g.NoAutoimport, Level: g.Level,
		EvacuateFailing: g.EvacuateFailing, SiteConsistent: g.SiteConsistent,
	}
	if err := checkNoTransfer(g); err != nil {
		m.Conditions = append(m.Conditions, err.Error())
	}
	for _, d := range g.Disks {
		m.Size += d.PublicLength
	}
	for _, n := range layout.Free(g) {
		m.Free += n
	}
	return m
}

func (g *group) info() *v1.DiskGroupInfo {
	c := g.Config()
	m := groupInfo(c)
	m.Imported = true
	m.Shared = g.Shared()
	m.Outage = g.outage()
	free := layout.Free(c)
	for _, d := range c.Disks {
		if d.Removed || g.missing(d.Id) {
			m.DisksMissing++
			m.Free -= free[d.Name]
			m.Conditions = append(m.Conditions, g.whyMissing(d.Name))
		} else if why := g.obstacleOf(d); why != "" {
			m.Conditions = append(m.Conditions, why)
		} else if g.full(d) {
			m.Conditions = append(m.Conditions, fullDisk(d.Name))
		}
	}
	for _, path := range slices.Sorted(maps.Keys(g.refused)) {
		m.Conditions = append(m.Conditions, fmt.Sprintf("%s is not used: %v", path, g.refused[path]))
	}
	return m
}
