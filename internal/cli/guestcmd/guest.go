package guestcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/agents/guest"
)

func Command(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{Use: "guest", Short: "Import virtual machines, or create them from templates"},
		guestImportCommand(a), guestRevertCommand(a), guestCreateCommand(a), stateCommand(a))
}

// newGuest is a virtual machine that a command is making.
type newGuest struct {
	a      *kit.App
	c      *kit.Client
	v      *kit.VolumeClient
	report v1.GuestReport

	memory, file              string
	cpus                      uint
	networks, nodes, settings []string
	start                     bool
	// processor and stateVolume are what the command has chosen itself.
	processor, stateVolume string
}

// command completes c with the flags that describe the guest, and prints the report after f.
func (g *newGuest) command(c *cobra.Command, f func(context.Context) error) *cobra.Command {
	flags := c.Flags()
	flags.StringVar(&g.memory, "memory", "2G", "memory of the guest")
	flags.UintVar(&g.cpus, "cpus", 1, "processors of the guest")
	flags.StringArrayVar(&g.networks, "network", nil, "a network card, such as bridge=br0; may be repeated")
	flags.StringSliceVar(&g.nodes, "nodes", nil, "nodes that may run the guest (default: all that use volumes)")
	flags.StringArrayVar(&g.settings, "set", nil, "another attribute of type VirtualMachine, as NAME=VALUE")
	flags.StringVar(&g.file, "out", "", "new file for the configuration of its group (default NAME.yaml)")
	flags.BoolVar(&g.start, "start", false, "also apply that configuration, which starts the guest")
	c.Args, c.ValidArgsFunction = kit.Args(1, 1), cobra.NoFileCompletions
	c.RunE = g.a.WithClient(func(ctx context.Context, c *kit.Client, args []string) (err error) {
		g.c, g.report.Guest, g.file = c, args[0], cmp.Or(g.file, args[0]+".yaml")
		if g.v, err = g.a.DialVolumes(); err != nil {
			return err
		}
		if err := f(ctx); err != nil {
			return err
		}
		return g.a.Show("guest/1", &g.report, g.write)
	})
	return g.a.WithOutput(c)
}

// request that adds the guest's group to the cluster as it is now.
func (g *newGuest) request(ctx context.Context) (*v1.ApplyRequest, error) {
	m, err := kit.Call(ctx, g.c, g.c.Config.Export, &v1.ExportRequest{HideSecrets: true})
	if err != nil {
		return nil, err
	}
	var disks []string
	for _, d := range g.report.Disks {
		disks = append(disks, d.Volume)
	}
	name, nodes := g.report.Guest, kit.NamesOf(m.Configuration.Nodes)
	a := map[string]string{"Memory": g.memory, "CPUs": strconv.Itoa(int(g.cpus)), "Volumes": strings.Join(disks, " ")}
	if len(g.networks) > 0 {
		a["Networks"] = strings.Join(g.networks, " ")
	}
	if g.processor != "" {
		a["CPUModel"] = g.processor
	}
	if g.stateVolume != "" {
		a["StateVolume"] = g.stateVolume
	}
	for _, s := range g.settings {
		key, value, ok := strings.Cut(s, "=")
		if !ok || a[key] != "" {
			return nil, kit.Usage("--set %s: write NAME=VALUE, for an attribute that no other flag sets", s)
		}
		a[key] = value
	}
	group := &v1.Group{Name: name, Resources: []*v1.Resource{{Name: name, Type: "VirtualMachine", Attributes: a}}}
	for _, other := range m.Configuration.Groups {
		if why := clash(other, name, disks); why != "" {
			return nil, &kit.Failure{Code: errcode.Conflict, Message: why, Next: "choose another name"}
		}
		if slices.ContainsFunc(other.Resources, func(r *v1.Resource) bool { return r.Type == "CVMCluster" }) {
			nodes, group.DependsOn = other.SystemList, []*v1.GroupDependency{
				{Group: other.Name, Location: v1.GroupDependency_LOCAL, Rigidity: v1.GroupDependency_SOFT}}
		}
	}
	if len(g.nodes) > 0 {
		nodes = g.nodes
	}
	group.SystemList, group.AutoStartList = nodes, nodes
	documents := &v1.Configuration{Groups: []*v1.Group{group}}
	return &v1.ApplyRequest{Documents: documents, BaseRevision: m.Configuration.Revision}, nil
}

// clash says why a group is in the way of a new guest with these volumes; empty: it is not.
func clash(other *v1.Group, name string, disks []string) string {
	if other.Name == name {
		return "there is a group " + name + " already"
	}
	for _, r := range other.Resources {
		for volume := range strings.FieldsSeq(r.Attributes["Volumes"]) {
			if slices.Contains(disks, volume) {
				return "group " + other.Name + " uses volume " + volume
			}
		}
	}
	return ""
}

// check what can be known before anything is made, and return the volumes that the disk group has.
func (g *newGuest) check(ctx context.Context, diskGroup string) ([]*v1.VolumeInfo, error) {
	g.planState()
	group, err := g.checkGroup(ctx)
	if err != nil && g.stateVolume != "" {
		group, err = g.checkWithoutState(ctx, err)
	}
	if err != nil {
		return nil, err
	}
	if err := g.checkHere(ctx, group); err != nil {
		return nil, err
	}
	g.planProcessor(ctx, group.SystemList)
	if _, err := os.Lstat(g.file); err == nil || unix.Access(filepath.Dir(g.file), unix.W_OK) != nil {
		return nil, kit.Usage("%s exists already, or can't be written; name another file with --out", g.file)
	}
	m, err := kit.Call(ctx, g.v.Client, g.v.Groups.Show, &v1.ShowDiskGroupRequest{Name: diskGroup})
	if err == nil && !m.Group.Shared {
		return nil, notShared(diskGroup)
	}
	return m.GetVolumes(), err
}

