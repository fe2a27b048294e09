package manager

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/scrub"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/unlocking"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// A volume gets a new key, or its first one, by a copy. A client moves the data between the two commands of this file.
// Until the second has succeeded the volume is as it was, so any interruption is harmless.

// encryptedCopyOf a volume, or nil.
func encryptedCopyOf(c *recordpb.Group, v *recordpb.Volume) *recordpb.Volume {
	for _, other := range c.Volumes {
		isCopy := other.Tags[terms.TagEncrypts] == hex.EncodeToString(v.Id)
		if isCopy && other.Encryption != nil && other.Snapshot == nil {
			return other
		}
	}
	return nil
}

// tagModel of a copy has [modelOf] its original, as of the copy's beginning.
const tagModel = "encrypts-like"

// copyOf returns the wish for a volume's copy. It has the mirrors that the volume is meant to have, also while one of
// them is being filled or has failed.
func copyOf(c *recordpb.Group, v *recordpb.Volume, name string) layout.Spec {
	spec := layout.Like(c, v, name, v.Length)
	spec.Rules = proto.CloneOf(cmp.Or(v.Rules, spec.Rules))
	return spec
}

// modelOf a volume sums up all that its copy takes from it at the beginning, and can't follow afterwards.
func modelOf(c *recordpb.Group, v *recordpb.Volume) string {
	wish := copyOf(c, v, "")
	sum := sha256.New()
	fmt.Fprintln(sum, wish.NoChecksums, wish.Rules.Mirrors, wish.Rules.Layout, wish.Rules.Columns)
	for _, w := range v.Encryption.GetWrappings() {
		if w.Way != terms.WayRecovery { // the copy gets its own
			fmt.Fprintf(sum, "%s %x\n", w.Way, w.Box)
		}
	}
	return hex.EncodeToString(sum.Sum(nil)[:12])
}

// checkModel refuses a copy that would take back a change of its original: a new mirror, or the end of an old secret.
func checkModel(c *recordpb.Group, v, fresh *recordpb.Volume) error {
	if fresh.Tags[tagModel] == modelOf(c, v) {
		return nil
	}
	return refused("volume %s has got other mirrors, another layout or other ways to unlock it since its copy began: "+
		"run holdfast volume delete %s/%s --purge, and repeat this", v.Name, c.Name, fresh.Name)
}

func checkCopyable(c *recordpb.Group, v *recordpb.Volume) error {
	switch log := layout.LogOf(c, v); {
	case records.RoleOf(v) != "":
		return refused("volume %s is a %s: only an ordinary volume gets a new key", v.Name, records.RoleOf(v))
	case log != nil:
		return refused("volume %s belongs to replica %s, whose other sites would keep the old data: take it out of "+
			"the replica first, and add it again afterwards", v.Name, log.Replica.Config.Name)
	case v.Tags[terms.TagEncrypts] != "":
		return refused("volume %s is an unfinished copy: name its original", v.Name)
	case v.Torn || v.Incomplete:
		return refused("volume %s may lack data, and its copy would not show that: see holdfast volume show %s/%[1]s",
			v.Name, c.Name)
	}
	return nil
}

func (s keyService) BeginCopy(
	ctx context.Context, q *v1.BeginEncryptedCopyRequest,
) (*v1.BeginEncryptedCopyResponse, error) {
	g, v, err := s.find(q.Volume)
	if err == nil {
		err = checkCopyable(g.Config(), v)
	}
	if err != nil {
		return nil, err
	}
	group := g.Config().Name
	if begun := encryptedCopyOf(g.Config(), v); begun != nil {
		if err := checkModel(g.Config(), v, begun); err != nil {
			return nil, err
		}
		if len(q.Unlock) > 0 && !slices.Equal(q.Unlock, unlocking.Ways(begun.Encryption)) {
			return nil, refused("the copy %s/%s has other ways to unlock it: leave --unlock out, or delete the copy",
				group, begun.Name)
		}
		return &v1.BeginEncryptedCopyResponse{Copy: group + "/" + begun.Name}, nil
	}
	model := modelOf(g.Config(), v) // before the key commands run, and others may change the volume
	wish := &v1.NewEncryption{Unlock: q.Unlock, SectorSize: layout.BlockSize(g.Config(), v)}
	if len(wish.Unlock) == 0 {
		wish.Unlock = unlocking.Ways(v.Encryption)
	}
	encrypted, err := g.newEncrypting(ctx, wish, false)
	if err != nil {
		return nil, err
	}
	var name string
	err = g.Edit(ctx, records.ByCaller(ctx, "volume encrypt "+v.Name), false, func(next *recordpb.Group) error {
		v := layout.ByID(next, v.Id)
		if v == nil || encryptedCopyOf(next, v) != nil {
			return stale("volume %s has changed meanwhile: try again", q.Volume)
		}
		name = layout.FreeName(next, v.Name, "encrypting")
		spec := copyOf(next, v, name)
		spec.Tags = map[string]string{terms.TagEncrypts: hex.EncodeToString(v.Id), tagModel: model}
		fresh, err := layout.Create(g.Allocatable(next, nil), spec, s.newID)
		if err != nil {
			return refused("the copy of %s needs as much room as the volume: %v", v.Name, err)
		}
		if fresh.Length != v.Length {
			return refused("the copy of %s would have %s: resize the volume to that first", v.Name,
				layout.Bytes(fresh.Length))
		}
		if err := encrypted.apply(next, fresh); err != nil {
			return err
		}
		next.Volumes = append(next.Volumes, fresh)
		return g.Blank(ctx, next, nil, fresh)
	})
	return &v1.BeginEncryptedCopyResponse{Copy: group + "/" + name, Notes: encrypted.notes}, err
}

