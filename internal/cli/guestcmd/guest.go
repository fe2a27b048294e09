package guestcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"math"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func Command(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{Use: "guest", Short: "Import virtual machines, or create them from templates"},
		guestImportCommand(a), guestRevertCommand(a), guestCreateCommand(a), stateCommand(a))
}

// newGuest has the flags that describe a virtual machine.
type newGuest struct {
	a     *kit.App
	guest v1.NewGuest
	cpus  uint
	file  string
}

// command completes c with the flags that describe the guest, and prints the report after f.
func (g *newGuest) command(
	c *cobra.Command, f func(context.Context, *kit.Client) (*v1.GuestReport, error),
) *cobra.Command {
	flags := c.Flags()
	flags.StringVar(&g.guest.Memory, "memory", "2G", "memory of the guest")
	flags.UintVar(&g.cpus, "cpus", 1, "processors of the guest")
	flags.StringArrayVar(&g.guest.Networks, "network", nil, "a network card, such as bridge=br0; may be repeated")
	flags.StringSliceVar(&g.guest.Nodes, "nodes", nil, "nodes that may run the guest (default: all that use volumes)")
	flags.StringArrayVar(&g.guest.Settings, "set", nil, "another attribute of type VirtualMachine, as NAME=VALUE")
	flags.StringVar(&g.file, "out", "", "new file for the configuration of its group (default NAME.yaml)")
	flags.BoolVar(&g.guest.Start, "start", false, "also apply that configuration, which starts the guest")
	c.Args, c.ValidArgsFunction = kit.Args(1, 1), cobra.NoFileCompletions
	c.RunE = g.a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
		g.guest.Name, g.guest.Cpus = args[0], uint32(min(g.cpus, math.MaxUint32))
		g.file = cmp.Or(g.file, args[0]+".yaml")
		report, err := f(ctx, c)
		if err != nil {
			return err
		}
		return g.a.Show("guest/1", report, func(w io.Writer) { writeReport(w, report) })
	})
	return g.a.WithOutput(c)
}

func writeReport(w io.Writer, report *v1.GuestReport) {
	rows := [][]string{{"SOURCE", "VOLUME", "SIZE", "COPIED IN EACH PASS"}}
	for _, d := range report.Disks {
		var passes []string
		for _, n := range d.Passes {
			passes = append(passes, kit.Size(n))
		}
		rows = append(rows, []string{d.Source, d.Volume, kit.Size(d.Size), strings.Join(passes, ", ")})
	}
	kit.Table(w, rows...)
	fmt.Fprintln(w)
	lines := [][2]string{{"State", report.State}, {"Cut-over", kit.Span(report.CutOver)}, {"Group", report.File}}
	for _, text := range report.Changes {
		lines = append(lines, [2]string{"Changed", text})
	}
	for _, text := range report.Warnings {
		lines = append(lines, [2]string{"Warning", text})
	}
	kit.Pairs(w, append(lines, [2]string{"Next", report.NextStep})...)
}
