// Package upgradecmd is holdfast upgrade. Package restart does the work.
package upgradecmd

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/restart"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

type flags struct {
	restart.ClusterOptions
	all, report bool
}

func Command(a *kit.App) *cobra.Command {
	var o flags
	o.Version = kit.Version()
	c := &cobra.Command{
		Use: "upgrade", Short: "Restart the daemons of this machine, or of all, with the installed program",
		Args: kit.Args(0, 0),
		Long: `Restart all daemons of this machine with the installed program. Install the new
package first, and upgrade one machine after the other.

The command checks that groups and volumes can go on without this node, moves
the groups away, restarts the daemons, and waits until the cluster is healthy
and all mirrors are complete. After an interruption, run it again.

With --all it does that on each node and then on each arbiter, and stops at the
first that fails. It logs in by SSH, as root or as a user whom sudo allows.`,
		Example: "  holdfast upgrade --check\n  holdfast upgrade\n  holdfast upgrade --back\n" +
			"  holdfast upgrade --all --host arb1=admin@192.0.2.9",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.check(cmd.Flags().Changed); err != nil {
				return err
			}
			return run(cmd.Context(), a, o)
		},
	}
	f := c.Flags()
	f.BoolVar(&o.Check, "check", false, "only check; change nothing")
	f.BoolVar(&o.InPlace, "in-place", false, "leave the groups running here, unwatched while the daemons restart")
	f.BoolVar(&o.Back, "back", false, "return to the program that ran before the last upgrade")
	f.BoolVar(&o.Force, "force", false, "go on although the cluster is not healthy or a service would stop")
	f.DurationVar(&o.Timeout, "timeout", 30*time.Minute, "how long each step may take")
	f.BoolVar(&o.all, "all", false, "upgrade all nodes and arbiters of this cluster, one after the other")
	f.StringVar(&o.SSH, "ssh", restart.DefaultSSH, "with --all: the `command` that logs in")
	f.StringToStringVar(&o.Hosts, "host", nil, "with --all: where a machine is, as `NAME=[USER@]HOST`")
	f.StringSliceVar(&o.Skip, "skip", nil, "with --all: the `names` of machines to leave as they are")
	f.BoolVar(&o.report, "report", false, "print as JSON which daemons of this machine need an upgrade; change nothing")
	return c
}

// check refuses flags that contradict each other. given says whether a flag is on the command line.
func (o flags) check(given func(flag string) bool) error {
	switch {
	case !o.all && slices.ContainsFunc([]string{"ssh", "host", "skip"}, given):
		return kit.Usage("--ssh, --host and --skip need --all")
	case o.all && (o.Back || o.Force):
		return kit.Usage("--back and --force are decisions about one machine: run the command there, without --all")
	case o.report && (o.all || o.Back):
		return kit.Usage("--report describes this machine: leave out --all and --back")
	}
	return nil
}

func report(ctx context.Context, a *kit.App, c *kit.Client) error {
	r, err := restart.Report(ctx, c.Ask, kit.Version())
	if err != nil {
		return err
	}
	return json.NewEncoder(a.Out).Encode(r)
}

func run(ctx context.Context, a *kit.App, o flags) error {
	c, err := a.Dial()
	if err != nil {
		return err
	}
	if c.Address != kit.DefaultAPI || a.Remote() {
		return kit.Usage("an upgrade acts on this machine: run it on the node, without --api and HOLDFAST_API")
	}
	if o.report {
		return report(ctx, a, c)
	}
	if o.all {
		return restart.RunAll(ctx, a.Session(c, nil), o.ClusterOptions)
	}
	v, err := a.DialVolumes()
	if err != nil {
		return err
	}
	o.Finish = func(ctx context.Context, op *v1.Operation, gone string) error {
		return a.Finish(ctx, c, op, &kit.Waiting{Timeout: o.Timeout}, gone)
	}
	return restart.Run(ctx, a.Session(c, v), o.Options)
}
