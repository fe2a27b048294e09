package volumecmd

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// absolute paths, for the daemon stands elsewhere. "NAME=PATH" keeps its name.
func absolute(a *kit.App, args []string) ([]string, error) {
	var out []string
	for _, arg := range args {
		name, path, named := strings.Cut(arg, "=")
		if !named || strings.Contains(name, "/") {
			name, path = "", arg
		}
		if strings.Contains(path, ":/") { // NODE:PATH
			out = append(out, arg)
			continue
		}
		if a.Remote() && !filepath.IsAbs(path) {
			return nil, kit.Usage("%s is a path on another machine: write it in full", path)
		}
		path, err := filepath.Abs(path)
		if err != nil {
			return nil, err
		}
		if name != "" {
			path = name + "=" + path
		}
		out = append(out, path)
	}
	return out, nil
}

func diskGroupCommand(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{Use: "dg", Aliases: []string{"diskgroup"},
		Short: "Create, import and repair disk groups"},
		dgReclaim(a),
		dgList(a), dgShow(a), dgDraw(a), dgCreate(a), dgImport(a), dgDeport(a), dgDestroy(a), dgRename(a),
		dgUpgrade(a),
		dgSplit(a), dgMove(a), dgJoin(a), dgRecover(a),
		dgMaster(a), dgSet(a), dgHistory(a), dgAddDisk(a), dgRemoveDisk(a), dgReplaceDisk(a), dgSetDisk(a))
}

func dgSet(a *kit.App) *cobra.Command {
	var auto, evacuate, sites bool
	c := a.WithOutput(&cobra.Command{
		Use: "set GROUP", Short: "Change how this machine treats a disk group", Args: kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		Example:           "  holdfast dg set data --autoimport=false",
	})
	c.Flags().BoolVar(&auto, "autoimport", true, "import it automatically after a reboot")
	c.Flags().BoolVar(&evacuate, "evacuate-failing", false, "move data off failing disks automatically")
	c.Flags().BoolVar(&sites, "site-consistent", false, "take the copies at a site out of service only together")
	c.RunE = a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
		q := &v1.SetDiskGroupRequest{Name: args[0]}
		if c.Flags().Changed("evacuate-failing") {
			q.EvacuateFailing = &evacuate
		}
		if c.Flags().Changed("site-consistent") {
			q.SiteConsistent = &sites
		}
		if c.Flags().Changed("autoimport") {
			no := !auto
			q.NoAutoimport = &no
		}
		if _, err := kit.Call(ctx, v.Client, v.Groups.Set, q); err != nil {
			return err
		}
		return a.Did(args[0], "disk group "+args[0]+" is changed")
	})
	return c
}

func dgHistory(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "history GROUP", Short: "Show who has changed a disk group, and what can be restored",
		Args: kit.Args(1, 1), ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		Long: `Show who has changed a disk group, newest last. The history is stored on the disks.

To restore a configuration that this machine has saved, deport the group and run
"holdfast dg import GROUP --restore GENERATION".

That does not touch the data. But volumes created since then disappear, and volumes
deleted since then may have been overwritten.`,
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			m, err := kit.Call(ctx, v.Client, v.Groups.History, &v1.DiskGroupHistoryRequest{Name: args[0]})
			if err != nil {
				return err
			}
			return a.Show("dg-history/1", m, func(w io.Writer) {
				rows := [][]string{{"GENERATION", "TIME", "WHO", "WHAT", "SAVED"}}
				for _, c := range m.GetChanges() {
					rows = append(rows, []string{strconv.FormatUint(c.GetGeneration(), 10),
						c.GetTime().AsTime().Local().Format("2006-01-02 15:04:05"), c.GetActor(), c.GetAction(),
						kit.Yes(c.GetSaved())})
				}
				kit.Table(w, rows...)
			})
		}),
	})
}

func dgList(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "list", Short: "List the disk groups on this machine's disks", Args: kit.Args(0, 0),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, _ []string) error {
			m, err := kit.Call(ctx, v.Client, v.Groups.List, &v1.ListDiskGroupsRequest{})
			if err != nil {
				return err
			}
			return a.Show("dgs/1", m, func(w io.Writer) {
				rows := [][]string{{"GROUP", "IMPORTED", "DISKS", "VOLUMES", "SIZE", "FREE", "NOTE"}}
				for _, g := range m.GetGroups() {
					disks := strconv.Itoa(int(g.GetDisks()))
					if n := g.GetDisksMissing(); n > 0 {
						disks += fmt.Sprintf(" (%d missing)", n)
					}
					imported := "no"
					switch {
					case g.GetImported():
						imported = "here"
					case g.GetImportedBy() != "":
						imported = "by " + g.GetImportedBy()
					}
					free := ""
					if g.GetImported() {
						free = kit.Size(g.GetFree())
					}
					rows = append(rows, []string{g.GetName(), imported, disks, strconv.Itoa(int(g.GetVolumes())),
						kit.Size(g.GetSize()), free, strings.Join(g.GetConditions(), "; ")})
				}
				kit.Table(w, rows...)
			})
		}),
	})
}

