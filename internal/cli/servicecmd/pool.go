package servicecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// PoolCommand is holdfast pool.
func PoolCommand(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{Use: "pool", Short: "Give the cluster disks, from which services take space"},
		poolAddCommand(a), poolListCommand(a), poolRemoveCommand(a))
}

func poolAddCommand(a *kit.App) *cobra.Command {
	q := &v1.AddToPoolRequest{}
	c := &cobra.Command{
		Use: "add NODE:PATH...", Short: "Add empty disks or directories to the pool", Args: kit.Args(1, math.MaxInt),
		Example:           "  holdfast pool add n1:/dev/sdb n2:/dev/sdb",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			q.Disks = args
			if _, err := kit.CallUnlimited(ctx, c, c.Recipes.AddToPool, q); err != nil {
				return err
			}
			return showChangedPool(ctx, a, c, q.DryRun)
		}),
	}
	c.Flags().StringArrayVar(&q.Erase, "erase", nil, "one of the disks that may be erased although it has data")
	c.Flags().BoolVar(&q.DryRun, "dry-run", false, "only check")
	return a.WithOutput(c)
}

func poolRemoveCommand(a *kit.App) *cobra.Command {
	q := &v1.RemoveFromPoolRequest{}
	c := &cobra.Command{
		Use: "remove NODE:PATH...", Short: "Take unused or missing disks out of the pool",
		Args:              kit.Args(1, math.MaxInt),
		Example:           "  holdfast pool remove n1:/dev/sdb",
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			q.Disks = args
			if _, err := kit.CallUnlimited(ctx, c, c.Recipes.RemoveFromPool, q); err != nil {
				return err
			}
			return showChangedPool(ctx, a, c, q.DryRun)
		}),
	}
	c.Flags().BoolVar(&q.DryRun, "dry-run", false, "only check")
	c.Flags().BoolP("yes", "y", false, "accepted as by pool add; this destroys no data, and never asks")
	return a.WithOutput(c)
}

func poolListCommand(a *kit.App) *cobra.Command {
	q := &v1.ListPoolRequest{}
	c := &cobra.Command{
		Use: "list", Short: "List the pool's disks, their room, and who uses them", Args: kit.Args(0, 0),
		Example: "  holdfast pool list\n  holdfast pool list --unused",
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			return showPool(ctx, a, c, q)
		}),
	}
	c.Flags().BoolVar(&q.Unused, "unused", false, "also list the disks that could be added")
	return a.WithOutput(c)
}

func showChangedPool(ctx context.Context, a *kit.App, c *kit.Client, dryRun bool) error {
	if dryRun {
		fmt.Fprintln(a.Err, "all checks have passed; nothing was changed")
	}
	return showPool(ctx, a, c, &v1.ListPoolRequest{})
}

func showPool(ctx context.Context, a *kit.App, c *kit.Client, q *v1.ListPoolRequest) error {
	m, err := kit.CallUnlimited(ctx, c, c.Recipes.ListPool, q)
	if err != nil {
		return err
	}
	return a.Show("pool/1", m, func(w io.Writer) {
		rows := [][]string{{"NODE", "DISK", "SIZE", "FREE", "USED BY"}}
		for _, n := range m.GetNodes() {
			rows = append(rows, poolRows(n)...)
		}
		if len(rows) == 1 {
			fmt.Fprintln(w, "the pool is empty; holdfast pool add NODE:PATH gives it a disk")
			return
		}
		kit.Table(w, rows...)
	})
}

func poolRows(n *v1.NodePool) (rows [][]string) {
	add := func(path, size, free, users string) {
		rows = append(rows, []string{n.GetNode(), printable.Line(path), size, free, printable.Line(users)})
	}
	if n.GetProblem() != "" {
		add("?", "?", "?", "("+n.GetProblem()+")")
	}
	for _, d := range n.GetDisks() {
		if d.GetProblem() != "" {
			add(d.GetPath(), "?", "?", "("+d.GetProblem()+")")
		} else {
			add(d.GetPath(), human.Size(d.GetSize()), human.Size(d.GetFree()), usersOf(d))
		}
	}
	for _, d := range n.GetUnused() {
		add(d.GetPath(), human.Size(d.GetSize()), "-", "(not in the pool; "+cmp.Or(d.GetContent(), "empty")+")")
	}
	return rows
}

func usersOf(d *v1.PoolDisk) string {
	sizes := map[string]int64{}
	for _, slice := range d.GetSlices() {
		sizes[slice.GetService()] += slice.GetSize()
	}
	var users []string
	for _, service := range slices.Sorted(maps.Keys(sizes)) {
		users = append(users, service+" "+human.Size(sizes[service]))
	}
	return cmp.Or(strings.Join(users, ", "), "-")
}
