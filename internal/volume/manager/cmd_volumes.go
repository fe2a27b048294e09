package manager

import (
	"cmp"
	"context"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/scrub"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/tablepb"
)

func (s volumeService) List(ctx context.Context, q *v1.ListVolumesRequest) (*v1.ListVolumesResponse, error) {
	if q.Group == "" {
		here := s.volumeInfos(ctx, s.imported()...)
		if q.Used {
			s.addUsage(ctx, here, s.imported()...)
		}
		return &v1.ListVolumesResponse{Volumes: append(here, s.cluster.volumesElsewhere(ctx, q.Used)...)}, nil
	}
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	list := s.volumeInfos(ctx, g)
	if q.Used {
		s.addUsage(ctx, list, g)
	}
	return &v1.ListVolumesResponse{Volumes: list}, nil
}

func (s volumeService) Show(ctx context.Context, q *v1.ShowVolumeRequest) (*v1.ShowVolumeResponse, error) {
	g, v, err := s.find(q.Volume)
	if err != nil {
		return nil, err
	}
	info := s.info(ctx, g, v.Name)
	if q.Used {
		s.addUsage(ctx, []*v1.VolumeInfo{info}, g)
	}
	return &v1.ShowVolumeResponse{Volume: info}, nil
}

// Allocatable returns a copy of the records in which missing disks count as removed, so that nothing new is put there.
// The disks of v stay, unless v is nil. The disks have their zones.
func (g *group) Allocatable(c *recordpb.Group, v *recordpb.Volume) *recordpb.Group {
	c = g.withZones(c)
	for _, d := range c.Disks {
		d.Removed = d.Removed || g.Missing(d.Id) && (v == nil || !layout.UsesDisk(v, d.Id))
	}
	return c
}

func (s volumeService) Create(ctx context.Context, q *v1.CreateVolumeRequest) (*v1.CreateVolumeResponse, error) {
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	spec := layout.Spec{
		Name: q.Name, Length: q.Size, Rules: records.RulesOf(q.Rules), NoChecksums: q.NoChecksums,
		ReadPolicy: q.ReadPolicy,
		Comment:    q.Comment, Tags: q.Tags,
	}
	encrypted, err := g.newEncrypting(ctx, q.Encryption, q.DryRun)
	if err != nil {
		return nil, err
	}
	create := func(next *recordpb.Group) (*recordpb.Volume, error) {
		next = g.Allocatable(next, nil)
		if q.Size == 0 {
			most, err := layout.Largest(next, spec.Rules, !spec.NoChecksums)
			if err != nil {
				return nil, err
			}
			if most == 0 {
				return nil, refused("group %s has no room for such a volume; holdfast dg show %s says what is free",
					next.Name, next.Name)
			}
			spec.Length = most
		}
		v, err := layout.Create(next, spec, s.newID)
		if err == nil {
			err = cmp.Or(checkReadPolicy(v, spec.ReadPolicy), records.CheckAnnotations(spec.Comment, spec.Tags),
				encrypted.apply(next, v))
		}
		if err == nil {
			v.ScrubSchedule = scrub.UsualSchedule(s.Date())
			err = scrub.SetSchedule(v, q.ScrubEvery, s.Date())
		}
		return v, err
	}
	if q.DryRun {
		c := g.Config()
		v, err := create(c)
		if err != nil {
			return nil, err
		}
		info := describe(c, v, nil)
		planned := &recordpb.Group{Name: c.Name, Disks: c.Disks, Volumes: []*recordpb.Volume{v}}
		info.Conditions = append(g.zoneWarnings(c, planned), "nothing was made: --dry-run")
		return &v1.CreateVolumeResponse{Volume: info, Notes: encrypted.notes}, nil
	}
	before := g.Config()
	err = g.Edit(ctx, records.ByCaller(ctx, "volume create "+spec.Name), false, func(next *recordpb.Group) error {
		v, err := create(next)
		if err != nil {
			return err
		}
		next.Volumes = append(next.Volumes, v)
		if q.NoZero {
			return g.blankQuickly(ctx, next, nil, v)
		}
		return g.Blank(ctx, next, nil, v)
	})
	if err != nil {
		return nil, err
	}
	return &v1.CreateVolumeResponse{
		Volume:      g.warned(s.info(ctx, g, spec.Name), before),
		RecoveryKey: encrypted.recoveryKey, Notes: encrypted.notes,
	}, nil
}

