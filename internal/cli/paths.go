package cli

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

func (a *app) pathCommand() *cobra.Command {
	return grouped(&cobra.Command{Use: "path", Short: "Manage the paths from this machine to its disks"},
		a.pathList(), a.pathPolicy(),
		a.pathSet("disable", "Stop using a path, until it is enabled or the machine restarts", true),
		a.pathSet("enable", "Check a path now and use it, also if it was unstable", false))
}

func (a *app) pathList() *cobra.Command {
	return a.withOutput(&cobra.Command{
		Use: "list [DISK]", Short: "List disks with several paths, with states and statistics", Args: args(0, 1),
		ValidArgsFunction: a.completeVolumes(pathNames),
		RunE: a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
			m, err := call(ctx, v.client, v.paths.List, &v1.ListPathsRequest{Disk: strings.Join(args, "")})
			if err != nil {
				return err
			}
			return a.showPaths(m.GetDisks()...)
		}),
	})
}

func (a *app) pathSet(verb, short string, disabled bool) *cobra.Command {
	q := &v1.SetPathRequest{Disabled: disabled}
	c := a.withOutput(&cobra.Command{
		Use: verb + " DEVICE", Short: short, Args: args(1, 1), ValidArgsFunction: a.completeVolumes(pathNames),
		RunE: a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
			q.Device = args[0]
			m, err := call(ctx, v.client, v.paths.SetPath, q)
			if err != nil {
				return err
			}
			return a.showPaths(m.GetDisk())
		}),
	})
	if disabled {
		c.Flags().BoolVar(&q.Force, "force", false, "even if no other path works; the disk fails")
	}
	return c
}

func (a *app) pathPolicy() *cobra.Command {
	return a.withOutput(&cobra.Command{
		Use: "policy DISK POLICY", Short: "Choose how a disk's requests are spread over its paths", Args: args(2, 2),
		Long: `Choose how a disk's requests are spread over the paths that its array prefers.

  least-queue     the path with the fewest requests (default)
  round-robin     each path in turn
  latency         the path that is expected to answer first
  active-passive  the first path that works`,
		Example: "  holdfast path policy data/left round-robin", ValidArgsFunction: a.completeVolumes(pathNames),
		RunE: a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
			m, err := call(ctx, v.client, v.paths.SetPolicy, &v1.SetPathPolicyRequest{Disk: args[0], Policy: args[1]})
			if err != nil {
				return err
			}
			return a.showPaths(m.GetDisk())
		}),
	})
}

func pathNames(ctx context.Context, v *volumes) (names []string) {
	m, _ := call(ctx, v.client, v.paths.List, &v1.ListPathsRequest{})
	for _, d := range m.GetDisks() {
		for _, p := range d.GetPaths() {
			names = append(names, p.GetDevice())
		}
	}
	return names
}

func (a *app) showPaths(disks ...*v1.MultipathDisk) error {
	return a.show("paths/1", &v1.ListPathsResponse{Disks: disks}, func(w io.Writer) {
		if len(disks) == 0 {
			fmt.Fprintln(w, "no disk of this machine has several paths")
			return
		}
		rows := [][]string{{"DISK", "POLICY", "PATH", "STATE", "ALUA", "READ", "WRITTEN", "LATENCY", "ERRORS", "NOTE"}}
		for _, d := range disks {
			name := d.GetDevice()
			if d.GetGroup() != "" {
				name = d.GetGroup() + "/" + d.GetName()
			}
			for _, p := range d.GetPaths() {
				note := p.GetReason()
				if p.GetFailures() > 0 {
					note = count(int(p.GetFailures()), "failure") + ", last: " + note
				}
				rows = append(rows, []string{
					name, d.GetPolicy(), p.GetDevice(), p.GetState(), p.GetAccess(), size(p.GetReadBytes()),
					size(p.GetWriteBytes()), p.GetLatency().AsDuration().Round(time.Microsecond).String(),
					fmt.Sprint(p.GetErrors()), note,
				})
			}
		}
		table(w, rows...)
	})
}
