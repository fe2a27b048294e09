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
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/core"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/scrub"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/unlocking"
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
// served. A change that adds, ends or refreshes volumes ends first. Otherwise they would seem to have failed, and so
// would a volume in use that is just getting its log: V9.
func observe[G core.Observed](ctx context.Context, m *Manager, groups ...G) (s observation) {
	caughtUp := func() bool { return m.iod.up && !slices.ContainsFunc(groups, G.AwaitsTables) }
	for limit := min(calls.RequestOf(ctx).Until, m.Now()+calls.IodTimeout); ; {
		m.Within(ctx, limit-m.Now(), caughtUp)
		if !m.iod.up {
			return observation{}
		}
		life := m.iod.incarnation
		changesEnded := make([]uint64, len(groups))
		for i, g := range groups {
			changesEnded[i] = g.ChangesEnded()
		}
		var err error
		if s.waiting, err = m.iod.waiting(ctx); err == nil {
			s.state, err = m.iod.State(ctx)
		}
		early := false
		for i, g := range groups {
			early = early || g.AwaitsDevice(s.state) || g.MissesChange(s.state, changesEnded[i])
		}
		if err == nil && life == m.iod.incarnation && !early || m.Now() >= limit || !m.Sleep(ctx, calls.RetryFirst) {
			return s
		}
	}
}