func dgShow(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "show GROUP", Short: "Show a disk group with its disks and volumes", Args: kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			m, err := kit.Call(ctx, v.Client, v.Groups.Show, &v1.ShowDiskGroupRequest{Name: args[0]})
			if err != nil {
				return err
			}
			return a.Show("dg/1", m, func(w io.Writer) {
				g := m.GetGroup()
				kit.Pairs(w, [2]string{"Group", g.GetName()}, [2]string{"Identity", g.GetId()},
					[2]string{"Free", fmt.Sprintf("%s of %s", kit.Size(g.GetFree()), kit.Size(g.GetSize()))},
					[2]string{"Level", strconv.Itoa(int(max(g.GetLevel(), 1)))},
					[2]string{"Changes", strconv.FormatUint(g.GetGeneration(), 10)},
					[2]string{"Conditions", strings.Join(g.GetConditions(), "\n\t")})
				fmt.Fprintln(w)
				writeDisks(w, m.GetDisks())
				if len(m.GetVolumes()) > 0 {
					fmt.Fprintln(w)
					writeVolumes(w, m.GetVolumes())
				}
			})
		}),
	})
}

func dgDraw(a *kit.App) *cobra.Command {
	var svg string
	c := &cobra.Command{
		Use: "draw GROUP", Short: "Draw the placement of volumes on a group's disks", Args: kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		Example:           "  holdfast dg draw data\n  holdfast dg draw data --svg data.svg",
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			m, err := kit.Call(ctx, v.Client, v.Groups.Show, &v1.ShowDiskGroupRequest{Name: args[0]})
			if err != nil {
				return err
			}
			if svg == "" {
				drawText(a.Out, m)
				return nil
			}
			if err := os.WriteFile(svg, DrawSVG(m), 0o644); err != nil {
				return err
			}
			_, err = fmt.Fprintf(a.Err, "%s has the drawing\n", svg)
			return err
		}),
	}
	c.Flags().StringVar(&svg, "svg", "", "write a picture to this file")
	return c
}

func dgCreate(a *kit.App) *cobra.Command {
	var init, shared bool
	var level uint32
	c := a.WithOutput(&cobra.Command{
		Use: "create GROUP [NAME=]PATH...", Short: "Create a disk group from prepared disks", Args: kit.Args(2, 1000),
		Example: "  holdfast dg create data --shared /dev/sdb n2:/dev/sdb\n  holdfast dg create data --init /dev/sdb " +
			"/dev/sdc\n  holdfast dg create data left=/dev/sdb right=/dev/sdc",
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			disks, err := absolute(a, args[1:])
			if err != nil {
				return err
			}
			q := &v1.CreateDiskGroupRequest{Name: args[0], Disks: disks, Init: init, Shared: shared, Level: level}
			if a.Rehearses {
				return a.Rehearse(ctx, v, q)
			}
			if _, err := kit.Call(ctx, v.Client, v.Groups.Create, q); err != nil {
				return err
			}
			return a.Did(args[0], fmt.Sprintf("disk group %s has %s; next: holdfast volume create %s/NAME --size SIZE",
				args[0], human.Count(len(disks), "disk"), args[0]))
		}),
	})
	c.Flags().BoolVar(&init, "init", false, "initialize new disks first; refuses a disk that holds data")
	c.Flags().Uint32Var(&level, "level", 0,
		"1 lets older releases import it; 3 makes volumes ready at once on any disk (default 2)")
	c.Flags().BoolVar(&shared, "shared", false,
		"let any node import it; NODE:PATH names another node's disk (holdfast disk share)")
	return a.WithRehearsal(c)
}

