package volumecmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func pathCommand(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{Use: "path", Short: "Manage the paths from this machine to its disks"},
		pathList(a), pathPolicy(a),
		pathSet(a, "disable", "Stop using a path, until it is enabled or the machine restarts", true),
		pathSet(a, "enable", "Check a path now and use it, also if it was unstable", false))
}

func pathList(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "list [DISK]", Short: "List disks with several paths, with states and statistics", Args: kit.Args(0, 1),
		ValidArgsFunction: a.CompleteVolumes(pathNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			m, err := kit.Call(ctx, v.Client, v.Paths.List, &v1.ListPathsRequest{Disk: strings.Join(args, "")})
			if err != nil {
				return err
			}
			return showPaths(a, m.GetDisks()...)
		}),
	})
}

func pathSet(a *kit.App, verb, short string, disabled bool) *cobra.Command {
	q := &v1.SetPathRequest{Disabled: disabled}
	c := a.WithOutput(&cobra.Command{
		Use: verb + " DEVICE", Short: short, Args: kit.Args(1, 1), ValidArgsFunction: a.CompleteVolumes(pathNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			q.Device = args[0]
			m, err := kit.Call(ctx, v.Client, v.Paths.SetPath, q)
			if err != nil {
				return err
			}
			return showPaths(a, m.GetDisk())
		}),
	})
	if disabled {
		c.Flags().BoolVar(&q.Force, "force", false, "even if no other path works; the disk fails")
	}
	return c
}

func pathPolicy(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "policy DISK POLICY", Short: "Choose how a disk's requests are spread over its paths",
		Args: kit.Args(2, 2),
		Long: `Choose how a disk's requests are spread over the paths that its array prefers.

  least-queue     the path with the fewest requests (default)
  round-robin     each path in turn
  latency         the path that is expected to answer first
  active-passive  the first path that works`,
		Example: "  holdfast path policy data/left round-robin", ValidArgsFunction: a.CompleteVolumes(pathNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			m, err := kit.Call(ctx, v.Client, v.Paths.SetPolicy,
				&v1.SetPathPolicyRequest{Disk: args[0], Policy: args[1]})
			if err != nil {
				return err
			}
			return showPaths(a, m.GetDisk())
		}),
	})
}

func pathNames(ctx context.Context, v *kit.VolumeClient) (names []string) {
	m, _ := kit.Call(ctx, v.Client, v.Paths.List, &v1.ListPathsRequest{})
	for _, d := range m.GetDisks() {
		for _, p := range d.GetPaths() {
			names = append(names, p.GetDevice())
		}
	}
	return names
}

func showPaths(a *kit.App, disks ...*v1.MultipathDisk) error {
	return a.Show("paths/1", &v1.ListPathsResponse{Disks: disks}, func(w io.Writer) {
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
					note = human.Count(int(p.GetFailures()), "failure") + ", last: " + note
				}
				rows = append(rows, []string{
					name, d.GetPolicy(), p.GetDevice(), p.GetState(), p.GetAccess(), kit.Size(p.GetReadBytes()),
					kit.Size(p.GetWriteBytes()), p.GetLatency().AsDuration().Round(time.Microsecond).String(),
					fmt.Sprint(p.GetErrors()), note,
				})
			}
		}
		kit.Table(w, rows...)
	})
}
