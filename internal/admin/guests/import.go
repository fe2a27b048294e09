// Package guests imports a machine as a guest, and goes back to it. Both use the administrator's files and SSH keys.
package guests

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/guest/p2v"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/guestops"
	"github.com/holdfast-ha/holdfast/internal/node/operation/volumeops"
)

// Options of an import, as the flags of holdfast guest import describe them.
type Options struct {
	From, SSHOptions   []string
	DiskGroup          string
	Stop, Resume, Halt string
	Mirrors            uint32
	CutOver, AsIs      bool
	// File gets the guest's group.
	File string
}

type guestImport struct {
	guestops.Draft
	p2v.Import
	Options
	progress admin.Progress
}

// Import copies disks into volumes, or what has changed since its last run.
func Import(ctx context.Context, s admin.Session, guest *v1.NewGuest, o Options) (*v1.GuestReport, error) {
	report := &v1.GuestReport{Guest: guest.GetName()}
	draft := guestops.Draft{Cluster: s.Cluster, Volumes: s.Volumes, NewGuest: guest, Report: report}
	return report, (&guestImport{Draft: draft, Options: o, progress: s.Progress}).run(ctx)
}

func (g *guestImport) checkFlags() error {
	if len(g.From) == 0 || g.DiskGroup == "" {
		return failure.Usage("name the source with --from, and a disk group with --dg")
	}
	switch remote := strings.HasPrefix(g.From[0], "ssh://"); {
	case !g.CutOver && (g.Start || g.Stop+g.Resume+g.Halt != ""):
		return failure.Usage("--stop, --resume, --halt and --start need --cut-over")
	case remote && g.CutOver && g.Stop == "":
		return failure.Usage(
			"name the command that stops the source's services with --stop: later writes would be lost")
	case remote && g.Start && g.Halt == "":
		return failure.Usage(
			"name the command that shuts the source down with --halt: the guest takes over its addresses")
	}
	return nil
}

func (g *guestImport) run(ctx context.Context) error {
	if err := g.checkFlags(); err != nil {
		return err
	}
	for i, text := range g.From {
		s, err := p2v.Open(ctx, text, g.SSHOptions)
		if err != nil {
			return &failure.Error{Code: errcode.BadRequest, Message: err.Error()}
		}
		defer s.Close()
		unfit := func(d *p2v.Disk) bool { return d.Name == s.Name || d.Machine.Host != s.Machine.Host }
		if slices.ContainsFunc(g.Disks, unfit) {
			return failure.Usage("--from %s: name different disks of one machine", text)
		}
		volume := g.DiskGroup + "/" + g.Report.Guest
		if i > 0 {
			volume += fmt.Sprint("-disk", i+1)
		}
		g.Disks = append(g.Disks, &p2v.Disk{Source: s})
		g.Report.Disks = append(g.Report.Disks, &v1.GuestDiskReport{Source: s.Name, Volume: volume, Size: s.Size})
	}
	if err := g.makeVolumes(ctx); err != nil {
		return err
	}
	if err := g.transfer(ctx); err != nil || !g.CutOver {
		return err
	}
	if host := g.Disks[0].Machine.Host; host != "" && g.Halt == "" {
		g.Report.NextStep = "shut " + host + " down, then " + g.Report.NextStep
	}
	if err := g.onSource(ctx, "--halt", g.Halt); err != nil {
		return failure.WithNext(err, "the guest is complete; make sure that the source is off, then "+g.Report.NextStep)
	}
	if !g.Start {
		return nil
	}
	if err := g.Apply(ctx); err != nil {
		return failure.WithNext(err, "the guest is complete; "+g.Report.NextStep)
	}
	g.Applied()
	return nil
}

// makeVolumes that an earlier run has not made: all of them or none.
func (g *guestImport) makeVolumes(ctx context.Context) error {
	have, err := g.Check(ctx, g.DiskGroup)
	if err != nil {
		return err
	}
	if err := CheckFile(g.File); err != nil {
		return err
	}
	var made []string
	for _, d := range g.Report.Disks {
		_, name, _ := strings.Cut(d.Volume, "/")
		if i := slices.Index(named.Names(have), name); i >= 0 {
			err = mayOverwrite(have[i], d)
		} else if err = operation.Tell(ctx, g.Volumes, &v1.CreateVolumeRequest{
			Group: g.DiskGroup, Name: name, Size: d.Size, Rules: &v1.VolumeRules{Mirrors: g.Mirrors},
			Tags: map[string]string{guestops.ImportingTag: d.Source},
		}); err == nil {
			made = append(made, d.Volume)
		}
		if err != nil {
			return volumeops.Undo(ctx, g.Volumes, err, made...)
		}
	}
	if g.StateVolume == "" || !g.CutOver {
		return nil
	}
	err = operation.Tell(ctx, g.Cluster,
		&v1.CreateGuestStateRequest{Disk: g.Report.Disks[0].Volume, Mirrors: g.Mirrors})
	if named.Find(have, path.Base(g.StateVolume)) == nil {
		made = append(made, g.StateVolume)
	}
	if err != nil {
		return volumeops.Undo(ctx, g.Volumes, err, made...)
	}
	return nil
}

