package guestcmd

import (
	"cmp"
	"context"
	"os"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/guests"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

type guestCreation struct {
	newGuest
	from, keys, userData, networkConfig string
	linked                              bool
}

func guestCreateCommand(a *kit.App) *cobra.Command {
	g := &guestCreation{newGuest: newGuest{a: a}}
	c := g.command(&cobra.Command{
		Use: "create NAME --from VOLUME", Short: "Create a guest from a template, with data for cloud-init",
		Long: `Create a guest whose disk is a snapshot of a volume. It can start at once. The command then
waits until the disk is a full copy that no longer needs the template.`,
		Example: "  holdfast guest create web3 --from data/debian --network bridge=br0 --ssh-key admin.pub --start",
	}, g.run)
	f := c.Flags()
	f.StringVar(&g.from, "from", "", "the template: a volume of a shared disk group")
	f.StringVar(&g.keys, "ssh-key", "", "file with public keys that may log in")
	f.StringVar(&g.userData, "user-data", "", "file with user data for cloud-init")
	f.StringVar(&g.networkConfig, "network-config", "", "file with a network configuration for cloud-init")
	f.BoolVar(&g.linked, "linked", false, "store only what the guest writes; a full snapshot cache destroys its disk")
	return c
}

func (g *guestCreation) run(ctx context.Context, c *kit.Client) (*v1.GuestReport, error) {
	if g.from == "" {
		return nil, kit.Usage("name the template with --from")
	}
	seed := &v1.GuestSeed{}
	err := cmp.Or(readInto(&seed.SshKeys, g.keys), readInto(&seed.UserData, g.userData),
		readInto(&seed.NetworkConfig, g.networkConfig), guests.CheckFile(g.file))
	if err != nil {
		return nil, err
	}
	q := &v1.CreateGuestRequest{Guest: &g.guest, Template: g.from, Seed: seed, Linked: g.linked}
	planned, made := &v1.CreatedGuest{}, &v1.CreatedGuest{}
	if _, err := kit.Plan(ctx, c, q, planned); err != nil {
		return nil, err
	}
	// The file comes first: the guest can start while its template is copied, and the run may outlive this command.
	if err := guests.WriteGroup(g.file, planned.Documents, planned.Report); err != nil {
		return nil, err
	}
	_, err = g.a.Run(ctx, c, q, nil, made)
	switch {
	case made.Report != nil:
		return made.Report, cmp.Or(err, guests.WriteGroup(g.file, made.Documents, made.Report))
	case err == nil:
		return planned.Report, nil // the result was too large to be kept
	case ctx.Err() == nil && !kit.HasCode(err, errcode.Unknown):
		_ = os.Remove(g.file) // there is no guest, and the first error says more
	}
	return nil, err
}