func dgImport(a *kit.App) *cobra.Command {
	q := &v1.ImportDiskGroupRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "import GROUP [PATH...]", Short: "Import a disk group on this machine", Args: kit.Args(1, 1000),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		Long: `Import a disk group on this machine. Disks are recognized by their contents. Name files
and NBD exports as PATH the first time.

Use --clear-lock if another machine still holds the group, but only if that machine is
down. Two machines that write the same disks destroy the data.

Use --force if too many disks are missing, but only if they are lost for good. Changes
that only those disks hold are lost.`,
		Example: "  holdfast dg import data\n  holdfast dg import data /srv/disk1 /srv/disk2",
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			paths, err := absolute(a, args[1:])
			if err != nil {
				return err
			}
			q.Group, q.Paths = args[0], paths
			m, err := kit.Call(ctx, v.Client, v.Groups.Import, q)
			if err != nil {
				return err
			}
			g := m.GetGroup()
			return a.Did(g.GetName(), fmt.Sprintf("disk group %s is imported, with %s", g.GetName(),
				human.Count(int(g.GetVolumes()), "volume")))
		}),
	})
	f := c.Flags()
	f.StringVar(&q.NewName, "as", "", "rename the group")
	f.BoolVar(&q.Temporary, "temporary", false, "do not import it again after a reboot")
	f.BoolVar(&q.ClearLock, "clear-lock", false, "take it from another machine that you have checked is down")
	f.BoolVar(&q.Force, "force", false, "continue without disks that are lost for good")
	f.StringVar(&q.Side, "side", "",
		"if the group was used in two places: name or identity of a disk on the side to keep")
	f.BoolVar(&q.NoStart, "no-start", false, "leave the volumes stopped, except those of replicas")
	f.BoolVar(&q.Adopt, "adopt", false, "accept restored or copied disks; the originals must be gone for good")
	f.Uint64Var(&q.Restore, "restore", 0, "restore this saved generation of the configuration (holdfast dg history)")
	return c
}

func dgDeport(a *kit.App) *cobra.Command {
	q := &v1.DeportDiskGroupRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "deport GROUP", Short: "Release a disk group so that another machine can import it", Args: kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			q.Name = args[0]
			if _, err := kit.Call(ctx, v.Client, v.Groups.Deport, q); err != nil {
				return err
			}
			return a.Did(args[0], "disk group "+args[0]+" is free for other machines")
		}),
	})
	c.Flags().StringVar(&q.NewName, "as", "", "rename the group")
	c.Flags().StringVar(&q.ToHost, "to", "", "identity of the only machine that may import it automatically")
	c.Flags().BoolVar(&q.Force, "force", false, "even if volumes are in use; their users get errors")
	return c
}

func dgDestroy(a *kit.App) *cobra.Command {
	q := &v1.DestroyDiskGroupRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "destroy GROUP", Short: "Destroy a disk group and free its disks", Args: kit.Args(1, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		Long: `Destroy a disk group and free its disks. Until they are reused,
"holdfast dg import IDENTITY" brings it back; "holdfast dg show" has the identity.
With --force the cluster also forgets a shared group of which this node sees no disk.`,
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			q.Name = args[0]
			if _, err := kit.Call(ctx, v.Client, v.Groups.Destroy, q); err != nil {
				return err
			}
			return a.Did(args[0], "disk group "+args[0]+" is dissolved")
		}),
	})
	c.Flags().BoolVar(&q.Force, "force", false, "even if it has volumes")
	return c
}

func dgRename(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "rename GROUP NAME", Short: "Rename a disk group", Args: kit.Args(2, 2),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			if _, err := kit.Call(ctx, v.Client, v.Groups.Rename,
				&v1.RenameDiskGroupRequest{Name: args[0], NewName: args[1]}); err != nil {
				return err
			}
			return a.Did(args[1], args[0]+" is "+args[1]+" now")
		}),
	})
}

func dgAddDisk(a *kit.App) *cobra.Command {
	q := &v1.AddDiskRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "add-disk GROUP [NAME=]PATH...", Short: "Add disks to a group", Args: kit.Args(2, 1000),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) (err error) {
			q.Group = args[0]
			if q.Disks, err = absolute(a, args[1:]); err != nil {
				return err
			}
			if a.Rehearses {
				return a.Rehearse(ctx, v, q)
			}
			m, err := kit.Call(ctx, v.Client, v.Groups.AddDisk, q)
			if err != nil {
				return err
			}
			return a.Did(args[0], fmt.Sprintf("disk group %s has %s more: %s", args[0],
				human.Count(len(m.GetDisks()), "disk"), strings.Join(kit.NamesOf(m.GetDisks()), ", ")))
		}),
	})
	c.Flags().BoolVar(&q.Init, "init", false, "initialize new disks first; refuses a disk that holds data")
	c.Flags().StringSliceVar(&q.Domains, "domain", nil, `failure domain of the disks: "host=n1", "rack=7"`)
	return a.WithRehearsal(c)
}

