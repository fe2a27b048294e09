package guestcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/guest/cloudinit"
	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
)

type guestCreation struct {
	newGuest
	from, keys, userData, networkConfig string
	linked                              bool
	// clones are the snapshots of the template, and of its state volume if it has one.
	clones []string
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

func (g *guestCreation) run(ctx context.Context) error {
	if g.from == "" {
		return kit.Usage("name the template with --from")
	}
	seed, err := g.seed(ctx)
	if err != nil {
		return &kit.Failure{Code: errcode.BadRequest, Message: err.Error()}
	}
	m, err := kit.Call(ctx, g.v.Client, g.v.Volumes.Show, &v1.ShowVolumeRequest{Volume: g.from})
	if err != nil {
		return err
	}
	template, disk := m.Volume, m.Volume.Group+"/"+g.report.Guest
	if template.Tags[importingTag] != "" {
		return &kit.Failure{Code: errcode.Invalid, Message: "the import of " + g.from + " is not finished",
			Next: "finish it: holdfast guest import --cut-over"}
	}
	g.report.Disks = []*v1.GuestDiskReport{
		{Source: template.Group + "/" + template.Name, Volume: disk, Size: template.Size},
		{Source: "cloud-init", Volume: disk + "-seed", Size: int64(len(seed))},
	}
	if _, err := g.check(ctx, template.Group); err != nil {
		return err
	}
	if made, err := g.make(ctx, template, seed); err != nil {
		return g.undo(ctx, err, made...)
	}
	if err := g.apply(ctx); err != nil || g.linked {
		return err
	}
	for i, clone := range g.clones {
		if err := g.separate(ctx, template.Group, clone); err != nil {
			left := template.Group + "/" + strings.Join(g.clones[i:], " "+template.Group+"/")
			return withNext(err, "the guest exists, but needs its template until: holdfast snapshot dissociate "+left)
		}
	}
	return nil
}

func (g *guestCreation) seed(ctx context.Context) (_ []byte, err error) {
	read := func(name string) (content []byte) {
		if name != "" && err == nil {
			content, err = kit.ReadFile(name)
		}
		return content
	}
	s := cloudinit.Seed{Hostname: strings.ReplaceAll(g.report.Guest, "_", "-")}
	if s.Keys, s.UserData, s.NetworkConfig = read(g.keys), read(g.userData), read(g.networkConfig); err != nil {
		return nil, err
	}
	return s.Image(ctx)
}

// make the volumes and the file, and return the volumes that exist by now.
func (g *guestCreation) make(ctx context.Context, template *v1.VolumeInfo, seed []byte) (made []string, err error) {
	mirrors, err := mirrorsOf(ctx, g.v, template)
	if err != nil {
		return nil, err
	}
	// The guest does not start without its seed.
	name, rules := g.report.Guest, &v1.VolumeRules{Mirrors: mirrors}
	if _, err := kit.Call(ctx, g.v.Client, g.v.Volumes.Create, &v1.CreateVolumeRequest{
		Group: template.Group, Name: name + "-seed", Size: int64(len(seed)), Rules: rules,
	}); err != nil {
		return nil, err
	}
	made = []string{g.report.Disks[1].Volume}
	f, release, err := g.open(ctx, made[0])
	if err != nil {
		return made, err
	}
	_, err = f.Write(seed)
	if err := cmp.Or(err, release()); err != nil {
		return made, err
	}
	q := &v1.CreateSnapshotsRequest{Group: template.Group, Kind: "full", Names: map[string]string{template.Name: name},
		Sources: &v1.SnapshotSources{Volumes: []string{template.Name}}}
	if g.linked {
		q.Kind = "space-optimised"
	}
	m, err := kit.Call(ctx, g.v.Client, g.v.Snapshots.Create, q)
	if err != nil {
		return made, err
	}
	g.clones = kit.NamesOf(m.Snapshots)
	for _, clone := range g.clones {
		made = append(made, template.Group+"/"+clone)
	}
	if g.stateVolume != "" && !slices.Contains(made, g.stateVolume) {
		isNew, err := makeState(ctx, g.v, g.stateVolume, rules.Mirrors, nvram.State{})
		if isNew {
			made = append(made, g.stateVolume)
		}
		if err != nil {
			return made, err
		}
		g.report.Warnings = append(g.report.Warnings, fmt.Sprintf("%s has no state volume of the same moment, so "+
			"the guest begins with new UEFI variables and, if it has one, a new TPM", g.from))
	}
	return made, g.writeGroup(ctx)
}

// separate a clone from the template, once it is filled.
func (g *guestCreation) separate(ctx context.Context, group, name string) error {
	return g.a.Wait(ctx, func(p *kit.Progress) (bool, error) {
		clone, err := snapshotInfo(ctx, g.v, group, name)
		if err != nil {
			return false, err
		}
		if clone.GetState() == "filling" {
			p.ShowCalmly(fmt.Sprintf("copying the template: %s left", kit.Size(clone.Left)))
			return false, nil
		}
		q := &v1.DissociateSnapshotsRequest{Group: group, Snapshots: []string{name}}
		_, err = kit.Call(ctx, g.v.Client, g.v.Snapshots.Dissociate, q)
		return true, err
	})
}
