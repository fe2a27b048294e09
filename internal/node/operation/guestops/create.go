package guestops

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/operation/volumeops"
)

// Create makes a guest from a template.
var Create = operation.Define("guest-create", planCreation).OnItsNode()

type creation struct {
	Draft
	e        *operation.Env
	q        *v1.CreateGuestRequest
	template *v1.VolumeInfo
	// disk is GROUP/NAME.
	disk string
	seed volumeops.Fresh
	// result shares its report with the draft.
	result *v1.CreatedGuest
	// ownsState: no volume had the name of the state volume before this run.
	ownsState bool
}

func planCreation(ctx context.Context, e *operation.Env, q *v1.CreateGuestRequest) (*operation.Plan, error) {
	if q.GetTemplate() == "" || q.GetGuest() == nil {
		return nil, failure.Usage("name the guest, and its template with --from")
	}
	g := &creation{Draft: Draft{Cluster: e.Cluster, Volumes: e.Volumes, NewGuest: q.Guest}, e: e, q: q}
	if err := g.findTemplate(ctx); err != nil {
		return nil, err
	}
	if !e.Begun("volumes") {
		if err := g.choose(ctx); err != nil {
			return nil, err
		}
	}
	if err := g.keepChoices(); err != nil {
		return nil, err
	}
	p := &operation.Plan{Title: "create the guest " + g.Name, Lock: "guest/" + g.Name, Preview: g.result}
	p.Step("volumes", "make its volumes", g.makeVolumes)
	p.Step("finish", "mark them as complete", g.finish)
	if g.Start {
		p.Step("apply", "add its group", g.start)
	}
	if !q.Linked {
		p.Step("separate", "copy the template", g.separate)
	}
	return p, nil
}

func (g *creation) findTemplate(ctx context.Context) (err error) {
	if g.template, err = (volumeops.Volume{Vold: g.Volumes, Name: g.q.Template}).Info(ctx); err != nil {
		return err
	}
	if g.template.Tags[ImportingTag] != "" {
		return &failure.Error{Code: errcode.Invalid, Message: "the import of " + g.q.Template + " is not finished",
			Next: "finish it: holdfast guest import --cut-over"}
	}
	g.disk = g.template.Group + "/" + g.Name
	g.seed = volumeops.NewFresh(g.e, g.disk+"-seed")
	return nil
}

func (g *creation) seedRequest(dry bool) *v1.WriteSeedRequest {
	hostname := strings.ReplaceAll(g.Name, "_", "-")
	return &v1.WriteSeedRequest{Volume: g.seed.Name, Hostname: hostname, Seed: g.q.Seed, DryRun: dry}
}

// choose the guest's hardware, and check that its names are free.
func (g *creation) choose(ctx context.Context) error {
	seed, err := operation.Ask[v1.ContentResponse](ctx, g.Cluster, g.seedRequest(true))
	if err != nil {
		return err
	}
	g.Report = &v1.GuestReport{Guest: g.Name, State: "ready", Disks: []*v1.GuestDiskReport{
		{Source: g.template.Group + "/" + g.template.Name, Volume: g.disk, Size: g.template.Size},
		{Source: "cloud-init", Volume: g.seed.Name, Size: seed.GetSize()},
	}}
	have, err := g.Check(ctx, g.template.Group)
	if err != nil {
		return err
	}
	snapshot, err := volumeops.SnapshotInfo(ctx, g.Volumes, g.template.Group, g.Name)
	if err != nil {
		return err
	}
	if snapshot != nil || named.Find(have, g.Name) != nil {
		return failure.Conflict("volume %s exists", g.disk).Then("choose another name")
	}
	_, err = volumeops.Volume{Vold: g.Volumes, Name: g.disk + nvram.Suffix}.Info(ctx)
	if g.ownsState = operation.HasCode(err, errcode.NotFound); err != nil && !g.ownsState {
		return err
	}
	change, err := g.Request(ctx)
	g.result = &v1.CreatedGuest{Report: g.Report, Documents: change.GetDocuments()}
	return err
}

// keepChoices records those of the first plan, and gives them to a later one.
func (g *creation) keepChoices() error {
	g.StateVolume = g.e.Remember("state volume", g.StateVolume)
	g.processor = g.e.Remember("processor", g.processor)
	g.ownsState = g.e.Remember("owns state", strconv.FormatBool(g.ownsState)) == "true"
	text, err := protojson.Marshal(g.result)
	if err != nil {
		return err
	}
	g.result = &v1.CreatedGuest{}
	err = protojson.Unmarshal([]byte(g.e.Remember("result", string(text))), g.result)
	g.Report = g.result.Report
	return err
}