func mayOverwrite(v *v1.VolumeInfo, d *v1.GuestDiskReport) error {
	switch {
	case v.Tags[guestops.ImportingTag] != d.Source:
		return &failure.Error{Code: errcode.Conflict, Next: "choose another name, or delete the volume",
			Message: fmt.Sprintf("volume %s exists, and is not an unfinished import of %s", d.Volume, d.Source)}
	case v.Size < d.Size:
		return &failure.Error{Code: errcode.Conflict, Message: d.Source + " has grown",
			Next: fmt.Sprintf("holdfast volume resize %s %d", d.Volume, d.Size)}
	}
	return nil
}

// transfer is all that needs the volumes open.
func (g *guestImport) transfer(ctx context.Context) (err error) {
	for i, d := range g.Disks {
		var release func() error
		if d.Target, release, err = g.open(ctx, g.Report.Disks[i].Volume); err != nil {
			return err
		}
		defer func() { g.Report.Disks[i].Passes, err = d.Passes, cmp.Or(err, release()) }()
	}
	p, shown := g.progress, time.Time{}
	defer p.End()
	g.Progress = func(d *p2v.Disk, done int64) {
		if time.Since(shown) > time.Second {
			p.Show(fmt.Sprintf("pass %d: %d %% of %s, %s", len(d.Passes)+1, 100*done/d.Size, human.Size(d.Size),
				d.Name))
			shown = time.Now()
		}
	}
	if _, err := g.Copy(ctx); err != nil {
		return failure.WithNext(err, "repeat the command to continue")
	}
	g.Report.State, g.Report.NextStep = "copied", "repeat the command to copy changes, and add --cut-over to finish"
	if !g.CutOver {
		return nil
	}
	if err := g.finish(ctx, p); err != nil {
		return failure.WithNext(err, g.goBack(ctx))
	}
	return nil
}

// finish is the cut-over.
func (g *guestImport) finish(ctx context.Context, p admin.Progress) error {
	begin := time.Now()
	if err := g.onSource(ctx, "--stop", g.Stop); err != nil {
		return err
	}
	if err := g.Finish(ctx); err != nil {
		return err
	}
	if !g.AsIs {
		p.Show("making the copy boot")
		if err := g.adapt(ctx); err != nil {
			return failure.WithNext(err, "--as-is leaves the copy unchanged")
		}
	}
	// From here on a guest may run, so the tags change before anything exists that starts one.
	for _, d := range g.Report.Disks {
		q := &v1.SetVolumeRequest{Volume: d.Volume,
			Tags: map[string]string{guestops.ImportingTag: "", guestops.ImportedTag: d.Source}}
		if err := operation.Tell(ctx, g.Volumes, q); err != nil {
			return err
		}
	}
	g.Report.CutOver = durationpb.New(time.Since(begin))
	change, err := g.Request(ctx)
	if err != nil {
		return err
	}
	g.Report.State, g.Report.NextStep = "ready", ""
	return WriteGroup(g.File, change.Documents, g.Report)
}

func (g *guestImport) adapt(ctx context.Context) error {
	macs := make([]string, len(g.Networks))
	for i, card := range g.Networks {
		_, rest, _ := strings.Cut(strings.ToLower(card), "mac=")
		macs[i], _, _ = strings.Cut(rest, ",")
	}
	boot, err := g.MakeBootable(ctx, macs)
	for i, mac := range boot.MACs {
		if mac != macs[i] {
			g.Networks[i] += ",mac=" + mac
		}
	}
	if boot.UEFI && !g.Sets("Firmware") {
		boot.Warnings = append(boot.Warnings, "the disk has an EFI partition; if it boots by UEFI, set Firmware: "+
			"uefi, and make its StateVolume with holdfast guest state create "+g.Report.Disks[0].Volume)
	}
	g.Report.Changes, g.Report.Warnings = boot.Changes, append(g.Report.Warnings, boot.Warnings...)
	return err
}

// goBack after a cut-over that has failed, and say how the source is.
func (g *guestImport) goBack(ctx context.Context) string {
	if g.Stop == "" {
		return "the source is unchanged"
	}
	if g.Resume == "" {
		return "the services of the source may be stopped: start them again"
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Minute)
	defer cancel()
	if err := g.onSource(ctx, "--resume", g.Resume); err != nil {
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

// open a volume for this process alone, until release.
func (g *guestImport) open(ctx context.Context, volume string) (_ *os.File, release func() error, err error) {
	m, err := operation.Ask[v1.AttachVolumeResponse](ctx, g.Volumes,
		&v1.AttachVolumeRequest{Volume: volume, Here: true})
	if err != nil {
		return nil, nil, err
	}
	f, err := os.OpenFile(m.Device, os.O_RDWR|unix.O_EXCL, 0)
	if err != nil {
		return nil, nil, failure.WithNext(err, "holdfast volume show "+volume+" says whether it is in use")
	}
	return f, func() error {
		closed, q := cmp.Or(f.Sync(), f.Close()), &v1.DetachVolumeRequest{Volume: volume, Here: true}
		err := operation.Tell(context.WithoutCancel(ctx), g.Volumes, q)
		return cmp.Or(closed, err)
	}, nil
}
