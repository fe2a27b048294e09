package volumecmd

import (
	"context"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
)

// vold deletes the snapshot of a guest's state with that of its disk, and its answer does not name it. So the command
// looks before and after. A look that fails only shortens the message.

// otherStateSnapshots are the snapshots of guests' states that a command does not name.
func otherStateSnapshots(ctx context.Context, v *kit.VolumeClient, group string, named []string) []string {
	m, _ := kit.Call(ctx, v.Client, v.Snapshots.List, &v1.ListSnapshotsRequest{Group: group})
	return slices.DeleteFunc(kit.NamesOf(m.GetSnapshots()), func(name string) bool {
		return !strings.Contains(name, nvram.Suffix) || slices.Contains(named, name)
	})
}

// goneSnapshots are those of some names that the group no longer has.
func goneSnapshots(ctx context.Context, v *kit.VolumeClient, group string, names []string) []string {
	if len(names) == 0 {
		return nil
	}
	m, err := kit.Call(ctx, v.Client, v.Snapshots.List, &v1.ListSnapshotsRequest{Group: group})
	if err != nil {
		return nil
	}
	left := kit.NamesOf(m.Snapshots)
	return slices.DeleteFunc(names, func(name string) bool { return slices.Contains(left, name) })
}