func notShared(diskGroup string) error {
	return &kit.Failure{Code: errcode.Invalid, Message: "only this node has disk group " + diskGroup,
		Next: "guests need a shared one: holdfast dg create --shared"}
}

// checkGroup has the cluster judge the guest's group, and returns that.
func (g *newGuest) checkGroup(ctx context.Context) (*v1.Group, error) {
	q, err := g.request(ctx)
	if err != nil {
		return nil, err
	}
	q.DryRun = true
	_, err = kit.Call(ctx, g.c, g.c.Config.Apply, q)
	return q.Documents.Groups[0], err
}

// checkWithoutState goes on if only the state volume was refused, as it is during an upgrade.
func (g *newGuest) checkWithoutState(ctx context.Context, refusal error) (*v1.Group, error) {
	g.stateVolume = ""
	group, err := g.checkGroup(ctx)
	if err != nil {
		return nil, refusal
	}
	g.report.Warnings = append(g.report.Warnings, "the guest will lose its UEFI variables at each power-off, since "+
		"the cluster refuses a StateVolume: "+strings.Join(kit.FailureOf(refusal).Faults, "; "))
	return group, nil
}

// checkHere finds what this node lacks to run the guest, before a source is stopped for it. The cluster can ask its
// other nodes only once it has the group.
func (g *newGuest) checkHere(ctx context.Context, group *v1.Group) error {
	m, err := kit.Call(ctx, g.v.Client, g.v.Groups.ShowCluster, &v1.ShowVolumeClusterRequest{})
	if err != nil || !slices.Contains(group.SystemList, m.Node) {
		return err
	}
	for _, lack := range guest.MachineLacks(ctx, group.Resources[0]) {
		text := fmt.Sprintf("the guest could not start on %s: %v", m.Node, lack)
		if g.start {
			return &kit.Failure{Code: errcode.Conflict, Message: text,
				Next: "repair that, or leave this node out of --nodes"}
		}
		g.report.Warnings = append(g.report.Warnings, text)
	}
	return nil
}

func (g *newGuest) writeGroup(ctx context.Context) error {
	q, err := g.request(ctx)
	if err != nil {
		return err
	}
	g.report.State, g.report.File, g.report.NextStep = "ready", g.file, "start it: holdfast apply -f "+g.file
	return atomicfile.Write(g.file, config.Export(q.Documents), 0o644)
}

// apply the group, if that was asked for.
func (g *newGuest) apply(ctx context.Context) error {
	if !g.start {
		return nil
	}
	q, err := g.request(ctx)
	if err == nil {
		_, err = kit.Call(ctx, g.c, g.c.Config.Apply, q)
	}
	if err != nil {
		return withNext(err, "the guest is complete; "+g.report.NextStep)
	}
	g.report.State, g.report.NextStep = "applied", "watch it start: holdfast group show "+g.report.Guest
	return nil
}

// withNext adds to what an error tells people to do.
func withNext(err error, next string) error {
	f := *kit.FailureOf(err)
	f.Code, f.Next = cmp.Or(f.Code, errcode.Failed), strings.TrimPrefix(f.Next+"; "+next, "; ")
	return &f
}

// open a volume for this process alone, until release.
func (g *newGuest) open(ctx context.Context, volume string) (_ *os.File, release func() error, err error) {
	m, err := kit.Call(ctx, g.v.Client, g.v.Volumes.Attach, &v1.AttachVolumeRequest{Volume: volume, Here: true})
	if err != nil {
		return nil, nil, err
	}
	f, err := os.OpenFile(m.Device, os.O_RDWR|unix.O_EXCL, 0)
	if err != nil {
		return nil, nil, withNext(err, "holdfast volume show "+volume+" says whether it is in use")
	}
	return f, func() error {
		closed, q := cmp.Or(f.Sync(), f.Close()), &v1.DetachVolumeRequest{Volume: volume, Here: true}
		_, err := kit.Call(context.WithoutCancel(ctx), g.v.Client, g.v.Volumes.Detach, q)
		return cmp.Or(closed, err)
	}, nil
}

func (g *newGuest) write(w io.Writer) {
	rows := [][]string{{"SOURCE", "VOLUME", "SIZE", "COPIED IN EACH PASS"}}
	for _, d := range g.report.Disks {
		var passes []string
		for _, n := range d.Passes {
			passes = append(passes, kit.Size(n))
		}
		rows = append(rows, []string{d.Source, d.Volume, kit.Size(d.Size), strings.Join(passes, ", ")})
	}
	kit.Table(w, rows...)
	fmt.Fprintln(w)
	lines := [][2]string{{"State", g.report.State}, {"Cut-over", kit.Span(g.report.CutOver)}, {"Group", g.report.File}}
	for _, text := range g.report.Changes {
		lines = append(lines, [2]string{"Changed", text})
	}
	for _, text := range g.report.Warnings {
		lines = append(lines, [2]string{"Warning", text})
	}
	kit.Pairs(w, append(lines, [2]string{"Next", g.report.NextStep})...)
}
