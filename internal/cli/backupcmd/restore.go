package backupcmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/backup"
	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/servicecmd"
)

const volumeHelp = "which of the backup's volumes, if it has several"

// A restore is what the flags of that command say.
type restore struct {
	*kit.App
	volume, toFile, toVolume      string
	mirrors                       uint32
	service, configuration, plain bool
	unlock                        []string
	addressMove                   string
	creation                      v1.CreateServiceRequest
}

func restoreCommand(a *kit.App) *cobra.Command {
	var w way
	s := &restore{App: a}
	c := &cobra.Command{
		Use: "restore REPOSITORY [BACKUP | NAME]", Short: "Restore a service, a volume or a configuration",
		Args: kit.Args(1, 2),
		Long: `Restore a backup, or the newest good one of a service or volume. It overwrites nothing.

--service makes the service anew, also on a new cluster. It takes disks as holdfast
service create does, or else space from the pool. Run it on a node that gets a disk.
After an interruption, the same command goes on. With --name and --address, the copy
runs beside the original.

--to-file and --configuration need no daemon.`,
		Example: `  holdfast backup restore s3://backups/shop --service --disk n1:/dev/sdb --disk n2:/dev/sdb
  holdfast backup restore /mnt/backups 3f9a61c2 --volume db --to-volume data/db-monday
  holdfast backup restore /mnt/backups data/web --to-file web.img`,
	}
	w.asOfFlag(c)
	w.bandwidthFlag(c)
	f := c.Flags()
	f.StringVar(&s.volume, "volume", "", volumeHelp)
	f.StringVar(&s.toFile, "to-file", "", "restore a volume to this new file")
	f.StringVar(&s.toVolume, "to-volume", "", "restore a volume to this new one, GROUP/VOLUME")
	f.Uint32Var(&s.mirrors, "mirrors", 0, "with --to-volume: its copies (default: as the original)")
	f.BoolVar(&s.plain, "plain", false, "accept that the copy of an encrypted volume is not encrypted")
	f.StringArrayVar(&s.unlock, "unlock", nil,
		"a way to unlock the copy of an encrypted volume (default: as the original)")
	f.BoolVar(&s.configuration, "configuration", false, "print the cluster's configuration")
	f.BoolVar(&s.service, "service", false, "restore the whole service, and start it")
	f.StringVar(&s.creation.Name, "name", "", "with --service: its name (default: as the original)")
	f.StringArrayVar(&s.creation.Disks, "disk", nil, "with --service: a disk, as NODE:PATH; repeat it for each")
	f.StringArrayVar(&s.creation.Erase, "erase", nil, "with --service: a disk that may be erased although it has data")
	f.StringSliceVar(&s.creation.Nodes, "node", nil, "with --service: a node that may run it")
	kit.Must(c.RegisterFlagCompletionFunc("node", a.Complete(kit.NodeNames)))
	f.StringVar(&s.creation.Address, "address", "", "with --service: its address (default: as the original)")
	f.StringVar(&s.addressMove, "address-move", "", "with --service: how its address moves (default: as the original)")
	f.StringVar(&s.creation.Dir, "dir", "", "with --service: where its data are mounted (default: as the original)")
	f.BoolVar(&s.creation.NoFirewall, "no-firewall", false, "with --service: neither open nor check its ports")
	w.withRepository(c, func(ctx context.Context, r *repo.Repository, args []string) error {
		if err := checkGoal(c); err != nil {
			return err
		}
		chosen, err := backup.Choose(ctx, session(a), r, kit.ArgAt(args, 0))
		if err != nil {
			return err
		}
		return s.run(ctx, chosen)
	})
	return a.WithYes(a.WithOutput(c))
}

