package volumecmd

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

func diskUnblock(a *kit.App) *cobra.Command {
	var stateDir string
	c := a.WithOutput(&cobra.Command{
		Use: "unblock ADDRESS", Short: "Stop waiting for old writes to a disk of an NBD server", Args: kit.Args(1, 1),
		ValidArgsFunction: cobra.NoFileCompletions,
		Long: `Stop waiting for old writes to a disk of an NBD server. Run it on the machine that uses the disk.

If a connection ends while writes may have no answer, the disk is not used until they are
known to have ended. This command is your word for that: restart the server first.
An old write that lands later destroys newer data.`,
		Example: "  holdfast disk unblock nbd://10.0.0.7/disk1",
		RunE: func(_ *cobra.Command, args []string) error {
			if _, err := a.Beside(""); err != nil {
				return err
			}
			disk := args[0]
			if !remote.IsURI(disk) {
				return kit.Usage("%s is not an NBD address: holdfast disk list shows that of each disk", disk)
			}
			n, err := remote.NewNotes(stateDir, "command").Unblock(disk)
			if err != nil {
				return err
			}
			if n == 0 {
				return &kit.Failure{
					Code: errcode.NotFound, Message: "no old connection in " + stateDir + " blocks " + disk,
					Next: "give the address as holdfast disk list shows it, and the --state-dir of volumed",
				}
			}
			return a.Did(disk, disk+" is used again in a moment")
		},
	})
	c.Flags().StringVar(&stateDir, "state-dir", kit.DefaultStateDir, "state directory of this node")
	return c
}