// describe a volume by its records and iod's state, without judging it.
func describe(g *recordpb.Group, v *recordpb.Volume, live *iodpb.VolumeState) *v1.VolumeInfo {
	info := &v1.VolumeInfo{
		Group: g.Name, Name: v.Name, Id: hex.EncodeToString(v.Id), Size: v.Length, Role: records.RoleOf(v),
		Layout:     cmp.Or(v.Rules.GetLayout(), records.RoleOf(v)),
		ReadPolicy: cmp.Or(v.ReadPolicy, "select"), Comment: v.Comment, Tags: v.Tags, ReadOnly: v.ReadOnly,
		Users: usersOf(v), Relayout: relayoutInfo(v), DirtyLimit: v.DirtyLimit, Scrub: scrub.Info(v),
		Priority: layout.PriorityName(g, v), Encryption: unlocking.Describe(v.Encryption),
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
		mirror := live.Mirror(part.Id)
		info.Checksums = info.Checksums || part.Checksums
		info.Healed += mirror.GetHealed()
		info.Lost += mirror.GetLost()
		for _, p := range part.Plexes {
			info.Plexes = append(info.Plexes, &v1.PlexInfo{
				Volume: part.Name, Number: p.Number, State: layout.StateName(p.State), Reason: p.Reason,
				Disks: records.DiskNames(g, p), Missing: progressOf(mirror, p).GetMissing(),
			})
		}
	}
	return info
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

// volumeInfo is a volume of this group as people see it: V9.
func (g *group) volumeInfo(v *recordpb.Volume, s observation) *v1.VolumeInfo {
	c, live := g.Config(), s.state.Volume(v.Id)
	info := describe(c, v, live)
	info.DevicePending = g.devicePending(v, s.state)
	info.SoleNodes = g.soleNodes(v, s.state)
	info.Zones = g.zonesOfCopies(v)
	var j core.Verdict
	var damaged []string
	g.judgeSpace(&j, v)
	for _, part := range layout.Parts(v) {
		mirror := live.Mirror(part.Id)
		j.Syncing = j.Syncing || mirror.GetRecovering() > 0
		for _, p := range part.Plexes {
			g.judgePlex(&j, v, part, p, progressOf(mirror, p))
		}
		for _, d := range mirror.GetDamaged() {
			damaged = append(damaged, fmt.Sprintf("%s: %d bytes at %d, wrong on plexes %v",
				part.Name, d.Length, d.Offset, d.Plexes))
		}
	}
	if slices.ContainsFunc(layout.Parts(v), func(part *recordpb.Volume) bool { return lacksSecondSite(c, part) }) {
		j.Say("its whole copies are not at two sites: give each of its disks a site with holdfast dg set-disk, " +
			"or move a copy with holdfast volume move")
	}
	judgeRelayout(&j, v, live)
	info.VacateObstacle = g.judgeVacating(&j, v)
	if doubt := scrub.ProgressOf(v, live).Doubt(c, v); doubt != "" {
		j.Degraded = true
		j.Say("%s", doubt)
	}
	if info.Lost > 0 {
		j.Degraded = true
		j.Say("%d blocks are damaged on all copies: restore the files that are there from a backup (%s)",
			info.Lost, records.ShortList(damaged))
	}
	for _, e := range s.waiting {
		why := cmp.Or(e.GetPlexFailed().GetError(), e.GetMapFailed().GetError())
		if why != "" &&
			bytes.Equal(e.Volume, v.Id) {
			j.Degraded = true
			j.Say("a copy has failed, and writes wait until the group has recorded that: %s", why)
			j.Conditions = append(j.Conditions, g.unwritableDisks(c)...)
		}
	}
	failure := cmp.Or(g.snapshots.Judge(&j, v, s.state), g.replicas.Judge(&j, v, s.state))
	info.State = v1.VolumeState_VOLUME_STATE_FAILED
	switch decided, _ := layout.Table(c, v); { // it was checked before it was decided
	case g.LostToCut(c, v):
		j.Say("%s", records.CutAdvice(c, v))
	case v.Snapshot.GetPhase() == layout.BreakingOff: // it can't be started yet, and nothing is wrong
		info.State = v1.VolumeState_VOLUME_STATE_SYNCING
		j.Say("it is being broken off its source")
	case !records.Startable(v):
		j.Say("no complete copy is left; bring its disks back, or %s", records.LastResort(c, v))
	case v.Stopped:
		info.State = v1.VolumeState_VOLUME_STATE_STOPPED
	case s.state == nil:
		j.Say("the data path (holdfast iod) does not answer; requests wait for it")
	case live == nil && g.MissingSoleDisk(c, v) != "" &&
		slices.ContainsFunc(s.state.Left, func(id []byte) bool { return bytes.Equal(id, v.Id) }):
		// iod shows no device that it has not taken over yet, and it can't do that without the disk.
		j.Say("its block device is still there, and programs that use it wait until the disk is back: %s",
			g.WhyMissing(g.MissingSoleDisk(c, v)))
	case live == nil:
		j.Say("it can't be served: %s", calls.TextOr(g.unservable[string(v.Id)], "the data path is about to begin"))
	case g.MissingSoleDisk(c, v) != "":
		j.Say("%s, and no complete copy is elsewhere: the volume goes on when it is back",
			g.WhyMissing(g.MissingSoleDisk(c, v)))
	case deviceFault(live) != "":
		j.Say("its block device does not work (%s): unmount it, then run holdfast volume detach --force "+
			"and holdfast volume attach",
			deviceFault(live))
	case failure != "":
		j.Say("%s", failure)
	case live.Locked && v.Encryption != nil:
		info.State = g.judgeLock(&j, info, v)
	case info.DevicePending && g.unpresented[string(v.Id)] != "":
		j.Say("its block device can't be made, which is tried again and again: %s", g.unpresented[string(v.Id)])
	case g.unpresented[string(v.Id)] != "":
		info.State = v1.VolumeState_VOLUME_STATE_DEGRADED
		j.Say("a way to it can't be made, which is tried again and again: %s", g.unpresented[string(v.Id)])
	case j.Degraded:
		info.State = v1.VolumeState_VOLUME_STATE_DEGRADED
	case info.DevicePending:
		info.State = v1.VolumeState_VOLUME_STATE_SYNCING
		j.Say("its block device is not there; if that lasts, run holdfast volume attach %s/%s", c.Name, v.Name)
	case j.Syncing:
		info.State = v1.VolumeState_VOLUME_STATE_SYNCING
	case !sameTable(live.Table, decided):
		info.State = v1.VolumeState_VOLUME_STATE_SYNCING
		j.Say("its last change has not taken effect: %s",
			calls.TextOr(g.unservable[string(v.Id)], "the data path is about to get it"))
	default:
		info.State = v1.VolumeState_VOLUME_STATE_HEALTHY
	}
	info.Conditions = j.Conditions
	return info
}

func (g *group) judgePlex(j *core.Verdict, v, part *recordpb.Volume, p *recordpb.Plex, live *iodpb.PlexProgress) {
	c := g.Config()
	if live.GetSlow() {
		j.Say("plex %d of %s takes ten times as long as another one, and is read last: check %s",
			p.Number, part.Name, strings.Join(records.DiskNames(c, p), ", "))
	}
	gone := g.missingDiskOf(c, p)
	late := records.DiskOf(c, p, func(d *recordpb.Disk) bool { return g.Standing(ondisk.IDOf(d.Id)).Late })
	switch {
	case layout.Lent(c, v, p):
	case !records.InUse(p.State):
		reason := cmp.Or(p.Reason, "by hand")
		if p.State == records.PlexStale && gone != "" && !p.BeginAgain {
			reason = g.WhyMissing(gone) // it was taken out before a scan found that
		}
		j.Degraded = true
		j.Say("plex %d of %s is out of service: %s; %s", p.Number, part.Name, reason, remedy(c, v, p))
		if err := g.noSpare[layout.KeyOf(part, p)]; err != nil {
			j.Say("no spare can take plex %d of %s: %v", p.Number, part.Name, err)
		}
	case gone != "" && live != nil && g.MissingSoleDisk(c, v) == "":
		// The records have it until the next write finds out.
		j.Degraded = true
		j.Say("%s, and with it plex %d of %s: it gets what it lacks when it is back",
			g.WhyMissing(gone), p.Number, part.Name)
	case gone == "" && late != nil:
		j.Degraded = true
		j.Say("%s, and with it plex %d of %s", g.diskProblem(late), p.Number, part.Name)
	default:
		j.Syncing = j.Syncing || records.Filling(p.State) || live.GetMissing() > 0 || p.Replaces != 0
	}
	if p.MapFailed {
		j.Say("plex %d of %s is the only complete copy, and its map can't be written: after a crash all of it is "+
			"checked. Give the volume another mirror (holdfast plex add), then replace the disk; holdfast plex attach "+
			"%s/%s %d tries again", p.Number, part.Name, c.Name, v.Name, p.Number)
	}
}

// volumeInfos of all volumes of some groups.
func (m *Manager) volumeInfos(ctx context.Context, groups ...*group) (list []*v1.VolumeInfo) {
	s := observe(ctx, m, groups...)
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
	s := observe(ctx, m, g)
	v := layout.Find(g.Config(), name)
	if v == nil {
		return nil
	}
	info := g.volumeInfo(v, s)
	m.Machine.CountUsers([]*v1.VolumeInfo{info})
	return info
}

// MissingSoleDisk names a missing disk without which a part of the volume has no complete copy, or returns "".
func (g *group) MissingSoleDisk(c *recordpb.Group, v *recordpb.Volume) string {
	return records.SoleDisk(c, v, func(d *recordpb.Disk) bool { return g.Missing(d.Id) })
}

// remedy is what brings a plex back.
func remedy(g *recordpb.Group, v *recordpb.Volume, p *recordpb.Plex) string {
	if leftForSpace(p) && p.State == records.PlexIOFail {
		return fmt.Sprintf("its disk is full: %s, then run holdfast plex attach %s/%s %d",
			records.FullAdvice, g.Name, v.Name, p.Number)
	}
	if leftForSpace(p) && p.State == records.PlexStale {
		return "its disk is full: " + records.FullAdvice
	}
	for _, d := range g.Disks {
		if layout.PlexUses(p, d.Id) && (d.Removed || d.Failing && p.State == records.PlexIOFail) {
			return fmt.Sprintf("replace its disk: holdfast dg replace-disk %s %s PATH", g.Name, d.Name)
		}
	}
	if p.State == records.PlexStale && g.SiteConsistent {
		return "it returns by itself when all copies at its site can"
	}
	if p.State == records.PlexStale {
		return "it returns by itself once its disk works"
	}
	return fmt.Sprintf("holdfast plex attach %s/%s %d", g.Name, v.Name, p.Number)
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
	m.MissingDisks = map[string]string{}
	free := layout.Free(c)
	for _, d := range c.Disks {
		if d.Removed || g.Missing(d.Id) {
			m.DisksMissing++
			m.MissingDisks[d.Name] = layout.HostOf(d)
			m.Free -= free[d.Name]
			m.Conditions = append(m.Conditions, g.WhyMissing(d.Name))
		} else if why := g.obstacleOf(d); why != "" {
			m.Conditions = append(m.Conditions, why)
		} else if g.full(d) {
			m.Conditions = append(m.Conditions, fullDisk(d.Name))
		} else if g.Shared() && g.IsUnwritable(d) {
			m.UnwritableDisks = append(m.UnwritableDisks, d.Name)
			m.Conditions = append(m.Conditions, fmt.Sprintf("disk %s takes no writes", d.Name))
		}
	}
	for _, path := range slices.Sorted(maps.Keys(g.refused)) {
		m.Conditions = append(m.Conditions, fmt.Sprintf("%s is not used: %v", path, g.refused[path]))
	}
	return m
}