func (s keyService) FinishCopy(
	ctx context.Context, q *v1.FinishEncryptedCopyRequest,
) (*v1.FinishEncryptedCopyResponse, error) {
	g, found, err := s.find(q.Volume)
	if err != nil {
		return nil, err
	}
	defer g.snapshots.Hold()()
	var former string
	why := records.ByCaller(ctx, "volume encrypt "+found.Name)
	err = g.Edit(ctx, why, false, func(next *recordpb.Group) error {
		v := layout.ByID(next, found.Id)
		if v == nil || encryptedCopyOf(next, v) == nil {
			return notFound("volume %s has no encrypted copy", q.Volume)
		}
		fresh, snapshot := encryptedCopyOf(next, v), layout.Find(next, q.Snapshot)
		if err := checkReplaceable(next, v, fresh, snapshot); err != nil {
			return err
		}
		// Nobody can write from here on, since ways to a volume are made only under the lock for changes.
		if err := cmp.Or(g.Evict(ctx, v.Id, false), g.Evict(ctx, fresh.Id, false)); err != nil {
			return err
		}
		if err := g.checkUnchanged(ctx, v, snapshot); err != nil {
			return err
		}
		if err := g.dropKept(ctx, next, v); err != nil {
			return err
		}
		replaceByCopy(next, v, fresh)
		former = next.Name + "/" + v.Name
		return nil
	})
	if err != nil {
		g.alignWakeups++ // what was evicted is presented again
	}
	return &v1.FinishEncryptedCopyResponse{Former: former}, err
}

func checkReplaceable(c *recordpb.Group, v, fresh, snapshot *recordpb.Volume) error {
	if err := cmp.Or(checkCopyable(c, v), checkModel(c, v, fresh)); err != nil {
		return err
	}
	isBehind := func(p *recordpb.Plex) bool { return p.State != records.PlexActive }
	for _, part := range layout.Parts(fresh) {
		if slices.ContainsFunc(part.Plexes, isBehind) {
			return refused("a mirror of the copy is not complete: repeat this when holdfast volume show %s/%s calls "+
				"it healthy", c.Name, fresh.Name)
		}
	}
	if !bytes.Equal(snapshot.GetSnapshot().GetSource(), v.Id) || snapshot.Length != v.Length ||
		fresh.Length != v.Length || v.Tracking.GetFill() != nil || fresh.Binding != nil {
		return stale("volume %s or its copy has changed meanwhile: try again", v.Name)
	}
	for _, x := range []*recordpb.Volume{v, fresh} {
		goes := func(s *recordpb.Volume) bool { return s == snapshot || x == v && layout.GivesWay(c, s) }
		others := slices.DeleteFunc(layout.SnapshotsOf(c, x), goes)
		if len(others) > 0 {
			return refused("these snapshots can't go with the new key: %s; delete or dissociate them, and repeat this",
				records.ShortList(records.VolumeNames(others)))
		}
		if x.Attached || len(x.Users) > 0 {
			return refused("volume %s is attached: detach it, and repeat this", x.Name)
		}
	}
	return nil
}

// checkUnchanged refuses a volume that was written to since a snapshot.
func (g *group) checkUnchanged(ctx context.Context, v, snapshot *recordpb.Volume) error {
	q := &iodpb.ChangesRequest{Volume: v.Id, Since: snapshot.Snapshot.Moment}
	for {
		m, err := calls.Ask[*iodpb.ChangesResponse](ctx, g.m.iod, q)
		if err != nil {
			return err
		}
		if len(m.Ranges) > 0 {
			return stale("volume %s was written to meanwhile: repeat this", v.Name)
		}
		if q.Offset = m.Next; m.Next == 0 {
			return nil
		}
	}
}

// replaceByCopy gives the copy the name and the settings of a volume. Volume sets go by that name.
func replaceByCopy(next *recordpb.Group, v, fresh *recordpb.Volume) {
	scrub.End(next, v.Name)
	scrub.End(next, fresh.Name)
	for _, set := range next.VolumeSets {
		set.Volumes = slices.DeleteFunc(set.Volumes, func(name string) bool { return name == fresh.Name })
	}
	for _, schedule := range next.Schedules {
		for i, id := range schedule.Volumes {
			if bytes.Equal(id, v.Id) {
				schedule.Volumes[i] = fresh.Id
			}
		}
	}
	fresh.Name, v.Name = v.Name, layout.FreeName(next, v.Name, "old")
	fresh.Comment, fresh.Tags = v.Comment, maps.Clone(v.Tags)
	fresh.ReadOnly, fresh.Listeners = v.ReadOnly, v.Listeners
	fresh.Limits, fresh.Priority = proto.CloneOf(v.Limits), v.Priority
	fresh.CopyRate, fresh.DirtyLimit = v.CopyRate, v.DirtyLimit
	fresh.TierPolicy, fresh.ScrubSchedule = v.TierPolicy, proto.CloneOf(v.ScrubSchedule)
	if checkReadPolicy(fresh, v.ReadPolicy) == nil {
		fresh.ReadPolicy = v.ReadPolicy
	}
	v.ReadOnly, v.Listeners, v.Tags, v.TierPolicy = true, nil, nil, nil
}