// makeVolumes makes all of them or none.
func (g *creation) makeVolumes(ctx context.Context) error {
	mirrors, err := volumeops.MirrorsOf(ctx, g.Volumes, g.template)
	if err != nil {
		return err
	}
	// The guest does not start without its seed, which therefore has as many copies.
	return g.seed.Make(ctx, g.Report.Disks[1].Size, mirrors, func() error {
		if err := operation.Tell(ctx, g.Cluster, g.seedRequest(false)); err != nil {
			return err
		}
		if err := g.clone(ctx); err != nil {
			return err
		}
		err := g.makeState(ctx, mirrors)
		if volumeops.IsFinal(ctx, err) {
			return volumeops.Undo(ctx, g.Volumes, err, g.ownVolumes()...)
		}
		return err
	})
}

// ownVolumes are the disk, and the state volume if this run may have made one.
func (g *creation) ownVolumes() []string {
	if g.ownsState {
		return []string{g.disk, g.disk + nvram.Suffix}
	}
	return []string{g.disk}
}

func (g *creation) snapshot(ctx context.Context, volume string) (*v1.SnapshotInfo, error) {
	return volumeops.SnapshotInfo(ctx, g.Volumes, g.template.Group, path.Base(volume))
}

// clone the template, and with it its state volume if it has one.
func (g *creation) clone(ctx context.Context) error {
	source := g.template.Name
	if g.e.Resumed() {
		if made, err := g.snapshot(ctx, g.disk); err != nil || made.GetSource() == source {
			return err
		}
	}
	return operation.Tell(ctx, g.Volumes, &v1.CreateSnapshotsRequest{
		Group: g.template.Group, Kind: human.Either(g.q.Linked, "space-optimised", "full"),
		Names: map[string]string{source: g.Name}, Sources: &v1.SnapshotSources{Volumes: []string{source}},
	})
}

func (g *creation) makeState(ctx context.Context, mirrors uint32) error {
	if g.StateVolume == "" {
		return nil
	}
	if cloned, err := g.snapshot(ctx, g.StateVolume); err != nil || cloned != nil && g.ownsState {
		return err
	}
	g.e.Remember("warning", g.q.Template+" has no state volume of the same moment, so the guest begins with new "+
		"UEFI variables and, if it has one, a new TPM")
	return operation.Tell(ctx, g.Cluster, &v1.CreateGuestStateRequest{Disk: g.disk, Mirrors: mirrors})
}

// conclude gives the caller the guest's group, also if a later step fails.
func (g *creation) conclude() {
	if warning := g.e.Remember("warning", ""); warning != "" && !slices.Contains(g.Report.Warnings, warning) {
		g.Report.Warnings = append(g.Report.Warnings, warning)
	}
	g.e.Conclude(g.result, "guest %s is %s", g.Name, g.Report.State)
}

func (g *creation) finish(ctx context.Context) error {
	g.conclude()
	return g.seed.Finish(ctx)
}

func (g *creation) start(ctx context.Context) error {
	m, err := operation.Ask[v1.ExportResponse](ctx, g.Cluster, &v1.ExportRequest{HideSecrets: true})
	if err != nil {
		return err
	}
	there := named.Find(m.GetConfiguration().GetGroups(), g.Name)
	volumes := named.Find(there.GetResources(), g.Name).GetAttributes()["Volumes"]
	if !slices.Contains(strings.Fields(volumes), g.disk) { // else an earlier attempt has applied it
		if err := g.Apply(ctx); err != nil {
			return failure.WithNext(err, "the guest is complete; apply its group to start it")
		}
	}
	g.Applied()
	g.conclude()
	return nil
}

// separate the clones from the template, once they are filled.
func (g *creation) separate(ctx context.Context) error {
	for _, volume := range g.ownVolumes() {
		err := g.e.Until(ctx, func() (bool, error) {
			clone, err := g.snapshot(ctx, volume)
			if clone == nil {
				return true, err
			}
			if clone.GetState() == states.SnapshotFilling {
				g.e.Show(fmt.Sprintf("copying the template: %s left", human.Size(clone.Left)))
				return false, nil
			}
			q := &v1.DissociateSnapshotsRequest{Group: clone.Group, Snapshots: []string{clone.Name}}
			return true, operation.Tell(ctx, g.Volumes, q)
		})
		if err != nil {
			return failure.WithNext(err, "the guest exists, but needs its template until you have run "+
				"holdfast snapshot dissociate for "+volume+" and any state volume")
		}
	}
	return nil
}
