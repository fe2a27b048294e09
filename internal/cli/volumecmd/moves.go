package volumecmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func volumeRelayout(a *kit.App) *cobra.Command {
	q := &v1.RelayoutRequest{Rules: &v1.VolumeRules{}}
	var unit, rate kit.SizeValue
	c := a.WithOutput(&cobra.Command{
		Use: "relayout VOLUME", Short: "Change the layout of a volume while it is in use",
		Args: kit.Args(1, 1), ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		Long: `Change the layout, columns, stripe unit or copies of a volume while it is in use.
What you do not name stays as it is, and so does the size.

The group needs free space for the whole new layout, and gets the old one back at the
end. The relayout continues after a crash. "holdfast task" pauses and throttles it.`,
		Example: `  holdfast volume relayout data/db --layout stripe-mirror --columns 4 --wait
  holdfast volume relayout data/db --stripe-unit 64K --bandwidth 50M
  holdfast volume relayout data/db --reverse`,
	})
	rulesFlags(c, q.Rules, &unit)
	f := c.Flags()
	f.BoolVar(&q.Reverse, "reverse", false, "reverse the relayout that is under way")
	f.Var((*kit.BandwidthValue)(&rate), "bandwidth", "limit of this volume's copies from now on; 0: use idle bandwidth")
	f.Var((*kit.BandwidthValue)(&rate), "rate", "the same as --bandwidth")
	f.Var((*kit.SizeValue)(&q.Step), "step", "data between two checkpoints (default 1/16 of the volume, 256M to 4G)")
	wait := moveFlags(c, &q.DryRun)
	c.RunE = a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
		q.Volume, q.Rules.StripeUnit = args[0], uint32(min(unit, math.MaxUint32))
		if f.Changed("bandwidth") || f.Changed("rate") {
			q.Rate = (*int64)(&rate)
		}
		m, err := kit.Call(ctx, v.Client, v.Moves.Relayout, q)
		if err != nil {
			return err
		}
		info := m.GetVolume()
		if *wait {
			info, err = awaitVolume(ctx, a, v, q.Volume, func(x *v1.VolumeInfo) (bool, error) {
				return x.GetRelayout() == nil, nil
			})
		}
		if err != nil {
			return err
		}
		return volume(a, info)
	})
	return c
}

func moveFlags(c *cobra.Command, dryRun *bool) (wait *bool) {
	c.Flags().BoolVar(dryRun, "dry-run", false, "only show where the data would go")
	wait = c.Flags().Bool("wait", false, "show progress, and return when the data has moved")
	c.MarkFlagsMutuallyExclusive("dry-run", "wait")
	return wait
}

// awaitMisses is how many questions in a row may fail: vold may restart, or the group get another master.
const awaitMisses = 150

// awaitVolume shows a volume's tasks until done says so.
func awaitVolume(
	ctx context.Context, a *kit.App, v *kit.VolumeClient, name string, done func(*v1.VolumeInfo) (bool, error),
) (*v1.VolumeInfo, error) {
	var volume *v1.VolumeInfo
	misses := 0
	err := a.Wait(ctx, func(p *kit.Progress) (bool, error) {
		m, err := kit.Call(ctx, v.Client, v.Volumes.Show, &v1.ShowVolumeRequest{Volume: name})
		if err != nil {
			misses++
			if misses == awaitMisses {
				return false, err
			}
			return false, nil
		}
		misses = 0
		volume = m.GetVolume()
		if over, err := done(volume); over || err != nil {
			return over, err
		}
		tasks, _ := kit.Call(ctx, v.Client, v.Tasks.List, &v1.ListTasksRequest{Volume: name}) // only for show
		showTasks(p, tasks.GetTasks())
		return false, nil
	})
	return volume, err
}

