package servicehost

import (
	"context"
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/diskgroup/disks"
	"github.com/holdfast-ha/holdfast/internal/volume/pool"
)

func (s survey) pool(ctx context.Context, h Host) {
	if s.q.GetPool() == nil {
		return
	}
	members, err := h.Pool.List(ctx)
	s.Pool = &v1.NodePool{Disks: members}
	if err != nil {
		s.Pool.Problem = oneLine(err.Error())
	}
	for _, d := range members {
		for _, slice := range d.GetSlices() {
			slice.InGroup = isInGroup(ctx, slice.GetPath())
		}
	}
	if s.q.GetPool().GetUnused() {
		s.Pool.Unused = unusedDisks(ctx, h.wholeDisks(), members)
	}
}

// isInGroup does not claim the slice as lookAtDisk does, which would disturb a step that prepares it.
func isInGroup(ctx context.Context, path string) bool {
	found, _, err := disks.Inspect(ctx, path)
	return err == nil && found.Err == nil && !found.View.GroupID().IsZero() && !isDestroyed(found.View)
}

// wholeDisks of this machine. A lab's node must not offer those of its host: it has the loop devices of its own files.
func (h Host) wholeDisks() []string {
	switch lab, err := disks.LabOf(h.RunDir); {
	case err != nil:
		return nil
	case lab != "":
		return disks.LoopDevicesBelow(disks.OwnFilesOf(lab, h.Pool.Node))
	}
	return pool.Hardware()
}

func unusedDisks(ctx context.Context, paths []string, members []*v1.PoolDisk) (all []*v1.UnusedDisk) {
	for _, path := range paths {
		if slices.ContainsFunc(members, func(d *v1.PoolDisk) bool { return d.GetPath() == path }) {
			continue
		}
		if d, err := lookAtDisk(ctx, path); err == nil && d.GetGroup() == "" {
			all = append(all, &v1.UnusedDisk{Path: path, Size: d.GetSize(), Content: d.GetContent()})
		}
	}
	return all
}

func changePool(ctx context.Context, p pool.Pool, step *v1.WorkRequest_PoolChange) error {
	path := step.GetPath()
	if step.GetRemove() {
		return p.Remove(ctx, path, step.GetDryRun())
	}
	return p.Add(ctx, path, step.GetDryRun(), func() error {
		switch d, err := lookAtDisk(ctx, path); {
		case err != nil:
			return err
		case d.GetGroup() != "":
			return fmt.Errorf("%s belongs to the disk group %s: choose an empty disk", path, d.GetGroup())
		case d.GetContent() != "" && !step.GetErase():
			return fmt.Errorf("%s holds %s: choose an empty disk, or add --erase %s:%[1]s", path, d.Content, p.Node)
		}
		if _, err := contentOf(path); err != nil { // a prepared disk may still be shared
			return fmt.Errorf("%w; holdfast disk clear frees a shared disk", err)
		}
		return nil
	})
}

// takeSlices prepares, shares and reports those that are in no disk group.
func (j *job) takeSlices(ctx context.Context, p pool.Pool, total int64) error {
	paths, err := p.Take(ctx, j.service, total)
	for _, path := range paths {
		found, _, err := disks.Inspect(ctx, path)
		switch {
		case err != nil:
			return err
		case found.Err != nil || isDestroyed(found.View): // without force, a damaged header is not overwritten
			q := &v1.InitDiskRequest{Paths: []string{path}, Force: found.Err == nil}
			if err := commit(ctx, j.disks.Init, q); err != nil {
				return err
			}
		case !found.View.GroupID().IsZero():
			continue
		}
		if err := commit(ctx, j.disks.Share, &v1.ShareDisksRequest{Paths: []string{path}}); err != nil {
			return err
		}
		j.report(&v1.WorkResponse{Values: map[string]string{path: ""}})
	}
	return err
}

// freeSlices refuses those of any disk group but the one that they have left, perhaps while this node was down.
func (j *job) freeSlices(ctx context.Context, p pool.Pool, left string) error {
	return p.Free(ctx, j.service, func(path string) error {
		found, _, err := disks.Inspect(ctx, path)
		if err != nil {
			return err
		}
		if found.Err != nil {
			// vold refuses this unless a crash has left the slice shared.
			_ = commit(ctx, j.disks.Share, &v1.ShareDisksRequest{Paths: []string{path}, Stop: true})
			return nil
		}
		hasLeft := found.View.GroupID().String() == left
		return commit(ctx, j.disks.Clear, &v1.ClearDiskRequest{Path: path, Force: hasLeft})
	})
}
