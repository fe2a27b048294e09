package volumecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// tierRows is how many regions and moves a table shows. JSON has all.
const tierRows = 10

// A tierNoun is what has a policy: a volume or a volume set.
type tierNoun struct {
	command, what, argument, example string
	complete                         cobra.CompletionFunc
}

func volumeTiers(a *kit.App) tierNoun {
	return tierNoun{"volume", "a volume", "VOLUME", "data/db", a.CompleteVolumes(kit.VolumeNames)}
}

func volumeSetTiers(a *kit.App) tierNoun {
	return tierNoun{"volset", "a set", "GROUP/SET", "data/shop", a.CompleteVolumes(volumeSetNames)}
}

func (n tierNoun) names(arg string) (volume, set string) {
	if n.command == "volset" {
		return "", arg
	}
	return arg, ""
}

func (n tierNoun) show(a *kit.App) *cobra.Command {
	var limit kit.SizeValue
	c := a.WithOutput(&cobra.Command{
		Use: "tiers " + n.argument, Short: "Show the heat of " + n.what + ", and what its policy would move",
		Args: kit.Args(1, 1), ValidArgsFunction: n.complete,
		Long: "Show the heat of " + n.what + `, and what its policy would move. It changes nothing.

Heat is reads and writes per second, lately. Sequential reads and long sequential
writes do not count, and neither do Holdfast's own copies.`,
		Example: fmt.Sprintf("  holdfast %s tiers %s\n  holdfast %[1]s tiers %s --fast 100G", n.command, n.example),
	})
	c.Flags().Var(&limit, "fast", "show what a policy with this limit on the fast tier would move")
	c.RunE = a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
		q := &v1.ShowTiersRequest{}
		q.Volume, q.Set = n.names(args[0])
		if c.Flags().Changed("fast") {
			q.FastLimit = (*int64)(&limit)
		}
		m, err := kit.Call(ctx, v.Client, v.Tiers.Show, q)
		if err != nil {
			return err
		}
		return a.Show("tiers/1", m.GetTiers(), func(w io.Writer) {
			writeTiers(w, m.GetTiers())
			tasks, _ := kit.Call(ctx, v.Client, v.Tasks.List, &v1.ListTasksRequest{}) // only for show
			writeUnderWay(w, m.GetTiers(), tasks.GetTasks())
			if q.FastLimit != nil {
				fmt.Fprintf(w, "nothing was changed: holdfast %s set-tiers sets a policy\n", n.command)
			}
		})
	})
	return c
}

func (n tierNoun) set(a *kit.App) *cobra.Command {
	var limit, rate kit.SizeValue
	var window string
	var halfLife time.Duration
	var pause, resume bool
	q := &v1.SetTierPolicyRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "set-tiers " + n.argument, Short: "Keep the hot data of " + n.what + " on fast disks",
		Args: kit.Args(1, 1), ValidArgsFunction: n.complete,
		Long: "Keep the hot data of " + n.what + ` on fast disks, and the rest on slow ones.

Data moves while it is in use, and keeps all of its copies. What you do not name stays
as it is. "holdfast dg set-disk --tier" says which disks are fast.`,
		Example: fmt.Sprintf("  holdfast %s set-tiers %s --fast 100G\n"+
			"  holdfast %[1]s set-tiers %s --window 22:00-06:00 --bandwidth 20M", n.command, n.example),
	})
	f := c.Flags()
	f.Var(&limit, "fast", "most data on the fast tier; each copy takes that much")
	f.StringVar(&window, "window", "", `when data moves, in local time: "22:00-06:00" (default "always")`)
	f.Var((*kit.BandwidthValue)(&rate), "bandwidth", "limit of the moves; 0: use idle bandwidth (default 64M)")
	f.DurationVar(&halfLife, "half-life", 0, "time after which an access counts half (default 12h)")
	f.BoolVar(&pause, "pause", false, "move nothing until --resume")
	f.BoolVar(&resume, "resume", false, "end a pause")
	f.BoolVar(&q.Clear, "clear", false, "remove the policy; the data stays where it is")
	c.MarkFlagsMutuallyExclusive("pause", "resume")
	c.MarkFlagsOneRequired("fast", "window", "bandwidth", "half-life", "pause", "resume", "clear")
	c.RunE = a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
		q.Volume, q.Set = n.names(args[0])
		if f.Changed("fast") {
			q.FastLimit = (*int64)(&limit)
		}
		if f.Changed("window") {
			q.Window = &window
		}
		if f.Changed("bandwidth") {
			q.Rate = (*int64)(&rate)
		}
		if f.Changed("half-life") {
			q.HalfLife = durationpb.New(halfLife)
		}
		if pause || resume {
			q.Paused = &pause
		}
		m, err := kit.Call(ctx, v.Client, v.Tiers.SetPolicy, q)
		if err != nil {
			return err
		}
		return a.Show("tiers/1", m.GetTiers(), func(w io.Writer) { writeTiers(w, m.GetTiers()) })
	})
	return c
}

