package volumecmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// snapshotListing is a command that shows a part of what vold knows about snapshots.
func snapshotListing(a *kit.App, short string, show func(*v1.ListSnapshotsResponse) error) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "list [GROUP]", Short: short, Args: kit.Args(0, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			m, err := kit.Call(ctx, v.Client, v.Snapshots.List, &v1.ListSnapshotsRequest{Group: strings.Join(args, "")})
			if err != nil {
				return err
			}
			return show(m)
		}),
	})
}

const cacheLimitHelp = "size up to which it grows by itself; 0: as far as its disks have room"

func cacheCommand(a *kit.App) *cobra.Command {
	list := snapshotListing(a, "List caches and how full they are", func(m *v1.ListSnapshotsResponse) error {
		return a.Show("caches/1", &v1.ListSnapshotsResponse{Caches: m.Caches}, func(w io.Writer) {
			rows := [][]string{{"CACHE", "USED", "SIZE", "LIMIT", "SNAPSHOTS", "NOTE"}}
			for _, c := range m.Caches {
				rows = append(rows,
					[]string{c.Group + "/" + c.Name, kit.Size(c.Used), kit.Size(c.Size), kit.Size(c.Limit),
						fmt.Sprint(c.Snapshots), strings.Join(c.Conditions, "; ")})
			}
			kit.Table(w, rows...)
		})
	})
	return kit.Grouped(&cobra.Command{Use: "cache", Short: "Manage the caches that hold the blocks of snapshots"},
		list, cacheCreate(a), cacheSet(a))
}

func cacheCreate(a *kit.App) *cobra.Command {
	q := &v1.CreateCacheRequest{Rules: &v1.VolumeRules{}}
	var unit kit.SizeValue
	c := a.WithOutput(&cobra.Command{
		Use: "create GROUP/CACHE --size SIZE", Short: "Make a cache with a size and disks of your choice",
		Args: kit.Args(1, 1), ValidArgsFunction: cobra.NoFileCompletions,
		Example: "  holdfast snapshot cache create data/cache --size 10G --limit 100G --mirrors 2",
		RunE: onNames(a, func(ctx context.Context, v *kit.VolumeClient, group string, names []string) error {
			if q.Size == 0 {
				return kit.Usage("--size is missing: a size such as 10G")
			}
			q.Group, q.Name, q.Rules.StripeUnit = group, names[0], uint32(unit)
			if _, err := kit.Call(ctx, v.Client, v.Snapshots.CreateCache, q); err != nil {
				return err
			}
			return a.Did(group+"/"+q.Name, "cache "+group+"/"+q.Name+" is ready")
		}),
	})
	c.Flags().Var((*kit.SizeValue)(&q.Size), "size", "size at first")
	c.Flags().Var((*kit.SizeValue)(&q.Limit), "limit", cacheLimitHelp)
	rulesFlags(c, q.Rules, &unit)
	return c
}

func cacheSet(a *kit.App) *cobra.Command {
	q := &v1.SetCacheRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "set GROUP/CACHE --limit SIZE", Short: "Change how far a cache grows", Args: kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
	})
	c.Flags().Var((*kit.SizeValue)(&q.Limit), "limit", cacheLimitHelp)
	c.RunE = onNames(a, func(ctx context.Context, v *kit.VolumeClient, group string, names []string) error {
		if !c.Flags().Changed("limit") {
			return kit.Usage("--limit is missing: a size such as 100G")
		}
		q.Group, q.Name = group, names[0]
		if _, err := kit.Call(ctx, v.Client, v.Snapshots.SetCache, q); err != nil {
			return err
		}
		return a.Did(group+"/"+q.Name, "cache "+group+"/"+q.Name+" has its new limit")
	})
	return c
}

func scheduleCommand(a *kit.App) *cobra.Command {
	list := snapshotListing(a, "List schedules of snapshots", func(m *v1.ListSnapshotsResponse) error {
		return a.Show("schedules/1", &v1.ListSnapshotsResponse{Schedules: m.Schedules}, func(w io.Writer) {
			rows := [][]string{{"SCHEDULE", "VOLUMES", "EVERY", "KEEP", "LAST", "NOTE"}}
			for _, s := range m.Schedules {
				sources := strings.Join(s.Sources.GetVolumes(), ",")
				if s.Sources.GetAll() {
					sources = "all"
				} else if set := s.Sources.GetVolumeSet(); set != "" {
					sources = "set " + set
				}
				rows = append(rows, []string{s.Group + "/" + s.Name, sources, interval(s.Every.AsDuration()),
					fmt.Sprint(s.Keep), s.Last.AsTime().Local().Format(time.DateTime), s.Failure})
			}
			kit.Table(w, rows...)
		})
	})
	remove := a.WithOutput(&cobra.Command{
		Use: "delete GROUP/SCHEDULE", Short: "End a schedule, and keep its snapshots", Args: kit.Args(1, 1),
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: onNames(a, func(ctx context.Context, v *kit.VolumeClient, group string, names []string) error {
			q := &v1.DeleteScheduleRequest{Group: group, Name: names[0]}
			if _, err := kit.Call(ctx, v.Client, v.Snapshots.DeleteSchedule, q); err != nil {
				return err
			}
			return a.Did(group+"/"+q.Name, "schedule "+q.Name+" has ended; its snapshots stay until you delete them")
		}),
	})
	return kit.Grouped(&cobra.Command{Use: "schedule", Short: "List and end schedules of snapshots"}, list, remove)
}