func (s volumeService) Largest(_ context.Context, q *v1.LargestVolumeRequest) (*v1.LargestVolumeResponse, error) {
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	most, err := layout.Largest(g.Allocatable(g.Config(), nil), records.RulesOf(q.Rules), !q.NoChecksums)
	return &v1.LargestVolumeResponse{Size: most}, err
}

// A volumeEdit gets a volume in a copy of the records, and returns what takes its place.
type volumeEdit func(next *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error)

// apply it to the records of a volume, and return the new ones.
func (f volumeEdit) apply(next *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error) {
	i := slices.IndexFunc(next.Volumes, func(x *recordpb.Volume) bool { return string(x.Id) == string(v.Id) })
	if i < 0 {
		return nil, notFound("volume %s/%s was deleted meanwhile", next.Name, v.Name)
	}
	changed, err := f(next, next.Volumes[i])
	switch {
	case err != nil:
		return nil, err
	case changed == nil:
		next.Volumes = slices.Delete(next.Volumes, i, i+1)
	default:
		next.Volumes[i] = changed
	}
	return changed, nil
}

// change one volume.
func (s volumeService) change(
	ctx context.Context, name, action string, force bool, f volumeEdit,
) (*v1.VolumeInfo, error) {
	g, v, err := s.find(name)
	if err != nil {
		return nil, err
	}
	now, before := v.Name, g.Config()
	err = g.Edit(ctx, records.ByCaller(ctx, "volume "+action+" "+v.Name), force, func(next *recordpb.Group) error {
		changed, err := f.apply(next, v)
		if changed != nil {
			now = changed.Name
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return g.warned(s.info(ctx, g, now), before), nil
}

func (s volumeService) Delete(ctx context.Context, q *v1.DeleteVolumeRequest) (*v1.DeleteVolumeResponse, error) {
	g, v, err := s.find(q.Volume)
	if err != nil {
		return nil, err
	}
	if v.Snapshot != nil {
		return &v1.DeleteVolumeResponse{}, g.snapshots.Delete(ctx, v, q.Force)
	}
	if err := g.CheckNoClusterFS(ctx, v); err != nil {
		return nil, err
	}
	remove := func(next *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error) {
		if err := records.CheckNotInSet(next, v); err != nil {
			return nil, err
		}
		scrub.End(next, v.Name)
		if !q.Purge {
			g.keepForUndelete(next, v, records.ByCaller(ctx, ""))
		}
		return nil, nil
	}
	if err := g.endKeptToDelete(ctx, v, q.Force, remove); err != nil {
		return nil, err
	}
	if !q.Purge { // the log of its last snapshot may still have writes, and is about to go
		g.m.Within(ctx, calls.LookEvery+deleteTimeout, func() bool { return !g.drainsLog(v.Id) })
	}
	defer g.ReclaimDeleted(ctx, v)
	_, err = s.change(ctx, q.Volume, "delete", q.Force, remove)
	c := g.Config()
	return &v1.DeleteVolumeResponse{Kept: deletedInfo(c, deletedByID(c.Deleted, v.Id))}, err
}

// drainsLog reports whether a volume that is served has a log which no snapshot needs.
func (g *group) drainsLog(id []byte) bool {
	v := layout.ByID(g.Config(), id)
	return v.GetTracking() != nil && g.runs(v) && len(layout.Moments(g.Config(), v)) == 0
}

func (s volumeService) Start(ctx context.Context, q *v1.StartVolumeRequest) (*v1.StartVolumeResponse, error) {
	g, found, err := s.find(q.Volume)
	if err != nil {
		return nil, err
	}
	var warning string
	info, err := s.change(ctx, q.Volume, "start", false,
		func(next *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error) {
			warning = g.leftoverWarning(next, v)
			return v, g.snapshots.StartVolume(ctx, next, v, q.Force)
		})
	if info != nil && warning != "" {
		info.Conditions = append(info.Conditions, warning)
	}
	// A volume that was not stopped gets no new table, so iod has had no chance to refuse it.
	if why := g.unservable[string(found.Id)]; err == nil && info.GetState() == v1.VolumeState_VOLUME_STATE_FAILED &&
		why != nil && q.Force {
		return nil, refused("volume %s still fails: %s", found.Name, why)
	}
	return &v1.StartVolumeResponse{Volume: info}, err
}

// StartVolume: each of its parts needs a complete copy whose disks are here; force makes one where there is none.
func (g *group) StartVolume(next *recordpb.Group, v *recordpb.Volume, force bool) error {
	v.Stopped = false
	away := func(p *recordpb.Plex) bool { return g.UnopenedDiskOf(next, p) != "" }
	for _, part := range layout.Parts(v) {
		if err := acceptCut(next, v, part, force); err != nil {
			return err
		}
		switch {
		case slices.ContainsFunc(part.Plexes,
			func(p *recordpb.Plex) bool { return p.State == records.PlexActive && !away(p) }):
		case !slices.ContainsFunc(part.Plexes, func(p *recordpb.Plex) bool { return !away(p) }):
			return refused("the disks of volume %s are missing: %s; holdfast disk list shows where they were",
				v.Name, g.UnopenedDiskOf(next, part.Plexes[0]))
		case !force:
			return refused("volume %s has no complete copy here: the remaining copies may lack acknowledged writes. "+
				"Bring back the disks that are missing (holdfast disk list), or start from an incomplete copy "+
				"with --force; %s", v.Name, g.leftoverWarning(next, v))
		default:
			halfCopied := takeNewest(part, away) == records.PlexReturning
			v.Torn = v.Torn || halfCopied && records.CheckUsable(next, v) == nil
		}
	}
	return nil
}

// leftoverWarning says what a forced start would show of earlier volumes; empty: the volume needs no force. Such a
// start is the last resort, so it zeroes nothing: the records can't tell for certain which places hold no data.
func (g *group) leftoverWarning(c *recordpb.Group, v *recordpb.Volume) (warning string) {
	const leftovers = "what its disks held before, which may be a deleted volume's data"
	away := func(p *recordpb.Plex) bool { return g.UnopenedDiskOf(c, p) != "" }
	for _, part := range layout.Parts(v) {
		switch best := newest(part, away); {
		case best == nil, best.State == records.PlexActive:
		case best.State == records.PlexTemp:
			return "the best copy was never complete: where nothing was copied, it shows " + leftovers
		default: // a plex that is out of service has no record of how far it had come
			warning = "the best copy may never have been complete, or may have missed a growth: " +
				"where nothing was copied, it shows " + leftovers
		}
	}
	return warning
}

// newest copy that is here, or nil. The one that went out of service last is not known, so one that was returning goes
// first, then one with an error, then one whose disk was missing.
func newest(part *recordpb.Volume, away func(*recordpb.Plex) bool) *recordpb.Plex {
	here := slices.DeleteFunc(slices.Clone(part.Plexes), away)
	if len(here) == 0 {
		return nil
	}
	order := []recordpb.PlexState{records.PlexActive, records.PlexReturning, records.PlexIOFail, records.PlexStale,
		records.PlexOffline, records.PlexTemp}
	return slices.MinFunc(here, func(a, b *recordpb.Plex) int {
		return slices.Index(order, a.State) - slices.Index(order, b.State)
	})
}

// takeNewest copy for complete. What the others have beyond it is given up: they lack everything. It returns the state
// that the copy had.
func takeNewest(part *recordpb.Volume, away func(*recordpb.Plex) bool) recordpb.PlexState {
	best := newest(part, away)
	was := best.State
	best.State = records.PlexActive
	best.Reason = ""
	best.BeginAgain = false
	for _, p := range part.Plexes {
		const reason = "the volume was started by force from another copy"
		switch {
		case p == best:
		case away(p) && records.InUse(p.State):
			p.State = records.PlexStale
			p.Reason = reason
			p.BeginAgain = true
		case away(p), p.State == records.PlexOffline:
			p.BeginAgain = true
		default:
			p.State = records.PlexTemp
			p.Reason = reason
			p.BeginAgain = false
		}
	}
	return was
}

func (s volumeService) Stop(ctx context.Context, q *v1.StopVolumeRequest) (*v1.StopVolumeResponse, error) {
	_, err := s.change(ctx, q.Volume, "stop", q.Force,
		func(_ *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error) {
			v.Stopped = true
			return v, nil
		})
	return &v1.StopVolumeResponse{}, err
}

func (s volumeService) Resize(ctx context.Context, q *v1.ResizeVolumeRequest) (*v1.ResizeVolumeResponse, error) {
	g, v, err := s.find(q.Volume)
	if err != nil {
		return nil, err
	}
	if v.Cache != nil && q.Size < v.Length {
		if err := g.snapshots.ShrinkCache(ctx, v, q.Size); err != nil {
			return nil, err
		}
		return &v1.ResizeVolumeResponse{Volume: s.info(ctx, g, v.Name)}, nil
	}
	if layout.LogOf(g.Config(), v) != nil {
		if q.NoZero {
			return nil, refused("volume %s is replicated, and all its sites zero new space: leave --no-zero out",
				v.Name)
		}
		if err := g.replicas.GrowVolume(ctx, v, q.Size); err != nil {
			return nil, err
		}
		return &v1.ResizeVolumeResponse{Volume: s.info(ctx, g, v.Name)}, nil
	}
	if err := g.endKeptToShrink(ctx, v, q); err != nil {
		return nil, err
	}
	info, err := s.change(ctx, q.Volume, "resize", false,
		func(next *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error) {
			if v.Binding != nil {
				return nil, stale("volume %s has joined a replica meanwhile: try again", v.Name)
			}
			changed, err := g.resized(next, v, q)
			if err != nil {
				return nil, err
			}
			if changed.Cache != nil { // it keeps the size that somebody has chosen
				changed.Cache.Grown = 0
				changed.Cache.Goal = 0
			}
			if q.NoZero {
				return changed, g.blankQuickly(ctx, next, v, changed)
			}
			if err := g.Blank(ctx, next, v, changed); err != nil {
				return nil, err
			}
			g.snapshots.TrackGrowth(ctx, v, changed)
			return changed, nil
		})
	return &v1.ResizeVolumeResponse{Volume: info}, err
}

// resized returns the records of a volume with its new size. It changes nothing.
func (g *group) resized(next *recordpb.Group, v *recordpb.Volume, q *v1.ResizeVolumeRequest) (*recordpb.Volume, error) {
	changed, err := layout.Resize(g.Allocatable(next, v), v.Name, q.Size)
	if err == nil && changed.Length < v.Length && g.IsClusterFS(v) {
		return nil, refused("volume %s holds a cluster file system, which never shrinks: copy its files to a "+
			"smaller one", v.Name)
	}
	if err == nil && changed.Length < v.Length && !q.Force {
		return nil, refused("volume %s would shrink from %s to %s, and the data beyond that would be lost: "+
			"shrink the file system first, then repeat this with --force", v.Name, layout.Bytes(v.Length),
			layout.Bytes(changed.Length))
	}
	return changed, err
}

func (s volumeService) Set(ctx context.Context, q *v1.SetVolumeRequest) (*v1.SetVolumeResponse, error) {
	if g, v, err := s.find(q.Volume); err == nil {
		if err := g.checkSetting(ctx, v, q); err != nil {
			return nil, err
		}
	}
	info, err := s.change(ctx, q.Volume, "set", false,
		func(next *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error) {
			if q.NewName != nil {
				if layout.Find(next, *q.NewName) != nil {
					return nil, refused("group %s has a volume %s already", next.Name, *q.NewName)
				}
				if v.Attached || len(v.Users) > 0 {
					return nil, refused("volume %s has a block device by its old name: holdfast volume detach %s/%s "+
						"first",
						v.Name, next.Name, v.Name)
				}
				for _, set := range next.VolumeSets {
					if i := slices.Index(set.Volumes, v.Name); i >= 0 {
						set.Volumes[i] = *q.NewName
					}
				}
				if t := scrub.TaskOf(next, v.Name); t != nil {
					t.Volume = *q.NewName
				}
				v.Name = *q.NewName
				if v.Snapshot != nil { // who renames it wants to keep it
					v.Snapshot.Schedule = ""
				}
			}
			if err := records.CheckAnnotations(q.GetComment(), q.Tags); err != nil {
				return nil, err
			}
			if q.Comment != nil {
				v.Comment = *q.Comment
			}
			if q.ReadPolicy != nil {
				if err := checkReadPolicy(v, *q.ReadPolicy); err != nil {
					return nil, err
				}
				v.ReadPolicy = *q.ReadPolicy
			}
			if q.ReadOnly != nil {
				v.ReadOnly = *q.ReadOnly
			}
			if q.CopyRate != nil {
				v.CopyRate = *q.CopyRate
			}
			if q.DirtyLimit != nil {
				v.DirtyLimit = *q.DirtyLimit
			}
			if v.DirtyLimit < 0 {
				return nil, invalid("the dirty limit must be 0 (none) or more")
			}
			err := cmp.Or(setLimits(v, q), setPriority(v, q.Priority), scrub.SetSchedule(v, q.ScrubEvery, s.Date()))
			if err != nil {
				return nil, err
			}
			for k, value := range q.Tags {
				if v.Tags == nil {
					v.Tags = map[string]string{}
				}
				v.Tags[k] = value
				if value == "" {
					delete(v.Tags, k)
				}
			}
			return v, nil
		})
	return &v1.SetVolumeResponse{Volume: info}, err
}

// checkReadPolicy refuses a read policy that is unknown, or that names a plex which the volume lacks.
func checkReadPolicy(v *recordpb.Volume, policy string) error {
	p, number, err := layout.ReadPolicy(policy)
	if err != nil || p != tablepb.ReadPolicy_READ_POLICY_PREFER {
		return err
	}
	for _, part := range layout.Parts(v) {
		if slices.ContainsFunc(part.Plexes, func(p *recordpb.Plex) bool { return p.Number == number }) {
			return nil
		}
	}
	return invalid("read policy %s: volume %s has no plex %d", policy, v.Name, number)
}

// setPriority changes the priority of a volume, if the request names one.
func setPriority(v *recordpb.Volume, name *string) (err error) {
	switch {
	case name == nil:
		return nil
	case v.Log || v.Cache != nil || v.Replica != nil:
		return refused("volume %s has the highest priority of the volumes that it serves: set theirs", v.Name)
	}
	v.Priority, err = layout.ParsePriority(*name)
	return err
}

// setLimits changes the I/O limits of a volume, as far as the request names them.
func setLimits(v *recordpb.Volume, q *v1.SetVolumeRequest) error {
	if q.Iops == nil && q.Bandwidth == nil && q.Burst == nil {
		return nil
	}
	l := v.Limits
	if l == nil {
		l = &recordpb.Limits{}
	}
	if q.Iops != nil {
		l.Iops = *q.Iops
	}
	if q.Bandwidth != nil {
		l.Bandwidth = *q.Bandwidth
	}
	if q.Burst != nil {
		l.Burst = q.Burst.AsDuration().Milliseconds()
	}
	if l.Iops < 0 || l.Bandwidth < 0 || l.Burst < 0 || l.Burst > time.Hour.Milliseconds() {
		return refused("limits must be 0 (none) or more, and a burst must be at most one hour")
	}
	v.Limits = l
	if l.Iops == 0 && l.Bandwidth == 0 {
		v.Limits = nil
	}
	return nil
}

func (s volumeService) AddMirror(ctx context.Context, q *v1.AddMirrorRequest) (*v1.AddMirrorResponse, error) {
	g, _, err := s.find(q.Volume)
	if err != nil {
		return nil, err
	}
	info, err := s.change(ctx, q.Volume, "add mirror", false,
		func(next *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error) {
			return layout.AddMirror(g.Allocatable(next, v), v.Name, q.Disks, q.Apart)
		})
	return &v1.AddMirrorResponse{Volume: info}, err
}

func (s volumeService) RemoveMirror(ctx context.Context, q *v1.RemoveMirrorRequest) (*v1.RemoveMirrorResponse, error) {
	info, err := s.change(ctx, q.Volume, "remove mirror", false,
		func(next *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error) {
			return layout.RemoveMirror(next, v.Name, q.Plex)
		})
	return &v1.RemoveMirrorResponse{Volume: info}, err
}

func (s volumeService) SetPlex(ctx context.Context, q *v1.SetPlexRequest) (*v1.SetPlexResponse, error) {
	g, _, err := s.find(q.Volume)
	if err != nil {
		return nil, err
	}
	info, err := s.change(ctx, q.Volume, "set plex", false,
		func(next *recordpb.Group, v *recordpb.Volume) (*recordpb.Volume, error) {
			found := false
			for _, part := range layout.Parts(v) {
				for _, p := range part.Plexes {
					if p.Number != q.Plex {
						continue
					}
					found = true
					if err := setPlex(part, p, q.Online, g.runs(v)); err != nil {
						return nil, err
					}
					// The last complete copy stays that while its disk is away, or the volume would need force.
					if name := g.UnopenedDiskOf(next, p); name != "" && otherActive(part, p) {
						records.DetachPlex(p, records.PlexStale, g.WhyMissing(name))
					}
				}
			}
			if !found {
				return nil, notFound("volume %s has no plex %d; holdfast volume show %s lists them",
					v.Name, q.Plex, q.Volume)
			}
			return v, nil
		})
	return &v1.SetPlexResponse{Volume: info}, err
}

func setPlex(part *recordpb.Volume, p *recordpb.Plex, online, running bool) error {
	switch {
	case online && records.InUse(p.State):
		p.MapFailed = p.MapFailed && !running // it is tried again: now, or after the volume's start
	case online:
		records.ReturnPlex(p)
	case p.State == records.PlexActive && !otherActive(part, p):
		return refused("plex %d is the last complete copy of %s: it stays in service", p.Number, part.Name)
	default:
		p.State = records.PlexOffline
		p.Reason = "taken out by hand"
	}
	return nil
}
