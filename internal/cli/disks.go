package cli

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

func (a *app) diskCommand() *cobra.Command {
	list := a.withOutput(&cobra.Command{
		Use: "list", Short: "List used, free and missing disks", Args: args(0, 0),
		RunE: a.withVolumes(func(ctx context.Context, v *volumes, _ []string) error {
			m, err := call(ctx, v.client, v.disks.List, &v1.ListDisksRequest{})
			if err != nil {
				return err
			}
			return a.show("disks/1", m, func(w io.Writer) { writeDisks(w, m.GetDisks()) })
		}),
	})

	var create sizeValue
	var force bool
	init := a.withOutput(&cobra.Command{
		Use: "init PATH...", Short: "Erase devices or files and prepare them for disk groups", Args: args(1, 1000),
		ValidArgsFunction: paths,
		Long: `Prepare devices or files for disk groups. A device that holds data or is in use is
refused. With --force its data is lost.

A disk can also be an NBD export for this machine alone: nbd://HOST:PORT/NAME or
nbd+unix:///NAME?socket=PATH.`,
		Example: `  holdfast disk init /dev/sdb /dev/sdc
  holdfast disk init nbd://10.0.0.7/disk1
  holdfast disk init --create 10G /srv/disk1.img`,
		RunE: a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
			list, err := absolute(args)
			if err != nil {
				return err
			}
			m, err := call(ctx, v.client, v.disks.Init, &v1.InitDiskRequest{Paths: list, Force: force, CreateSize: int64(create)})
			if err != nil {
				return err
			}
			return a.show("disks/1", m, func(w io.Writer) { writeDisks(w, m.GetDisks()) })
		}),
	})
	init.Flags().BoolVar(&force, "force", false, "overwrite what is on them")
	init.Flags().Var(&create, "create", "make files of this size")

	var clearForce bool
	clearDisk := a.withOutput(&cobra.Command{
		Use: "clear PATH", Short: "Remove Holdfast's header from an unused disk", Args: args(1, 1),
		ValidArgsFunction: paths,
		RunE: a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
			list, err := absolute(args)
			if err != nil {
				return err
			}
			if _, err := call(ctx, v.client, v.disks.Clear, &v1.ClearDiskRequest{Path: list[0], Force: clearForce}); err != nil {
				return err
			}
			return a.did(args[0], args[0]+" is no disk of Holdfast any more")
		}),
	})
	clearDisk.Flags().BoolVar(&clearForce, "force", false, "even if it belongs to a group that is not imported here")

	identify := a.withOutput(&cobra.Command{
		Use: "identify PATH", Short: "Give a copied disk an identity of its own", Args: args(1, 1), ValidArgsFunction: paths,
		Long: `Give a copied disk an identity of its own.

Two devices with one identity are never used: nobody can tell which is the right
one. Name the copy here. It becomes a disk without a group; the other one is used again.`,
		RunE: a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
			list, err := absolute(args)
			if err != nil {
				return err
			}
			m, err := call(ctx, v.client, v.disks.Identify, &v1.IdentifyDiskRequest{Path: list[0]})
			if err != nil {
				return err
			}
			return a.did(args[0], fmt.Sprintf("%s is disk %s now", args[0], m.GetDisk().GetId()))
		}),
	})
	var stop bool
	share := a.withOutput(&cobra.Command{
		Use: "share PATH...", Short: "Let the other nodes of the cluster use disks of this machine", Args: args(1, 1000), ValidArgsFunction: paths,
		Long: `Let the other nodes of the cluster use disks of this machine. There they are
called NODE:PATH. A disk group over disks of several nodes survives the loss of one.`,
		Example: "  holdfast disk share /dev/sdb",
		RunE: a.withVolumes(func(ctx context.Context, v *volumes, args []string) error {
			list, err := absolute(args)
			if err != nil {
				return err
			}
			if _, err := call(ctx, v.client, v.disks.Share, &v1.ShareDisksRequest{Paths: list, Stop: stop}); err != nil {
				return err
			}
			if stop {
				return a.did(args[0], "this machine has them for itself again")
			}
			return a.did(args[0], "the other nodes of the cluster can use them")
		}),
	})
	share.Flags().BoolVar(&stop, "stop", false, "no longer")
	return grouped(&cobra.Command{Use: "disk", Short: "Prepare and share the disks that hold volumes"}, list, init,
		clearDisk, identify, share, a.diskEvacuate())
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
		flags = append(flags, d.GetDomains()...)
		free := ""
		if d.GetGroup() != "" && d.GetState() == v1.DiskState_DISK_STATE_ONLINE {
			free = size(d.GetFree())
		}
		note := d.GetFault()
		if note == "" && d.GetImportedBy() != "" {
			note = "imported by " + d.GetImportedBy()
		}
		rows = append(rows, []string{d.GetName(), d.GetGroup(), word(d.GetState()), size(d.GetSize()), free, d.GetPath(), strings.Join(flags, ","), note})
	}
	table(w, rows...)
}
