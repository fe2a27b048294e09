package volumecmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func volumeDelete(a *kit.App) *cobra.Command {
	var purge bool
	c := forced(a, "delete", "Delete a volume and all that is on it", "even if it is in use; its users get errors",
		"is deleted",
		func(ctx context.Context, v *kit.VolumeClient, volume string, force bool) error {
			q := &v1.DeleteVolumeRequest{Volume: volume, Force: force, Purge: purge}
			m, err := kit.Call(ctx, v.Client, v.Volumes.Delete, q)
			if kept := m.GetKept(); kept != nil && a.Terminal {
				fmt.Fprintf(a.Err, "for a day, or until its space is needed: holdfast volume undelete %s/%s\n",
					kept.Group, kept.Name)
			}
			return err
		})
	c.Long = `Delete a volume. Its name and its space are free at once. For a day holdfast volume undelete
brings it back, unless its space was needed. That does not hold for a snapshot.`
	c.Flags().BoolVar(&purge, "purge", false, "for good: give its space back to files and thin devices now")
	return c
}

func listDeleted(ctx context.Context, a *kit.App, v *kit.VolumeClient, group string) error {
	m, err := kit.Call(ctx, v.Client, v.Volumes.ListDeleted, &v1.ListDeletedVolumesRequest{Group: group})
	if err != nil {
		return err
	}
	return a.Show("deleted-volumes/1", m, func(w io.Writer) {
		rows := [][]string{{"VOLUME", "SIZE", "DELETED", "BY", "KEPT UNTIL", "IDENTITY"}}
		for _, d := range m.GetVolumes() {
			rows = append(rows,
				[]string{d.Group + "/" + d.Name, kit.Size(d.Size), timeText(d.Deleted), d.By, timeText(d.Until), d.Id})
		}
		kit.Table(w, rows...)
	})
}

func deletedNames(ctx context.Context, v *kit.VolumeClient) (names []string) {
	m, _ := kit.Call(ctx, v.Client, v.Volumes.ListDeleted, &v1.ListDeletedVolumesRequest{}) // then there are none
	for _, d := range m.GetVolumes() {
		names = append(names, d.Group+"/"+d.Name)
	}
	return names
}

func volumeUndelete(a *kit.App) *cobra.Command {
	q := &v1.UndeleteVolumeRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "undelete GROUP/VOLUME", Short: "Bring a deleted volume back", Args: kit.Args(1, 1),
		Long: `Bring a deleted volume back, with all its data. If several had its name, write GROUP/IDENTITY;
holdfast volume list --deleted shows them.`,
		ValidArgsFunction: a.CompleteVolumes(deletedNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			q.Volume = args[0]
			m, err := kit.Call(ctx, v.Client, v.Volumes.Undelete, q)
			if err != nil {
				return err
			}
			return volume(a, m.GetVolume())
		}),
	})
	c.Flags().StringVar(&q.NewName, "as", "", "under another name")
	return c
}

func volumePurge(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "purge GROUP/VOLUME", Short: "End the deleted volumes of a name for good", Args: kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(deletedNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			if _, err := kit.Call(ctx, v.Client, v.Volumes.Purge, &v1.PurgeVolumeRequest{Volume: args[0]}); err != nil {
				return err
			}
			return a.Did(args[0], "the deleted volume "+args[0]+" is gone for good")
		}),
	})
}
