package guestcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
	"github.com/holdfast-ha/holdfast/internal/guest/p2v"
)

// Tags of a volume that name its source. An import overwrites only a volume that is still being imported.
const (
	importingTag = "importing-from"
	importedTag  = "imported-from"
)

type guestImport struct {
	newGuest
	p2v.Import
	from, sshOptions              []string
	diskGroup, stop, resume, halt string
	mirrors                       uint32
	cutOver, asIs                 bool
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
	f.StringArrayVar(&g.from, "from", nil, "disk, image or ssh://[USER@]HOST[:PORT]/dev/DISK; repeat for more disks")
	f.StringVar(&g.diskGroup, "dg", "", "shared disk group for the volumes")
	f.Uint32Var(&g.mirrors, "mirrors", 2, "copies of each volume")
	f.BoolVar(&g.cutOver, "cut-over", false, "stop the source and finish the import")
	f.StringVar(&g.stop, "stop", "", "shell command that stops the services of the source")
	f.StringVar(&g.resume, "resume", "", "shell command that starts them again if the cut-over fails")
	f.StringVar(&g.halt, "halt", "", "shell command that shuts the source down after the cut-over")
	f.BoolVar(&g.asIs, "as-is", false, "neither mount nor change the copy")
	sshOptionFlag(c, &g.sshOptions)
	return c
}

func sshOptionFlag(c *cobra.Command, options *[]string) {
	c.Flags().StringArrayVar(options, "ssh-option", nil, "option of ssh, such as IdentityFile=key; may be repeated")
}

func (g *guestImport) checkFlags() error {
	if len(g.from) == 0 || g.diskGroup == "" {
		return kit.Usage("name the source with --from, and a disk group with --dg")
	}
	switch remote := strings.HasPrefix(g.from[0], "ssh://"); {
	case !g.cutOver && (g.start || g.stop+g.resume+g.halt != ""):
		return kit.Usage("--stop, --resume, --halt and --start need --cut-over")
	case remote && g.cutOver && g.stop == "":
		return kit.Usage("name the command that stops the source's services with --stop: later writes would be lost")
	case remote && g.start && g.halt == "":
		return kit.Usage("name the command that shuts the source down with --halt: the guest takes over its addresses")
	}
	return nil
}

func (g *guestImport) run(ctx context.Context) error {
	if err := g.checkFlags(); err != nil {
		return err
	}
	for i, text := range g.from {
		s, err := p2v.Open(ctx, text, g.sshOptions)
		if err != nil {
			return &kit.Failure{Code: errcode.BadRequest, Message: err.Error()}
		}
		defer s.Close()
		unfit := func(d *p2v.Disk) bool { return d.Name == s.Name || d.Machine.Host != s.Machine.Host }
		if slices.ContainsFunc(g.Disks, unfit) {
			return kit.Usage("--from %s: name different disks of one machine", text)
		}
		volume := g.diskGroup + "/" + g.report.Guest
		if i > 0 {
			volume += fmt.Sprint("-disk", i+1)
		}
		g.Disks = append(g.Disks, &p2v.Disk{Source: s})
		g.report.Disks = append(g.report.Disks, &v1.GuestDiskReport{Source: s.Name, Volume: volume, Size: s.Size})
	}
	if err := g.makeVolumes(ctx); err != nil {
		return err
	}
	if err := g.transfer(ctx); err != nil || !g.cutOver {
		return err
	}
	if host := g.Disks[0].Machine.Host; host != "" && g.halt == "" {
		g.report.NextStep = "shut " + host + " down, then " + g.report.NextStep
	}
	if err := g.onSource(ctx, "--halt", g.halt); err != nil {
		return withNext(err, "the guest is complete; make sure that the source is off, then "+g.report.NextStep)
	}
	return g.apply(ctx)
}

// makeVolumes that an earlier run has not made: all of them or none.
func (g *guestImport) makeVolumes(ctx context.Context) error {
	have, err := g.check(ctx, g.diskGroup)
	if err != nil {
		return err
	}
	var made []string
	for _, d := range g.report.Disks {
		_, name, _ := strings.Cut(d.Volume, "/")
		if i := slices.Index(kit.NamesOf(have), name); i >= 0 {
			err = mayOverwrite(have[i], d)
		} else if _, err = kit.CallUnlimited(ctx, g.v.Client, g.v.Volumes.Create, &v1.CreateVolumeRequest{
			Group: g.diskGroup, Name: name, Size: d.Size, Rules: &v1.VolumeRules{Mirrors: g.mirrors},
			Tags: map[string]string{importingTag: d.Source},
		}); err == nil {
			made = append(made, d.Volume)
		}
		if err != nil {
			return g.undo(ctx, err, made...)
		}
	}
	if g.stateVolume == "" || !g.cutOver {
		return nil
	}
	isNew, err := makeState(ctx, g.v, g.stateVolume, g.mirrors, nvram.State{})
	if isNew {
		made = append(made, g.stateVolume)
	}
	if err != nil {
		return g.undo(ctx, err, made...)
	}
	return nil
}