func writeTiers(w io.Writer, t *v1.TiersInfo) {
	owner := t.GetName()
	if t.GetSet() {
		owner = "volume set " + owner
	}
	fmt.Fprintf(w, "policy of %s: %s\n\n", owner, describePolicy(t.GetPolicy()))
	writeTierShares(w, t.GetVolumes())
	writeHottest(w, t.GetVolumes())
	writeTierMoves(w, t)
	for _, text := range t.GetObstacles() {
		fmt.Fprintln(w, "not met:", text)
	}
	for _, text := range t.GetWaits() {
		fmt.Fprintln(w, "waiting:", text)
	}
}

func isTierMove(t *v1.TaskInfo) bool { return t.GetKind() == "tier" }

func writeUnderWay(w io.Writer, t *v1.TiersInfo, tasks []*v1.TaskInfo) {
	for _, task := range tasks {
		moves := func(v *v1.VolumeTiers) bool { return v.GetVolume() == task.GetVolume() }
		if isTierMove(task) && slices.ContainsFunc(t.GetVolumes(), moves) {
			fmt.Fprintf(w, "under way: a move of %s has copied %s of %s\n", task.GetVolume(), kit.Size(task.GetDone()),
				kit.Size(task.GetTotal()))
		}
	}
}

func describePolicy(p *v1.TierPolicy) string {
	if p == nil {
		return "none"
	}
	parts := []string{"at most " + kit.Size(p.GetFastLimit()) + " on the fast tier", "window " + p.GetWindow()}
	if p.GetRate() > 0 {
		parts = append(parts, kit.Size(p.GetRate())+"/s")
	}
	return strings.Join(append(parts, "half-life "+kit.Span(p.GetHalfLife())), ", ")
}

func perSecond(heat float64) string {
	if heat >= 10 {
		return fmt.Sprintf("%.0f/s", heat)
	}
	return fmt.Sprintf("%.2f/s", heat)
}

func writeTierShares(w io.Writer, volumes []*v1.VolumeTiers) {
	rows := [][]string{{"VOLUME", "SIZE", "FAST", "HEAT", "SERVED FAST", "REGION", "WATCHED"}}
	for _, v := range volumes {
		var all, fast float64
		for _, r := range v.GetRanges() {
			all += r.GetHeat()
			if r.GetTier() == "fast" {
				fast += r.GetHeat()
			}
		}
		share := "-"
		if all > 0 {
			share = fmt.Sprintf("%d %%", int(100*fast/all))
		}
		rows = append(rows, []string{
			v.GetVolume(), kit.Size(v.GetSize()), kit.Size(v.GetFast()), perSecond(all), share,
			kit.Size(v.GetRegion()), kit.Span(v.GetWatched()),
		})
	}
	kit.Table(w, rows...)
}

func writeHottest(w io.Writer, volumes []*v1.VolumeTiers) {
	type region struct {
		*v1.HeatRange
		volume string
	}
	var hot []region
	for _, v := range volumes {
		for _, r := range v.GetRanges() {
			if r.GetHeat() > 0 {
				hot = append(hot, region{r, v.GetVolume()})
			}
		}
	}
	slices.SortStableFunc(hot, func(a, b region) int { return cmp.Compare(b.GetHeat(), a.GetHeat()) })
	rows := [][]string{{"HOTTEST", "OFFSET", "LENGTH", "HEAT", "TIER"}}
	for _, r := range hot {
		rows = append(rows,
			[]string{r.volume, kit.Size(r.GetOffset()), kit.Size(r.GetLength()), perSecond(r.GetHeat()), r.GetTier()})
	}
	writeFirstRows(w, rows)
}

func writeTierMoves(w io.Writer, t *v1.TiersInfo) {
	rows, total := [][]string{{"TO MOVE", "OFFSET", "LENGTH", "HEAT", "TO"}}, map[string]int64{}
	for _, m := range t.GetMoves() {
		total[m.GetTo()] += m.GetLength()
		rows = append(rows, []string{
			m.GetVolume(), kit.Size(m.GetOffset()), kit.Size(m.GetLength()), perSecond(m.GetHeat()), m.GetTo(),
		})
	}
	writeFirstRows(w, rows)
	switch {
	case len(total) > 0:
		fmt.Fprintf(w, "\nto move: %s up, %s down\n", kit.Size(total["fast"]), kit.Size(total["slow"]))
	case t.GetPolicy() != nil:
		fmt.Fprintln(w, "\nnothing to move now")
	}
}

// writeFirstRows of a table, if it has any below its heading.
func writeFirstRows(w io.Writer, rows [][]string) {
	if len(rows) == 1 {
		return
	}
	fmt.Fprintln(w)
	kit.Table(w, rows[:min(len(rows), 1+tierRows)]...)
	if more := len(rows) - 1 - tierRows; more > 0 {
		fmt.Fprintf(w, "and %d more; -o json has all\n", more)
	}
}
