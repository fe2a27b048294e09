package servicecmd

import (
	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func restartCommand(a *kit.App) *cobra.Command {
	c := &cobra.Command{Use: "restart SERVICE", Short: "Stop a service, clear its faults and start it",
		Args: kit.Args(1, 1)}
	return withOperation(a, c, func(args []string) (proto.Message, error) {
		return &v1.RestartServiceRequest{Name: args[0]}, nil
	})
}

func snapshotCommand(a *kit.App) *cobra.Command {
	q := &v1.SnapshotServiceRequest{}
	c := &cobra.Command{
		Use: "snapshot SERVICE [NAME]", Short: "Take a snapshot of a service's data, or delete one",
		Args:    kit.Args(1, 2),
		Example: "  holdfast service snapshot shop monday\n  holdfast service snapshot shop monday --delete",
	}
	c.Flags().BoolVar(&q.Delete, "delete", false, "delete that snapshot")
	return withOperation(a, c, func(args []string) (proto.Message, error) {
		q.Name, q.Snapshot = args[0], kit.ArgAt(args, 1)
		if q.Delete && q.Snapshot == "" {
			return nil, kit.Usage("name the snapshot to delete")
		}
		return q, nil
	})
}

func restoreCommand(a *kit.App) *cobra.Command {
	c := &cobra.Command{
		Use: "restore SERVICE SNAPSHOT", Short: "Take a service's data back to a snapshot", Args: kit.Args(2, 2),
		Long: `Take a service's data back to a snapshot. The service stops meanwhile.

The state before stays as another snapshot, so a restore can be undone.`,
		Example: "  holdfast service restore shop monday",
	}
	return withOperation(a, c, func(args []string) (proto.Message, error) {
		return &v1.RestoreServiceRequest{Name: args[0], Snapshot: args[1]}, nil
	})
}

func passwordCommand(a *kit.App) *cobra.Command {
	q := &v1.RenewServicePasswordRequest{}
	c := &cobra.Command{
		Use: "new-password SERVICE", Short: "Give a running service a new password", Args: kit.Args(1, 1),
		Example: "  holdfast service new-password shop\n  holdfast service show shop --password",
	}
	AcceptRecipeFlag(c, &q.AcceptRecipe)
	return withOperation(a, c, func(args []string) (proto.Message, error) {
		q.Name = args[0]
		return q, nil
	})
}

func upgradeCommand(a *kit.App) *cobra.Command {
	q := &v1.UpgradeServiceRequest{}
	c := &cobra.Command{
		Use: "upgrade SERVICE", Short: "Run a database with the newer version that its nodes have",
		Args: kit.Args(1, 1),
		Long: `Run a database with the newer version that its nodes have. Install that first.

For a minor version, the service moves to a node that has it, or restarts. For a
major one, all nodes need both versions. The service stops, and its data are
converted after a snapshot. If that fails, it goes back and starts as before.`,
		Example: "  holdfast service upgrade shop\n  holdfast service upgrade shop --to 17",
	}
	c.Flags().StringVar(&q.To, "to", "", "a major version (default: it keeps its own)")
	AcceptRecipeFlag(c, &q.AcceptRecipe)
	return withOperation(a, c, func(args []string) (proto.Message, error) {
		q.Name = args[0]
		return q, nil
	})
}
