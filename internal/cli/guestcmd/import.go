package guestcmd

import (
	"context"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/guests"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

type guestImport struct {
	newGuest
	guests.Options
}

func guestImportCommand(a *kit.App) *cobra.Command {
	g := &guestImport{newGuest: newGuest{a: a}}
	c := g.command(&cobra.Command{
		Use: "import NAME --from SOURCE --dg GROUP", Short: "Turn a disk, an image or a running machine into a guest",
		Long: `Copy disks into volumes while their machine runs. Repeat the command to copy what has changed.
With --cut-over it stops the source, copies the rest, makes the copy boot, and writes the
configuration of its group. It never writes to the source's disks.`,
		Example: `  holdfast guest import mail --from mail.vmdk --dg data --cut-over --start
  holdfast guest import web --from ssh://root@old-web/dev/sda --dg data`,
	}, g.run)
	f := c.Flags()
	f.StringArrayVar(&g.From, "from", nil, "disk, image or ssh://[USER@]HOST[:PORT]/dev/DISK; repeat for more disks")
	f.StringVar(&g.DiskGroup, "dg", "", "shared disk group for the volumes")
	f.Uint32Var(&g.Mirrors, "mirrors", 2, "copies of each volume")
	f.BoolVar(&g.CutOver, "cut-over", false, "stop the source and finish the import")
	f.StringVar(&g.Stop, "stop", "", "shell command that stops the services of the source")
	f.StringVar(&g.Resume, "resume", "", "shell command that starts them again if the cut-over fails")
	f.StringVar(&g.Halt, "halt", "", "shell command that shuts the source down after the cut-over")
	f.BoolVar(&g.AsIs, "as-is", false, "neither mount nor change the copy")
	sshOptionFlag(c, &g.SSHOptions)
	return c
}

func sshOptionFlag(c *cobra.Command, options *[]string) {
	c.Flags().StringArrayVar(options, "ssh-option", nil, "option of ssh, such as IdentityFile=key; may be repeated")
}

func (g *guestImport) run(ctx context.Context, c *kit.Client) (*v1.GuestReport, error) {
	if _, err := g.a.Beside(""); err != nil {
		return nil, err
	}
	v, err := g.a.DialVolumes()
	if err != nil {
		return nil, err
	}
	s := g.a.Session(c, v)
	s.Cluster, s.Volumes = c.AskUnlimited, v.AskUnlimited // new volumes are zeroed
	g.File = g.file
	return guests.Import(ctx, s, &g.guest, g.Options)
}
