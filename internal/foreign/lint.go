package foreign

import (
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/agents/storage"
)

var (
	neverMounted = Severe.Topic("Holdfast does not mount this file system on several nodes at once: that would "+
		"destroy it on a shared disk", "Each node mounted a device of this name",
		"If each node has its own device, set OwnDevice: true on a Mount resource (a package has no such key). "+
			"Else use a cluster file system. Then run holdfast group unfreeze")
	oldDevice = Warning.Topic("This still names a device in /dev/vx, which goes away with VxVM",
		"A program used the volume directly", "Write /dev/holdfast/GROUP/VOLUME, also in the program's own files")
)

// lint reports what apply would note about the imported objects.
func (d *Draft) lint(merged *v1.Configuration, types []*v1.ResourceType) {
	if d.Base == nil && len(merged.GetNodes()) == 2 {
		d.Report.Add(d.first, "cluster", "", twoNodes)
	}
	mountsApart := map[string]bool{}
	together := func(r *v1.Resource) []error {
		errs := storage.Together(r)
		for _, err := range errs {
			mountsApart[err.Error()] = true
		}
		return errs
	}
	for _, f := range config.Lint(merged, types, together) {
		object, rest, _ := strings.Cut(f.Path, ", ")
		if _, imported := d.origins[object]; !imported {
			continue
		}
		t := Warning.Topic("holdfast apply will warn: "+f.Problem, "", f.Fix)
		switch {
		case rest == "takeover":
			t, rest = unfenced, ""
		case mountsApart[f.Problem] && d.NoOldCluster: // apply takes it too
			t = Warning.Topic(f.Problem, "", "")
		case mountsApart[f.Problem]:
			t = neverMounted
			_, group, _ := strings.Cut(object, " ")
			d.Hold(group, "it can't mount a file system")
		case f.Choice: // it was just as true of the old cluster
			t.Severity = Note
		}
		d.Report.Add(d.origin(f.Path), object, rest, t)
	}
}

// reportOldDevices finds the volumes of VxVM in commands and other attributes.
func (d *Draft) reportOldDevices() {
	const dir = "/dev/vx/"
	for _, g := range d.Config.Groups {
		if p := g.GetPackage(); strings.Contains(p.String(), dir) {
			at := protoyaml.Object("package", g.Name).String()
			d.Report.Add(d.origin(at), at, "", oldDevice)
			continue
		}
		for _, r := range g.Resources {
			if at := protoyaml.Object("group", g.Name).Object("resource", r.Name); strings.Contains(r.String(), dir) {
				d.Report.Add(d.origin(at.String()), "resource "+r.Name, "", oldDevice)
			}
		}
	}
	for _, s := range d.Result.Scripts {
		if strings.Contains(s.Text, dir) {
			d.Report.Add(d.first, "script "+s.Path, "", oldDevice)
		}
	}
}