func mayOverwrite(v *v1.VolumeInfo, d *v1.GuestDiskReport) error {
	switch {
	case v.Tags[importingTag] != d.Source:
		return &kit.Failure{Code: errcode.Conflict, Next: "choose another name, or delete the volume",
			Message: fmt.Sprintf("volume %s exists, and is not an unfinished import of %s", d.Volume, d.Source)}
	case v.Size < d.Size:
		return &kit.Failure{Code: errcode.Conflict, Message: d.Source + " has grown",
			Next: fmt.Sprintf("holdfast volume resize %s %d", d.Volume, d.Size)}
	}
	return nil
}

// undo deletes the volumes that this command has made before it failed.
func (g *newGuest) undo(ctx context.Context, cause error, made ...string) error {
	for _, name := range slices.Backward(made) { // the snapshot of a disk would take that of its state along
		q := &v1.DeleteVolumeRequest{Volume: name, Purge: true}
		if _, err := kit.Call(context.WithoutCancel(ctx), g.v.Client, g.v.Volumes.Delete, q); err != nil {
			cause = withNext(cause, "remove what is left: holdfast volume delete "+name)
		}
	}
	return cause
}

// transfer is all that needs the volumes open.
func (g *guestImport) transfer(ctx context.Context) (err error) {
	for i, d := range g.Disks {
		var release func() error
		if d.Target, release, err = g.open(ctx, g.report.Disks[i].Volume); err != nil {
			return err
		}
		defer func() { g.report.Disks[i].Passes, err = d.Passes, cmp.Or(err, release()) }()
	}
	p, shown := &kit.Progress{A: g.a}, time.Time{}
	defer p.End()
	g.Progress = func(d *p2v.Disk, done int64) {
		if time.Since(shown) > time.Second {
			p.Show(fmt.Sprintf("pass %d: %d %% of %s, %s", len(d.Passes)+1, 100*done/d.Size, kit.Size(d.Size), d.Name))
			shown = time.Now()
		}
	}
	if _, err := g.Copy(ctx); err != nil {
		return withNext(err, "repeat the command to continue")
	}
	g.report.State, g.report.NextStep = "copied", "repeat the command to copy changes, and add --cut-over to finish"
	if !g.cutOver {
		return nil
	}
	if err := g.finish(ctx, p); err != nil {
		return withNext(err, g.goBack(ctx))
	}
	return nil
}

// finish is the cut-over.
func (g *guestImport) finish(ctx context.Context, p *kit.Progress) error {
	begin := time.Now()
	if err := g.onSource(ctx, "--stop", g.stop); err != nil {
		return err
	}
	if err := g.Finish(ctx); err != nil {
		return err
	}
	if !g.asIs {
		p.Show("making the copy boot")
		if err := g.adapt(ctx); err != nil {
			return withNext(err, "--as-is leaves the copy unchanged")
		}
	}
	// From here on a guest may run, so the tags change before anything exists that starts one.
	for _, d := range g.report.Disks {
		q := &v1.SetVolumeRequest{Volume: d.Volume, Tags: map[string]string{importingTag: "", importedTag: d.Source}}
		if _, err := kit.Call(ctx, g.v.Client, g.v.Volumes.Set, q); err != nil {
			return err
		}
	}
	g.report.CutOver = durationpb.New(time.Since(begin))
	return g.writeGroup(ctx)
}

func (g *guestImport) adapt(ctx context.Context) error {
	macs := make([]string, len(g.networks))
	for i, card := range g.networks {
		_, rest, _ := strings.Cut(strings.ToLower(card), "mac=")
		macs[i], _, _ = strings.Cut(rest, ",")
	}
	boot, err := g.MakeBootable(ctx, macs)
	for i, mac := range boot.MACs {
		if mac != macs[i] {
			g.networks[i] += ",mac=" + mac
		}
	}
	if boot.UEFI && !g.sets("Firmware") {
		boot.Warnings = append(boot.Warnings, "the disk has an EFI partition; if it boots by UEFI, set Firmware: "+
			"uefi, and make its StateVolume with holdfast guest state create "+g.report.Disks[0].Volume)
	}
	g.report.Changes, g.report.Warnings = boot.Changes, append(g.report.Warnings, boot.Warnings...)
	return err
}

// goBack after a cut-over that has failed, and say how the source is.
func (g *guestImport) goBack(ctx context.Context) string {
	if g.stop == "" {
		return "the source is unchanged"
	}
	if g.resume == "" {
		return "the services of the source may be stopped: start them again"
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Minute)
	defer cancel()
	if err := g.onSource(ctx, "--resume", g.resume); err != nil {
		return fmt.Sprintf("the services of the source are still stopped: %v", err)
	}
	return "the services of the source run again"
}

func (g *guestImport) onSource(ctx context.Context, flag, command string) error {
	if command == "" {
		return nil
	}
	if _, err := g.Disks[0].Machine.Run(ctx, command); err != nil {
		return fmt.Errorf("the command of %s has failed: %w", flag, err)
	}
	return nil
}
