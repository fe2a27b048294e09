package volumecmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func dgReclaim(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "reclaim GROUP", Short: "Give a group's free space back to files and thin devices", Args: kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			defer a.Meanwhile("still discarding the free space of " + args[0])()
			m, err := kit.CallUnlimited(ctx, v.Client, v.Space.Reclaim, &v1.ReclaimSpaceRequest{Group: args[0]})
			if err != nil {
				return err
			}
			return a.Show("reclaimed/1", m, func(w io.Writer) {
				fmt.Fprintf(w, "%s of free space offered to the disks of %s\n", kit.Size(m.GetBytes()), args[0])
				for _, disk := range m.GetSkipped() {
					fmt.Fprintf(w, "disk %s is missing or fails: repeat this when it is back\n", disk)
				}
			})
		}),
	})
}
