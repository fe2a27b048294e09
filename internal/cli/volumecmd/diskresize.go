package volumecmd

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func diskResize(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "resize GROUP/DISK|PATH", Short: "Use the space by which a disk has grown", Args: kit.Args(1, 1),
		ValidArgsFunction: paths,
		Long: `Give a disk group the space by which one of its disks has grown. Volumes stay in use.

First grow the device, and have the kernel rescan each path to it on each node. The
command refuses while paths disagree about the size. It never shrinks a disk.`,
		Example: "  holdfast disk resize data/data01\n  holdfast disk resize /dev/sdb",
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			q, err := resizeRequest(ctx, v, args[0])
			if err != nil {
				return err
			}
			m, err := kit.Call(ctx, v.Client, v.Disks.Resize, q)
			if err != nil {
				return err
			}
			return a.Show("disk-resize/1", m, func(w io.Writer) {
				d := m.GetDisk()
				if m.GetAdded() == 0 {
					fmt.Fprintf(w, "disk %s has not grown: the kernel reports %s, and group %s has all of that\n",
						q.Disk, kit.Size(d.GetSize()), q.Group)
					return
				}
				fmt.Fprintf(w, "disk %s has %s now, and group %s has %s more\n",
					q.Disk, kit.Size(d.GetSize()), q.Group, kit.Size(m.GetAdded()))
			})
		}),
	})
}

// resizeRequest for the disk that an argument means. The group of GROUP/DISK may be another node's.
func resizeRequest(ctx context.Context, v *kit.VolumeClient, arg string) (*v1.ResizeDiskRequest, error) {
	m, err := kit.Call(ctx, v.Client, v.Disks.List, &v1.ListDisksRequest{})
	if err != nil {
		return nil, err
	}
	resolve := realPath
	if v.Remote { // the links of this machine say nothing about that one
		resolve = filepath.Clean
	}
	device := resolve(arg)
	i := slices.IndexFunc(m.GetDisks(), func(d *v1.DiskInfo) bool {
		return d.GetPath() != "" && resolve(d.GetPath()) == device
	})
	if i >= 0 {
		switch d := m.GetDisks()[i]; {
		case d.GetGroup() != "":
			return &v1.ResizeDiskRequest{Group: d.GetGroup(), Disk: d.GetName()}, nil
		case d.GetFault() != "":
			return nil, fmt.Errorf("%s can't be used: %s", arg, d.GetFault())
		}
		return nil, fmt.Errorf("%s is in no disk group: holdfast disk init %[1]s prepares it at its new size", arg)
	}
	group, disk, _ := strings.Cut(arg, "/")
	if group == "" || disk == "" || strings.ContainsAny(disk, "/:") {
		return nil, fmt.Errorf("%s names no disk: write GROUP/DISK, or a DEVICE that holdfast disk list shows", arg)
	}
	return &v1.ResizeDiskRequest{Group: group, Disk: disk}, nil
}

// realPath is absolute and without links. What is no file here, such as NODE:PATH, stays as it is.
func realPath(path string) string {
	resolved, err := filepath.EvalSymlinks(path)
	if err == nil {
		resolved, err = filepath.Abs(resolved)
	}
	if err != nil {
		return path
	}
	return resolved
}

func growthHint(d *v1.DiskInfo) string {
	return fmt.Sprintf("has grown by %s: holdfast disk resize %s/%s", kit.Size(d.GetGrown()), d.GetGroup(), d.GetName())
}