func dgRemoveDisk(a *kit.App) *cobra.Command {
	q := &v1.RemoveDiskRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "remove-disk GROUP DISK", Short: "Remove a disk from a group", Args: kit.Args(2, 2),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		Long: `Remove a disk from a group. A disk that holds volumes needs one of two flags.

With --evacuate, its data is first copied to the group's other disks. With --keep-name,
it is removed now, and the group remembers its name and layout for
"holdfast dg replace-disk".`,
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			q.Group, q.Disk = args[0], args[1]
			if _, err := kit.Call(ctx, v.Client, v.Groups.RemoveDisk, q); err != nil {
				return err
			}
			if q.Evacuate {
				return a.Did(args[1], "disk "+args[1]+" leaves "+args[0]+" as soon as it is empty; "+
					"holdfast task watch shows the progress of the copies")
			}
			return a.Did(args[1], "disk "+args[1]+" is out of "+args[0])
		}),
	})
	c.Flags().BoolVar(&q.KeepName, "keep-name", false, "even if it holds volumes; you will replace it later")
	c.Flags().BoolVar(&q.Evacuate, "evacuate", false, "copy its data to other disks first")
	c.MarkFlagsMutuallyExclusive("keep-name", "evacuate")
	return c
}

func dgReplaceDisk(a *kit.App) *cobra.Command {
	q := &v1.ReplaceDiskRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "replace-disk GROUP DISK PATH", Short: "Replace a disk and copy its data to the new one",
		Args: kit.Args(3, 3), ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		Example: "  holdfast dg replace-disk data data01 --init /dev/sdd\n  holdfast task watch",
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			paths, err := absolute(a, args[2:])
			if err != nil {
				return err
			}
			q.Group, q.Disk, q.Path = args[0], args[1], paths[0]
			if a.Rehearses {
				return a.Rehearse(ctx, v, q)
			}
			m, err := kit.Call(ctx, v.Client, v.Groups.ReplaceDisk, q)
			if err != nil {
				return err
			}
			message := fmt.Sprintf("%s is disk %s of %s now; holdfast task watch shows the progress of the copy",
				args[2],
				args[1], args[0])
			if lost := m.GetLost(); len(lost) > 0 {
				message += "\nno copy is left of: " + strings.Join(lost, ", ")
			}
			for _, note := range m.GetNotes() {
				message += "\n" + note
			}
			if m.GetFormer() != "" {
				message += "\nthe old disk is " + m.GetFormer() + " until all of it is copied: " +
					"leave it connected until holdfast dg show " + args[0] + " no longer lists it"
			}
			return a.Did(args[1], message)
		}),
	})
	c.Flags().BoolVar(&q.Init, "init", false, "initialize the device first; refuses one that holds data")
	c.Flags().BoolVar(&q.Force, "force", false, "even if volumes have no other copy; their data is lost")
	return a.WithRehearsal(c)
}

func dgSetDisk(a *kit.App) *cobra.Command {
	var spare, reserve, mended, back bool
	var name, tier string
	var domains []string
	c := a.WithOutput(&cobra.Command{
		Use: "set-disk GROUP DISK", Short: "Change a disk's name, flags, domains and tier", Args: kit.Args(2, 2),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
	})
	f := c.Flags()
	f.BoolVar(&spare, "spare", false, "make it a spare that replaces failed disks automatically")
	f.BoolVar(&back, "take-back", false, "move its data back from spares")
	f.BoolVar(&reserve, "reserve", false, "use it only for volumes that name it")
	f.BoolVar(&mended, "mended", false, "clear the failing flag")
	f.StringVar(&tier, "tier", "", "fast, slow, or auto: what the device says")
	f.StringVar(&name, "name", "", "another name")
	f.StringSliceVar(&domains, "domain", nil, `failure domain, such as "host=n1"; replaces all, and "" clears them`)
	c.RunE = a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
		q := &v1.SetDiskRequest{Group: args[0], Disk: args[1], Domains: domains, TakeBack: back}
		if f.Changed("spare") {
			q.Spare = &spare
		}
		if f.Changed("reserve") {
			q.Reserve = &reserve
		}
		if f.Changed("tier") {
			q.Tier = &tier
		}
		if mended {
			q.Failing = new(bool)
		}
		if f.Changed("name") {
			q.NewName = &name
		}
		m, err := kit.Call(ctx, v.Client, v.Groups.SetDisk, q)
		if err != nil {
			return err
		}
		return a.Show("disks/1", m, func(w io.Writer) { writeDisks(w, []*v1.DiskInfo{m.GetDisk()}) })
	})
	return c
}