func volumeMove(a *kit.App) *cobra.Command {
	q := &v1.EvacuateRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "move GROUP/VOLUME", Short: "Move a volume to other disks of its group while it is in use",
		Args: kit.Args(1, 1), ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		Example: `  holdfast volume move data/db --to ssd1,ssd2 --wait
  holdfast volume move data/db --from data03`,
	})
	c.Flags().StringSliceVar(&q.From, "from", nil, "disks or domains that it leaves (default: all but --to)")
	c.Flags().StringSliceVar(&q.To, "to", nil, "disks or domains that it goes to (default: where its rules allow)")
	wait := moveFlags(c, &q.DryRun)
	c.RunE = a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
		group, name, ok := strings.Cut(args[0], "/")
		if !ok {
			return kit.Usage("%q lacks its group: write GROUP/%s", args[0], args[0])
		}
		if len(q.From)+len(q.To) == 0 {
			return kit.Usage("name disks with --from, --to or both")
		}
		q.Volumes = []string{name}
		return evacuate(ctx, a, v, q, map[string][]string{group: q.From}, *wait)
	})
	return c
}

func diskEvacuate(a *kit.App) *cobra.Command {
	q := &v1.EvacuateRequest{}
	var node, site, only string
	c := a.WithOutput(&cobra.Command{
		Use: "evacuate [GROUP/DISK...]", Short: "Move all data off disks, a node or a site while it is in use",
		Args: cobra.ArbitraryArgs, ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Move all data off disks, a node or a site while it is in use.

Each old copy stays in service until the new one is complete. If anything finds no
room, nothing moves. The disks are reserved, so that new volumes avoid them.`,
		Example: `  holdfast disk evacuate data/data03 --remove --wait
  holdfast disk evacuate --node n2 --dry-run
  holdfast disk evacuate --site east --to site=north`,
	})
	f := c.Flags()
	a.NodeFlag(c, &node, "node", "all disks with the domain host=NODE")
	f.StringVar(&site, "site", "", "all disks with the domain site=SITE")
	f.StringVar(&only, "group", "", "limit --node or --site to this disk group (default: all that are imported)")
	f.StringSliceVar(&q.To, "to", nil, "only to these disks or domains")
	f.BoolVar(&q.Remove, "remove", false, "remove the disks from their groups when they are empty")
	c.MarkFlagsMutuallyExclusive("node", "site")
	wait := moveFlags(c, &q.DryRun)
	c.RunE = a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) (err error) {
		from := map[string][]string{}
		switch {
		case (len(args) == 0) == (node+site == ""), len(args) > 0 && only != "":
			return kit.Usage("name disks as GROUP/DISK, or use --node or --site")
		case node != "":
			from, err = groupsIn(ctx, v, "host="+node, only)
		case site != "":
			from, err = groupsIn(ctx, v, "site="+site, only)
		}
		if err != nil {
			return err
		}
		for _, arg := range args {
			group, disk, ok := strings.Cut(arg, "/")
			if !ok || group == "" {
				return kit.Usage("%q: write GROUP/DISK, with the names that holdfast disk list shows", arg)
			}
			from[group] = append(from[group], disk)
		}
		return evacuate(ctx, a, v, q, from, *wait)
	})
	return c
}

// groupsIn a domain are the disk groups of this machine and its cluster that have disks there.
func groupsIn(ctx context.Context, v *kit.VolumeClient, domain, only string) (map[string][]string, error) {
	if only != "" {
		return map[string][]string{only: {domain}}, nil
	}
	list, err := kit.Call(ctx, v.Client, v.Groups.List, &v1.ListDiskGroupsRequest{})
	if err != nil {
		return nil, err
	}
	found := map[string][]string{}
	for _, g := range list.GetGroups() {
		if !g.GetImported() && (!g.GetShared() || g.GetImportedBy() == "") {
			continue
		}
		m, err := kit.Call(ctx, v.Client, v.Groups.Show, &v1.ShowDiskGroupRequest{Name: g.GetName()})
		if kit.HasCode(err, errcode.NotFound) && !g.GetImported() {
			continue // another cluster has it, on disks that this machine sees too
		}
		if err != nil {
			return nil, err
		}
		if slices.ContainsFunc(m.GetDisks(), func(d *v1.DiskInfo) bool { return slices.Contains(d.Domains, domain) }) {
			found[g.GetName()] = []string{domain}
		}
	}
	if len(found) == 0 {
		return nil, kit.Usage("no imported disk group has a disk with the domain %s; holdfast dg set-disk sets domains",
			domain)
	}
	return found, nil
}

// evacuate disks by group. Several groups are all tried first, so that a refusal changes none.
func evacuate(
	ctx context.Context, a *kit.App, v *kit.VolumeClient, q *v1.EvacuateRequest, from map[string][]string, wait bool,
) error {
	rounds, all := []bool{q.DryRun}, &v1.EvacuateResponse{}
	if len(from) > 1 && !q.DryRun {
		rounds = []bool{true, false}
	}
	for _, q.DryRun = range rounds {
		all.Moves, all.Notes = nil, nil
		for _, group := range slices.Sorted(maps.Keys(from)) {
			q.Group, q.From = group, from[group]
			m, err := kit.Call(ctx, v.Client, v.Moves.Evacuate, q)
			if err != nil {
				return err
			}
			all.Moves = append(all.Moves, m.GetMoves()...)
			all.Notes = append(all.Notes, m.GetNotes()...)
		}
	}
	for _, warning := range all.Notes {
		fmt.Fprintln(a.Err, warning)
	}
	note := "holdfast task watch shows the progress of the copies"
	switch {
	case q.DryRun:
		note = "nothing was changed: --dry-run"
	case len(all.Moves) == 0:
		note = "nothing has to move"
	case wait:
		note = "the data has moved"
		for _, m := range all.Moves {
			if _, err := awaitVolume(ctx, a, v, m.GetVolume(), hasMoved(m)); err != nil {
				return err
			}
		}
	}
	return a.Show("moves/1", all, func(w io.Writer) {
		rows := [][]string{{"VOLUME", "PLEX", "SIZE", "FROM", "TO"}}
		for _, m := range all.Moves {
			to := strings.Join(m.To, ",")
			if m.Partial {
				to = "other disks, piece by piece"
			}
			rows = append(rows, []string{
				m.Volume, fmt.Sprintf("%s:%d", m.Part, m.Plex), kit.Size(m.Size), strings.Join(m.From, ","), to,
			})
		}
		if len(rows) > 1 {
			kit.Table(w, rows...)
		}
		fmt.Fprintln(w, note)
	})
}

// hasMoved: the old plex is gone, or complete on its new disks. It fails if the new one needs a person.
func hasMoved(m *v1.PlexMove) func(*v1.VolumeInfo) (bool, error) {
	return func(x *v1.VolumeInfo) (bool, error) {
		if m.Partial {
			return hasVacated(m, x)
		}
		gone, coming := true, false
		for _, p := range x.GetPlexes() {
			if p.Volume == m.Part && p.Number == m.Plex && slices.Equal(p.Disks, m.To) && p.State != states.PlexActive {
				gone = false // it is rebuilt under its number
			}
			gone = gone && (p.Number != m.Plex || !slices.Equal(p.Disks, m.From))
			coming = coming ||
				slices.Equal(p.Disks, m.To) && p.State != states.PlexIOFail && p.State != states.PlexOffline
		}
		if !gone && !coming {
			return false, fmt.Errorf("the copy to %s has stopped; holdfast volume show %s says why",
				strings.Join(m.To, ", "), m.Volume)
		}
		return gone, nil
	}
}

// hasVacated: the plex has nothing on the disks that it leaves. It fails if the move needs a person.
func hasVacated(m *v1.PlexMove, x *v1.VolumeInfo) (bool, error) {
	stays := slices.ContainsFunc(x.GetPlexes(), func(p *v1.PlexInfo) bool {
		return p.Volume == m.Part && p.Number == m.Plex &&
			slices.ContainsFunc(p.Disks, func(disk string) bool { return slices.Contains(m.From, disk) })
	})
	if stays && x.GetVacateObstacle() != "" {
		return false, errors.New(x.GetVacateObstacle())
	}
	return !stays, nil
}
