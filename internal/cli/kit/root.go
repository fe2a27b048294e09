package kit

import (
	"errors"

	"github.com/spf13/cobra"
)

// NewRoot returns the command holdfast with its global flags, and these commands below it.
func (a *App) NewRoot(commands []*cobra.Command) *cobra.Command {
	root := &cobra.Command{
		Use:   "holdfast",
		Short: "Keep services running when processes, disks, networks and machines fail",
		Long: `Holdfast keeps services running when processes, networks and machines fail.

Commands talk to the daemon of this machine unless --api or HOLDFAST_API names
another: the path of a unix socket, or https://HOST:PORT with --client-dir.`,
		Example: `  holdfast status
  holdfast apply -f cluster.yaml
  holdfast group switch web --to n2
  holdfast explain group web`,
		SilenceUsage: true, SilenceErrors: true, Version: LongVersion(),
	}
	Grouped(root)
	f := root.PersistentFlags()
	f.StringVar(&a.API, "api", "", "API of a node: the path of its unix socket, or https://HOST:PORT (default "+
		"$HOLDFAST_API, else "+DefaultAPI+")")
	f.StringVar(&a.ClientDir, "client-dir", "",
		"directory with ca.pem, client.pem and client.key, for https (default $HOLDFAST_CLIENT_DIR)")
	root.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		if f := new(Failure); errors.As(err, &f) { // a file that a flag names
			return f
		}
		return Usage("%v", err).Hint(c)
	})
	root.AddCommand(commands...)
	spellWaitBothWays(root)
	return root
}
