package volumecmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func diskCommand(a *kit.App) *cobra.Command {
	list := a.WithOutput(&cobra.Command{
		Use: "list", Short: "List used, free and missing disks", Args: kit.Args(0, 0),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, _ []string) error {
			m, err := kit.Call(ctx, v.Client, v.Disks.List, &v1.ListDisksRequest{})
			if err != nil {
				return err
			}
			return a.Show("disks/1", m, func(w io.Writer) { writeDisks(w, m.GetDisks()) })
		}),
	})

	var create kit.SizeValue
	var force bool
	init := a.WithOutput(&cobra.Command{
		Use: "init PATH...", Short: "Erase devices or files and prepare them for disk groups", Args: kit.Args(1, 1000),
		ValidArgsFunction: paths,
		Long: `Prepare devices or files for disk groups. A device that holds data or is in use is
refused. With --force its data is lost.

A disk can also be an NBD export for this machine alone: nbd://HOST:PORT/NAME or
nbd+unix:///NAME?socket=PATH.`,
		Example: `  holdfast disk init /dev/sdb /dev/sdc
  holdfast disk init nbd://10.0.0.7/disk1
  holdfast disk init --create 10G /srv/disk1.img`,
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			list, err := absolute(a, args)
			if err != nil {
				return err
			}
			m, err := kit.Call(ctx, v.Client, v.Disks.Init,
				&v1.InitDiskRequest{Paths: list, Force: force, CreateSize: int64(create)})
			if err != nil {
				return err
			}
			return a.Show("disks/1", m, func(w io.Writer) { writeDisks(w, m.GetDisks()) })
		}),
	})
	init.Flags().BoolVar(&force, "force", false, "overwrite what is on them")
	init.Flags().Var(&create, "create", "make files of this size")

	var clearForce bool
	clearDisk := a.WithOutput(&cobra.Command{
		Use: "clear PATH", Short: "Remove Holdfast's header from an unused disk", Args: kit.Args(1, 1),
		ValidArgsFunction: paths,
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			list, err := absolute(a, args)
			if err != nil {
				return err
			}
			if _, err := kit.Call(ctx, v.Client, v.Disks.Clear,
				&v1.ClearDiskRequest{Path: list[0], Force: clearForce}); err != nil {
				return err
			}
			return a.Did(args[0], args[0]+" is no longer a disk of Holdfast")
		}),
	})
	clearDisk.Flags().BoolVar(&clearForce, "force", false, "even if it belongs to a group that is not imported here")

	identify := a.WithOutput(&cobra.Command{
		Use: "identify PATH", Short: "Give a copied disk an identity of its own", Args: kit.Args(1, 1),
		ValidArgsFunction: paths,
		Long: `Give a copied disk an identity of its own.

Two devices with one identity are never used: nobody can tell which is the right
one. Name the copy here. It becomes a disk without a group; the other one is used again.`,
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			list, err := absolute(a, args)
			if err != nil {
				return err
			}
			m, err := kit.Call(ctx, v.Client, v.Disks.Identify, &v1.IdentifyDiskRequest{Path: list[0]})
			if err != nil {
				return err
			}
			return a.Did(args[0], fmt.Sprintf("%s is disk %s now", args[0], m.GetDisk().GetId()))
		}),
	})
	var stop bool
	share := a.WithOutput(&cobra.Command{
		Use: "share PATH...", Short: "Let the other nodes of the cluster use disks of this machine",
		Args: kit.Args(1, 1000), ValidArgsFunction: paths,
		Long: `Let the other nodes of the cluster use disks of this machine. There they are
called NODE:PATH. A disk group over disks of several nodes survives the loss of one.`,
		Example: "  holdfast disk share /dev/sdb",
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			list, err := absolute(a, args)
			if err != nil {
				return err
			}
			if _, err := kit.Call(ctx, v.Client, v.Disks.Share,
				&v1.ShareDisksRequest{Paths: list, Stop: stop}); err != nil {
				return err
			}
			if stop {
				return a.Did(args[0], "only this machine can use them now")
			}
			return a.Did(args[0], "the other nodes of the cluster can use them")
		}),
	})
	share.Flags().BoolVar(&stop, "stop", false, "no longer")
	return kit.Grouped(&cobra.Command{Use: "disk", Short: "Prepare and share the disks that hold volumes"}, list, init,
		clearDisk, identify, share, diskEvacuate(a), diskResize(a), diskUnblock(a))
}

// paths completes names of files.
func paths(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

func writeDisks(w io.Writer, disks []*v1.DiskInfo) {
	rows := [][]string{{"DISK", "GROUP", "STATE", "SIZE", "FREE", "DEVICE", "FLAGS", "NOTE"}}
	for _, d := range disks {
		var flags []string
		for _, f := range []struct {
			set  bool
			name string
		}{{d.GetSpare(), "spare"}, {d.GetReserve(), "reserve"}, {d.GetFailing(), "failing"}} {
			if f.set {
				flags = append(flags, f.name)
			}
		}
		if d.GetTier() != "" {
			flags = append(flags, d.GetTier())
		}
		flags = append(flags, d.GetDomains()...)
		free := ""
		if d.GetGroup() != "" && d.GetState() == v1.DiskState_DISK_STATE_ONLINE {
			free = kit.Size(d.GetFree())
		}
		note := d.GetFault()
		if note == "" && d.GetImportedBy() != "" {
			note = "imported by " + d.GetImportedBy()
		}
		if d.GetGrown() > 0 {
			note = strings.TrimPrefix(note+"; "+growthHint(d), "; ")
		}
		rows = append(rows, []string{d.GetName(), d.GetGroup(), kit.Word(d.GetState()), kit.Size(d.GetSize()), free,
			d.GetPath(), strings.Join(flags, ","), note})
	}
	kit.Table(w, rows...)
}
