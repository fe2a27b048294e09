package fscmd

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
)

func forgetClients(a *kit.App) *cobra.Command {
	c := &cobra.Command{
		Use: "forget-clients FS", Short: "Free the locks of NFS clients whose export has stopped", Args: kit.Args(1, 1),
		Long: `Free the locks of NFS clients whose export has stopped. Until then the file system keeps them for the
export's next start. Afterwards no client can reclaim a lock, and its program gets an I/O error.`,
		Example: "  holdfast fs forget-clients data/home",
	}
	return withFS(a, c, func(ctx context.Context, r run, _ []string) error { return r.forgetClients(ctx) })
}

func (r run) forgetClients(ctx context.Context) error {
	name := r.fs.GetVolume()
	if isGFS2(r.fs) {
		return conflict("%s is a GFS2, which keeps no locks for NFS clients", name)
	}
	_, err := r.ask(ctx, &fspb.Request{Op: &fspb.Request_Export{Export: &fspb.Export{Step: fspb.Export_STEP_FORGET}}})
	switch {
	case errors.Is(err, unix.EBUSY):
		return conflict("a node exports %s, and its clients use their locks", name).
			Then("take the export's group offline first")
	case errors.Is(err, unix.EINVAL), errors.Is(err, unix.ENOSYS):
		return conflict("a daemon of %s is of a release without exports", name).Then("finish the upgrade first")
	case err != nil:
		return err
	}
	return r.Did(name, name+" keeps no locks for NFS clients")
}