// checkGoal demands one, and refuses the flags of the others.
func checkGoal(c *cobra.Command) error {
	goals := 0
	isSet := func(flag string) bool {
		f := c.Flags().Lookup(flag)
		return f.Value.String() != f.DefValue
	}
	for _, goal := range []string{"service", "to-volume", "to-file", "configuration"} {
		if isSet(goal) {
			goals++
		}
	}
	if goals != 1 {
		return kit.Usage("use one of --service, --to-volume, --to-file and --configuration").Hint(c)
	}
	for _, needs := range [][2]string{{"mirrors", "to-volume"}, {"disk", "service"}, {"erase", "service"},
		{"node", "service"}, {"address", "service"}, {"no-firewall", "service"}, {"name", "service"},
		{"address-move", "service"}, {"dir", "service"}} {
		if isSet(needs[0]) && !isSet(needs[1]) {
			return kit.Usage("--%s needs --%s", needs[0], needs[1])
		}
	}
	if isSet("unlock") && isSet("plain") {
		return kit.Usage("use --unlock or --plain, not both")
	}
	if isSet("volume") && (isSet("service") || isSet("configuration")) {
		return kit.Usage("--volume needs --to-volume or --to-file")
	}
	return nil
}

func (s *restore) run(ctx context.Context, c backup.Chosen) error {
	if s.configuration {
		text, err := backup.Configuration(c.Manifest)
		if err == nil {
			_, err = s.Out.Write(text)
		}
		return err
	}
	c.Plain, c.Unlock = s.plain, s.unlock
	if s.service {
		fmt.Fprintf(s.Err, "restoring %s as it was at %s, from backup %s\n", c.Name, clock(c.Taken), c.ShortID())
		return s.restoreService(ctx, c)
	}
	image, err := c.Image(s.volume)
	if err != nil {
		return err
	}
	if s.toFile != "" {
		err = c.ToFile(ctx, session(s.App), image, s.toFile)
	} else {
		err = s.restoreVolume(ctx, c, image)
	}
	if err != nil {
		return err
	}
	goal := s.toFile + s.toVolume
	return s.Did(goal, fmt.Sprintf("%s has %s as it was at %s, from backup %s", goal, image.Name, clock(c.Taken),
		c.ShortID()))
}

func (s *restore) restoreVolume(ctx context.Context, c backup.Chosen, image *repo.Image) error {
	n, _, err := onNode(s.App)
	if err != nil {
		return err
	}
	return n.ToVolume(ctx, c, image, s.toVolume, s.mirrors)
}

func (s *restore) restoreService(ctx context.Context, c backup.Chosen) error {
	n, cluster, err := onNode(s.App)
	if err != nil {
		return err
	}
	quiet := *s.App
	quiet.Out, quiet.Output = io.Discard, "table"
	procedure := &backup.ServiceRestore{Node: n, Chosen: c, Request: &s.creation}
	procedure.AddressMove = s.addressMove
	procedure.Create = func(ctx context.Context, q *v1.CreateServiceRequest) error {
		if q.GetOriginal() != nil {
			return servicecmd.Create(ctx, &quiet, cluster, q, s.Agreed())
		}
		return servicecmd.Create(ctx, s.App, cluster, q, s.Agreed())
	}
	change, err := procedure.Run(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(s.Err, "%s has no backups now: give it some with holdfast service set %[1]s --backup\n",
		s.creation.Name)
	if change == nil {
		return nil
	}
	return servicecmd.Change(ctx, &quiet, cluster, change)
}

func mountCommand(a *kit.App) *cobra.Command {
	var w way
	var volume string
	var asFile bool
	c := &cobra.Command{
		Use: "mount REPOSITORY [BACKUP | NAME] DIRECTORY", Short: "Show the files of a backup, without a copy",
		Args: kit.Args(2, 3),
		Long: `Mount the file system of a backup read-only, until Ctrl-C. It fetches only what is read.
It needs root, and no daemon.`,
		Example: "  holdfast backup mount s3://backups/shop 3f9a61c2 /mnt/monday",
	}
	w.asOfFlag(c)
	c.Flags().StringVar(&volume, "volume", "", volumeHelp)
	c.Flags().BoolVar(&asFile, "image", false, "show the volume as one file, as for the disk of a guest")
	w.withRepository(c, func(ctx context.Context, r *repo.Repository, args []string) error {
		dir := args[len(args)-1]
		chosen, err := backup.Choose(ctx, session(a), r, kit.ArgAt(args[:len(args)-1], 0))
		if err != nil {
			return err
		}
		image, err := chosen.Image(volume)
		if err != nil {
			return err
		}
		return backup.Mount(ctx, image, dir, asFile, func() {
			fmt.Fprintf(a.Out, "%s shows %s as it was at %s, until Ctrl-C\n", dir, chosen.Name, clock(chosen.Taken))
		})
	})
	return c
}
