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

func volumeSetCommand(a *kit.App) *cobra.Command {
	list := a.WithOutput(&cobra.Command{
		Use: "list [GROUP]", Short: "List volume sets", Args: kit.Args(0, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			m, err := kit.Call(ctx, v.Client, v.Volumes.ListSets,
				&v1.ListVolumeSetsRequest{Group: strings.Join(args, "")})
			if err != nil {
				return err
			}
			return a.Show("volsets/1", m, func(w io.Writer) { writeSets(w, m.GetSets()) })
		}),
	})
	change := func(use, short string, q func(volumes []string) *v1.ChangeVolumeSetRequest) *cobra.Command {
		return a.WithOutput(&cobra.Command{
			Use: use + " GROUP/SET VOLUME...", Short: short, Args: kit.Args(2, 1000),
			ValidArgsFunction: a.CompleteVolumes(volumeSetNames),
			RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
				group, _, _ := strings.Cut(args[0], "/")
				var names []string
				for _, name := range args[1:] {
					names = append(names, strings.TrimPrefix(name, group+"/"))
				}
				r := q(names)
				r.Set = args[0]
				m, err := kit.Call(ctx, v.Client, v.Volumes.ChangeSet, r)
				if err != nil {
					return err
				}
				return a.Show("volset/1", m.GetSet(),
					func(w io.Writer) { writeSets(w, []*v1.VolumeSetInfo{m.GetSet()}) })
			}),
		})
	}
	run := func(use, short string, stop bool) *cobra.Command {
		q := &v1.RunVolumeSetRequest{Stop: stop}
		c := a.WithOutput(&cobra.Command{
			Use: use + " GROUP/SET", Short: short, Args: kit.Args(1, 1),
			ValidArgsFunction: a.CompleteVolumes(volumeSetNames),
			RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
				q.Set = args[0]
				m, err := kit.Call(ctx, v.Client, v.Volumes.RunSet, q)
				if err != nil {
					return err
				}
				return a.Show("volumes/1", m, func(w io.Writer) { writeVolumes(w, m.GetVolumes()) })
			}),
		})
		if stop {
			c.Flags().BoolVar(&q.Force, "force", false, "even if they are in use; their users get errors")
		}
		return c
	}
	return kit.Grouped(&cobra.Command{Use: "volset", Short: "Start and stop sets of volumes together"}, list,
		change("add", "Add volumes to a set, and create it if needed",
			func(names []string) *v1.ChangeVolumeSetRequest { return &v1.ChangeVolumeSetRequest{Add: names} }),
		change("remove", "Remove volumes from a set; an empty set is deleted",
			func(names []string) *v1.ChangeVolumeSetRequest {
				return &v1.ChangeVolumeSetRequest{Remove: names}
			}),
		volumeSetTiers(a).show(a), volumeSetTiers(a).set(a),
		run("start", "Serve all volumes of a set, or none", false),
		run("stop", "Stop all volumes of a set, or none", true))
}

func writeSets(w io.Writer, sets []*v1.VolumeSetInfo) {
	rows := [][]string{{"SET", "VOLUMES"}}
	for _, s := range sets {
		rows = append(rows, []string{s.GetGroup() + "/" + s.GetName(), strings.Join(s.GetVolumes(), ", ")})
	}
	kit.Table(w, rows...)
}

func volumeSetNames(ctx context.Context, v *kit.VolumeClient) (names []string) {
	m, err := kit.Call(ctx, v.Client, v.Volumes.ListSets, &v1.ListVolumeSetsRequest{})
	if err != nil {
		return nil
	}
	for _, s := range m.GetSets() {
		names = append(names, s.GetGroup()+"/"+s.GetName())
	}
	return names
}

func volumeExport(a *kit.App) *cobra.Command {
	q := &v1.ExportVolumeRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "export VOLUME ADDRESS", Short: "Present a volume to NBD clients of other machines, over TLS",
		Args: kit.Args(2, 2), ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		Long: `Present a volume to NBD clients of other machines, over TLS, now and after each start.
Only clients with a certificate of --client-ca get in. Several volumes may share an address: clients name them GROUP/VOLUME.`,
		Example: "  holdfast volume export data/web 10.0.0.1:10809 --cert server.pem --key server.key --client-ca " +
			"clients.pem",
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			q.Volume, q.Address = args[0], args[1]
			for _, path := range []*string{&q.Certificate, &q.Key, &q.ClientCa} {
				if *path == "" {
					return kit.Usage("--cert, --key and --client-ca are needed: volumes leave the machine over TLS " +
						"only")
				}
				list, err := absolute(a, []string{*path})
				if err != nil {
					return err
				}
				*path = list[0]
			}
			m, err := kit.Call(ctx, v.Client, v.Volumes.Export, q)
			if err != nil {
				return err
			}
			return a.Did(args[0], fmt.Sprintf("volume %s is served at %s", args[0], m.GetExport().GetAddress()))
		}),
	})
	f := c.Flags()
	f.StringVar(&q.Certificate, "cert", "", "this server's certificate, a PEM file")
	f.StringVar(&q.Key, "key", "", "its key")
	f.StringVar(&q.ClientCa, "client-ca", "", "who signs the certificates of clients")
	f.BoolVar(&q.ReadOnly, "read-only", false, "clients can't write")
	return c
}

func volumeUnexport(a *kit.App) *cobra.Command {
	q := &v1.UnexportVolumeRequest{}
	c := a.WithOutput(&cobra.Command{
		Use: "unexport VOLUME ADDRESS", Short: "End an export to other machines", Args: kit.Args(2, 2),
		ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			q.Volume, q.Address = args[0], args[1]
			if _, err := kit.Call(ctx, v.Client, v.Volumes.Unexport, q); err != nil {
				return err
			}
			return a.Did(args[0], fmt.Sprintf("volume %s is no longer served at %s", args[0], args[1]))
		}),
	})
	c.Flags().BoolVar(&q.Force, "force", false, "even if clients use it; they get errors")
	return c
}
