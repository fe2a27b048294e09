package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

func (a *app) dgReclaim() *cobra.Command {
	return a.withOutput(&cobra.Command{
		Use: "reclaim GROUP", Short: "Give a group's free space back to files and thin devices", Args: args(1, 1),
		ValidArgsFunction: a.completeVolumes(diskGroupNames),
		RunE: a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
			defer a.meanwhile("still discarding the free space of " + args[0])()
			m, err := callUnlimited(ctx, v.client, v.space.Reclaim, &v1.ReclaimSpaceRequest{Group: args[0]})
			if err != nil {
				return err
			}
			return a.show("reclaimed/1", m, func(w io.Writer) {
				fmt.Fprintf(w, "%s of free space offered to the disks of %s\n", size(m.GetBytes()), args[0])
				for _, disk := range m.GetSkipped() {
					fmt.Fprintf(w, "disk %s is missing or fails: repeat this when it is back\n", disk)
				}
			})
		}),
	})
}
