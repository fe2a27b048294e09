package vold

import (
	"context"
	"fmt"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/mountdir"
	"github.com/holdfast-ha/holdfast/internal/volume/filesystem"
)

// holds are those of the cluster file systems that this node serves. They take the place of a freeze.
type holds []*mountdir.Hold

// withoutServed hides the devices of cluster file systems from a freeze, which would stop their servers' flush.
func withoutServed(runDir string, o filesystem.Order) filesystem.Order {
	o.Volumes = slices.Clone(o.Volumes)
	for i, v := range o.Volumes {
		if _, err := mountdir.Of(runDir, v.Name).Order(); err == nil && !o.Claim {
			o.Volumes[i].Device = ""
		}
	}
	return o
}

// beginHolds leaves nothing held if it fails.
func beginHolds(ctx context.Context, runDir string, o filesystem.Order) (all holds, _ error) {
	if o.Claim {
		return nil, nil
	}
	for _, v := range o.Volumes {
		h, err := mountdir.BeginHold(ctx, mountdir.Of(runDir, v.Name), o.Limit)
		if err != nil {
			all.end(ctx)
			return nil, fmt.Errorf("%s: %w", v.Name, err)
		}
		if h != nil {
			all = append(all, h)
		}
	}
	return all, nil
}

// end reports whether all have lasted until now.
func (all holds) end(ctx context.Context) (lasted bool) {
	lasted = true
	for _, h := range all {
		if !h.End(ctx) {
			lasted = false
		}
	}
	return lasted
}
