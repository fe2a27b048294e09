package guestcmd

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/admin/guests"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func guestRevertCommand(a *kit.App) *cobra.Command {
	var resume string
	var sshOptions []string
	c := a.WithOutput(&cobra.Command{
		Use: "revert NAME", Short: "Go back from an imported guest to its source", Args: kit.Args(1, 1),
		Long: `Stop an imported guest and disable its group, so that its source may run again.
What the guest has written stays in its volumes, and is not copied back.`,
		ValidArgsFunction: a.Complete(kit.GroupNames),
		RunE: a.WithClient(func(ctx context.Context, c *kit.Client, args []string) error {
			name := args[0]
			v, err := a.DialVolumes()
			if err != nil {
				return err
			}
			done, err := guests.Revert(ctx, a.Session(c, v), name, resume, sshOptions)
			if err != nil {
				return err
			}
			return a.Did(name, done)
		}),
	})
	c.Flags().StringVar(&resume, "resume", "", "shell command that then starts the services of the source")
	sshOptionFlag(c, &sshOptions)
	return c
}
