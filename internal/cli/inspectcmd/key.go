package inspectcmd

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/admin/offline"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func key() *cobra.Command {
	var r offline.Rescue
	var file string
	c := &cobra.Command{
		Use:   "key DEVICE VOLUME --recovery-key-file FILE --out FILE",
		Short: "Get the key of an encrypted volume, for a rescue with cryptsetup",
		Long: `Unwrap the key of a volume's data with its recovery key, and write it to a new file.
Then print the command by which cryptsetup opens the volume.

Whoever has that file can read the volume for ever. Keep it in memory, and delete it.`,
		Example: "  holdfast inspect key /dev/sdb db --recovery-key-file db.key --out /run/db.bin",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) != 2 || file == "" || r.Out == "" {
				return usage(c, "name a device, a volume, --recovery-key-file and --out")
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			text, err := admin.ReadFile(file)
			if err != nil {
				return &kit.Exit{Status: errcode.ExitUsage, Err: err}
			}
			r.Disk, r.Volume, r.RecoveryKey = args[0], args[1], string(text)
			if err := offline.InspectKey(c.Context(), c.OutOrStdout(), r); err != nil {
				return &kit.Exit{Status: errcode.ExitError, Err: err}
			}
			return nil
		},
	}
	c.Flags().StringVar(&file, "recovery-key-file", "", "file with the recovery key")
	c.Flags().StringVar(&r.Out, "out", "", "new file for the 64 bytes of the key")
	return c
}
