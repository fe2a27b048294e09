// Package guestops makes virtual machines.
package guestops

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/named"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// Tags of a volume that name its source. An import overwrites only a volume that is still being imported.
const (
	ImportingTag = "importing-from"
	ImportedTag  = "imported-from"
)

// A Draft is a virtual machine that is being made.
type Draft struct {
	Cluster, Volumes operation.Daemon
	*v1.NewGuest
	Report *v1.GuestReport
	// StateVolume and processor are what Check has chosen.
	StateVolume, processor string
}

// Apply its group, which starts it.
func (g *Draft) Apply(ctx context.Context) error {
	q, err := g.Request(ctx)
	if err != nil {
		return err
	}
	return operation.Tell(ctx, g.Cluster, q)
}

// Applied notes in the report that the cluster has its group.
func (g *Draft) Applied() {
	g.Report.State, g.Report.NextStep = "applied", "watch it start: holdfast group show "+g.Name
}

// Request that adds the guest's group to the cluster as it is now.
func (g *Draft) Request(ctx context.Context) (*v1.ApplyRequest, error) {
	m, err := operation.Ask[v1.ExportResponse](ctx, g.Cluster, &v1.ExportRequest{HideSecrets: true})
	if err != nil {
		return nil, err
	}
	var disks []string
	for _, d := range g.Report.Disks {
		disks = append(disks, d.Volume)
	}
	name, nodes := g.Report.Guest, named.Names(m.Configuration.Nodes)
	a := map[string]string{"Memory": g.Memory, "CPUs": strconv.Itoa(int(g.Cpus)), "Volumes": strings.Join(disks, " ")}
	if len(g.Networks) > 0 {
		a["Networks"] = strings.Join(g.Networks, " ")
	}
	if g.processor != "" {
		a["CPUModel"] = g.processor
	}
	if g.StateVolume != "" {
		a["StateVolume"] = g.StateVolume
	}
	for _, s := range g.Settings {
		key, value, ok := strings.Cut(s, "=")
		if !ok || a[key] != "" {
			return nil, failure.Usage("--set %s: write NAME=VALUE, for an attribute that no other flag sets", s)
		}
		a[key] = value
	}
	group := &v1.Group{Name: name, Resources: []*v1.Resource{{Name: name, Type: "VirtualMachine", Attributes: a}}}
	for _, other := range m.Configuration.Groups {
		if why := clash(other, name, disks); why != "" {
			return nil, &failure.Error{Code: errcode.Conflict, Message: why, Next: "choose another name"}
		}
		if slices.ContainsFunc(other.Resources, func(r *v1.Resource) bool { return r.Type == "CVMCluster" }) {
			nodes, group.DependsOn = other.SystemList, []*v1.GroupDependency{
				{Group: other.Name, Location: v1.GroupDependency_LOCAL, Rigidity: v1.GroupDependency_SOFT}}
		}
	}
	if len(g.Nodes) > 0 {
		nodes = g.Nodes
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

// Check what can be known before anything is made, and return the volumes that the disk group has.
func (g *Draft) Check(ctx context.Context, diskGroup string) ([]*v1.VolumeInfo, error) {
	g.planState()
	group, err := g.checkGroup(ctx)
	if err != nil && g.StateVolume != "" && !operation.Unanswered(err) {
		group, err = g.checkWithoutState(ctx, err)
	}
	if err != nil {
		return nil, err
	}
	if err := g.checkHere(ctx, group); err != nil {
		return nil, err
	}
	g.planProcessor(ctx, group.SystemList)
	m, err := operation.Ask[v1.ShowDiskGroupResponse](ctx, g.Volumes, &v1.ShowDiskGroupRequest{Name: diskGroup})
	if err == nil && !m.Group.Shared {
		return nil, NotShared(diskGroup)
	}
	return m.GetVolumes(), err
}

// NotShared refuses a disk group that only one node has.
func NotShared(diskGroup string) error {
	return &failure.Error{Code: errcode.Invalid, Message: "only this node has disk group " + diskGroup,
		Next: "guests need a shared one: holdfast dg create --shared"}
}

// checkGroup has the cluster judge the guest's group, and returns that.
func (g *Draft) checkGroup(ctx context.Context) (*v1.Group, error) {
	q, err := g.Request(ctx)
	if err != nil {
		return nil, err
	}
	q.DryRun = true
	err = operation.Tell(ctx, g.Cluster, q)
	return q.Documents.Groups[0], err
}

// checkWithoutState goes on if only the state volume was refused, as it is during an upgrade.
func (g *Draft) checkWithoutState(ctx context.Context, refusal error) (*v1.Group, error) {
	g.StateVolume = ""
	group, err := g.checkGroup(ctx)
	if err != nil {
		return nil, refusal
	}
	g.Report.Warnings = append(g.Report.Warnings, "the guest will lose its UEFI variables at each power-off, since "+
		"the cluster refuses a StateVolume: "+strings.Join(failure.Of(refusal).Faults, "; "))
	return group, nil
}

// checkHere finds what this node lacks to run the guest, before a source is stopped for it. The cluster can ask its
// other nodes only once it has the group.
func (g *Draft) checkHere(ctx context.Context, group *v1.Group) error {
	m, err := operation.Ask[v1.ShowVolumeClusterResponse](ctx, g.Volumes, &v1.ShowVolumeClusterRequest{})
	if err != nil || !slices.Contains(group.SystemList, m.Node) {
		return err
	}
	here, err := operation.Ask[v1.CheckGuestResponse](ctx, g.Cluster, &v1.CheckGuestRequest{Guest: group.Resources[0]})
	if err != nil {
		return err
	}
	for _, lack := range here.GetLacks() {
		text := fmt.Sprintf("the guest could not start on %s: %v", m.Node, lack)
		if g.Start {
			return &failure.Error{Code: errcode.Conflict, Message: text,
				Next: "repair that, or leave this node out of --nodes"}
		}
		g.Report.Warnings = append(g.Report.Warnings, text)
	}
	return nil
}
