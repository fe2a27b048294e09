package clustercmd

import (
	"context"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/signing"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func rotateAllCommand(a *kit.App) *cobra.Command {
	q := &v1.RotateAllRequest{}
	var dir string
	var timeout time.Duration
	c := a.WithOutput(&cobra.Command{
		Use: "rotate-all [--stolen NODE]", Short: "Replace every secret after a machine was stolen",
		Args: kit.Args(0, 0),
		Long: `Remove a stolen node, and replace every secret of Holdfast that it had: the authority,
all certificates, the heartbeat key, and the keys towards other sites and replicas. Arbiters
and sites are told. Services go on. At the end the command lists what you must replace yourself.

Run it on a node. It fails if anybody may still accept an old key. You can repeat it
without --stolen.`,
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, _ []string) error {
			q.Timeout = durationpb.New(timeout)
			return rotateAll(ctx, a, c, q, dir)
		}),
	})
	c.Flags().StringSliceVar(&q.Stolen, "stolen", nil, "remove these `nodes` first, also from their groups")
	c.Flags().StringVar(&dir, "authority", "", nextAuthorityHelp)
	c.Flags().DurationVar(&timeout, "timeout", time.Minute, "how long to wait for each step")
	return c
}

func rotateAll(ctx context.Context, a *kit.App, c *kit.Client, q *v1.RotateAllRequest, dir string) error {
	if _, err := a.Beside(""); err != nil { // the certificate of another machine would end halfway
		return err
	}
	if _, err := kit.Plan(ctx, c, q, nil); err != nil { // before an authority is made
		return err
	}
	change, err := signing.Prepare(ctx, a.Session(c, nil), v1.Rotatable_ROTATABLE_AUTHORITY, dir, q.Stolen)
	if err != nil {
		return err
	}
	q.OfflineAuthority = change.Offline
	return change.SignDuring(ctx, func() error {
		done, err := a.Run(ctx, c, q, nil, nil)
		if err != nil {
			return err
		}
		return a.Did("cluster", done.GetMessage())
	})
}
