package lab

import (
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"github.com/spf13/cobra"
)

// relayFS is a FUSE file system that only passes each call on to a directory. It shows what FUSE itself costs.
func relayFS() *cobra.Command {
	return &cobra.Command{
		Use: "relay-fs DIR MOUNT", Hidden: true, Args: cobra.ExactArgs(2),
		RunE: func(_ *cobra.Command, args []string) error { return runRelayFS(args[0], args[1]) },
	}
}

func runRelayFS(dir, mount string) error {
	root, err := fs.NewLoopbackRoot(dir)
	if err != nil {
		return err
	}
	lifetime := time.Second // libfuse's default
	server, err := fs.Mount(mount, root, &fs.Options{
		EntryTimeout: &lifetime,
		AttrTimeout:  &lifetime,
		MountOptions: fuse.MountOptions{
			DirectMountStrict: true,
			MaxWrite:          1 << 20,
			// With it, the kernel would read and write XFS by itself. No file system on another node can have that.
			DisabledCapabilities: fuse.CAP_PASSTHROUGH,
		},
	})
	if err != nil {
		return err
	}
	server.Wait()
	return nil
}
