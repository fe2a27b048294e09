// Package upgradecmd is holdfast upgrade. Package restart does the work.
package upgradecmd

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/restart"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func Command(a *kit.App) *cobra.Command {
	o := restart.Options{Version: kit.Version()}
	c := &cobra.Command{
		Use: "upgrade", Short: "Restart all daemons of this machine with the installed program", Args: kit.Args(0, 0),
		Long: `Restart all daemons of this machine with the installed program. Install the new
package first, and upgrade one machine after the other.

The command checks that groups and volumes can go on without this node, moves
the groups away, restarts the daemons, and waits until the cluster is healthy
and all mirrors are complete. After an interruption, run it again.`,
		Example: "  holdfast upgrade --check\n  holdfast upgrade\n  holdfast upgrade --back",
		RunE:    func(cmd *cobra.Command, _ []string) error { return run(cmd.Context(), a, o) },
	}
	f := c.Flags()
	f.BoolVar(&o.Check, "check", false, "only check; change nothing")
	f.BoolVar(&o.InPlace, "in-place", false, "leave the groups running here, unwatched while the daemons restart")
	f.BoolVar(&o.Back, "back", false, "return to the program that ran before the last upgrade")
	f.BoolVar(&o.Force, "force", false, "go on although the cluster is not healthy or a service would stop")
	f.DurationVar(&o.Timeout, "timeout", 30*time.Minute, "how long each step may take")
	return c
}

func run(ctx context.Context, a *kit.App, o restart.Options) error {
	c, err := a.Dial()
	if err != nil {
		return err
	}
	if c.Address != kit.DefaultAPI || a.Remote() {
		return kit.Usage("an upgrade acts on this machine: run it on the node, without --api and HOLDFAST_API")
	}
	v, err := a.DialVolumes()
	if err != nil {
		return err
	}
	o.Finish = func(ctx context.Context, op *v1.Operation, gone string) error {
		return a.Finish(ctx, c, op, &kit.Waiting{Timeout: o.Timeout}, gone)
	}
	return restart.Run(ctx, a.Session(c, v), o)
}
