package volumecmd

import (
	"context"
	"io"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func volumeResize(a *kit.App) *cobra.Command {
	var force, fs, noZero bool
	c := a.WithOutput(&cobra.Command{
		Use: "resize VOLUME SIZE", Short: "Grow or shrink a volume while it is in use", Args: kit.Args(2, 2),
		ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		Long: `Grow or shrink a volume while it is in use. "+10G" adds to its size.

With --fs the file system follows, on whichever node has the block device. ext4, XFS and btrfs
grow while they are mounted. btrfs shrinks while it is mounted, ext4 while it is not, XFS never.
Without --fs, resize the content yourself: after growing the volume, or before shrinking it.`,
		Example: "  holdfast volume resize data/web +10G --fs",
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			if fs && force {
				return kit.Usage("--fs never cuts a file system off: leave --force out")
			}
			n, err := newSize(ctx, v, args[0], args[1])
			if err != nil {
				return err
			}
			if fs {
				return resizeBoth(ctx, a, v, &v1.ResizeFileSystemRequest{Volume: args[0], Size: n, NoZero: noZero})
			}
			q := &v1.ResizeVolumeRequest{Volume: args[0], Size: n, Force: force, NoZero: noZero}
			if a.Rehearses {
				return a.Rehearse(ctx, v, q)
			}
			stop := a.WhileZeroing(ctx, v, args[0])
			m, err := kit.CallUnlimited(ctx, v.Client, v.Volumes.Resize, q)
			stop()
			if err != nil {
				return err
			}
			return volume(a, m.GetVolume())
		}),
	})
	c.Flags().BoolVar(&force, "force", false, "allow shrinking; data beyond the new end is lost")
	c.Flags().BoolVar(&fs, "fs", false, "resize the file system, too: ext2, ext3, ext4, XFS or btrfs")
	c.Flags().BoolVar(&noZero, "no-zero", false, kit.NoZeroHelp)
	return a.WithRehearsal(c)
}

// newSize of a volume, from "10G" or "+10G".
func newSize(ctx context.Context, v *kit.VolumeClient, volume, text string) (int64, error) {
	text, more := strings.CutPrefix(text, "+")
	n, err := kit.ParseSize(text)
	if err != nil || !more {
		return n, err
	}
	m, err := kit.Call(ctx, v.Client, v.Volumes.Show, &v1.ShowVolumeRequest{Volume: volume})
	return n + m.GetVolume().GetSize(), err
}

// resizeBoth has no time limit: checking and shrinking take as long as the files need.
func resizeBoth(ctx context.Context, a *kit.App, v *kit.VolumeClient, q *v1.ResizeFileSystemRequest) error {
	if a.Rehearses {
		return a.Rehearse(ctx, v, q)
	}
	defer a.Meanwhile("still resizing the file system of " + q.Volume)()
	m, err := kit.CallUnlimited(ctx, v.Client, v.FileSystems.Resize, q)
	if err != nil {
		return err
	}
	return a.Show("resized/1", m, func(w io.Writer) { writeResized(w, m.GetVolume(), m.GetFileSystem()) })
}

func writeResized(w io.Writer, v *v1.VolumeInfo, fs *v1.FileSystemInfo) {
	kit.Pairs(w, [2]string{"Volume", v.GetGroup() + "/" + v.GetName()}, [2]string{"Size", kit.Size(v.GetSize())},
		[2]string{"File system", fs.GetType() + ", " + kit.Size(fs.GetSize())},
		[2]string{"Mounted on", fs.GetMountPoint()}, [2]string{"Node", fs.GetNode()})
}
