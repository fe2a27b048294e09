package volumecmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/admin/encrypting"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/volume/remote"
)

func volumeEncrypt(a *kit.App) *cobra.Command {
	job := &encrypting.Job{}
	c := a.WithOutput(&cobra.Command{
		Use: "encrypt VOLUME", Short: "Encrypt a volume by a copy, or give it a new key", Args: kit.Args(1, 1),
		Long: `Copy a volume into an encrypted one, which then takes its name and its settings. Run
this on the node that has the disk group. That needs room for both.

The volume may be in use during the copy, and must be detached at the end. So run the
command with --prepare first. Then stop the volume's users, and run it without. It now
copies only what has changed.

The former volume stays, read-only. Its blocks stay on the disks until they are erased.`,
		Example: `  holdfast volume encrypt data/db --prepare
  holdfast volume encrypt data/db`,
		ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			job.Session, job.Volume = a.Session(nil, v), args[0]
			job.Volumes = v.AskUnlimited // new space may have to be zeroed
			job.Open = func(ctx context.Context, name string) (*remote.Conn, error) {
				return openAtMaster(ctx, a, v, name)
			}
			former, err := job.Run(ctx)
			switch {
			case err != nil:
				return err
			case job.CopyOnly:
				return a.Did(job.Volume, fmt.Sprintf("the copy of %s is ready, and the volume is not replaced yet: "+
					"detach it, and run this without --prepare", job.Volume))
			case former == "":
				return failure.Conflict("volume %s is attached, so its copy is ready but has not replaced it",
					job.Volume).Then("stop its users, detach it, and repeat this")
			}
			err = a.Did(job.Volume, fmt.Sprintf("volume %s is encrypted with a new key; %s still has the old data: "+
				"holdfast volume delete %[2]s --purge", job.Volume, former))
			if err != nil {
				return err
			}
			return a.GiveRecoveryKey(ctx, job.Volume)
		}),
	})
	c.Flags().StringSliceVar(&job.Unlock, "unlock", nil, kit.UnlockHelp+" (default: as before, or cluster)")
	c.Flags().BoolVar(&job.CopyOnly, "prepare", false, "only make the copy, or bring it up to date")
	return c
}
