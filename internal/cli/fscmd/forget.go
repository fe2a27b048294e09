package fscmd

import (
	"context"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func forgetClients(a *kit.App) *cobra.Command {
	c := &cobra.Command{
		Use: "forget-clients FS", Short: "Free the locks of NFS clients whose export has stopped", Args: kit.Args(1, 1),
		Long: `Free the locks of NFS clients whose export has stopped. Until then the file system keeps them for the
export's next start. Afterwards no client can reclaim a lock, and its program gets an I/O error.`,
		Example: "  holdfast fs forget-clients data/home",
	}
	return withFS(a, c, func(ctx context.Context, r run, _ []string) error {
		q := &v1.ForgetFSClientsRequest{Fs: r.fs.GetVolume()}
		if _, err := kit.CallUnlimited(ctx, r.cluster, r.cluster.Contents.ForgetClients, q); err != nil {
			return err
		}
		return r.Did(q.Fs, q.Fs+" keeps no locks for NFS clients")
	})
}
