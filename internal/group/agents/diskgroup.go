package agents

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

var diskGroupKind = kind{
	typ: &v1.ResourceType{
		Name: "DiskGroup", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "A disk group of the cluster, imported on the node where its service group runs. Its volumes are served there, with a block device where they are attached. " +
			"An import keeps every other node away from the disks, also one that was only paused.",
		Attributes: []*v1.Attribute{
			{Name: "DiskGroup", Kind: text, Required: required, Description: "Its name."},
		},
		Limits: &v1.Limits{
			MonitorInterval: seconds(10), OfflineMonitorInterval: seconds(300), OnlineTimeout: seconds(120), OfflineTimeout: seconds(120),
			MonitorTimeout: seconds(30), CleanTimeout: seconds(60), OnlineWaitLimit: proto.Uint32(0),
		},
	},
	notes: "Create the disk group with `holdfast dg create --shared`. A takeover needs no power fencing, because" +
		" the disks refuse the previous node. While a disk is missing or a copy is stale, the resource has a " +
		"confidence of 50 %, and `holdfast status` says why.",
	run: runDiskGroup,
}

var volumeKind = kind{
	typ: &v1.ResourceType{
		Name: "Volume", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "A volume of a disk group that is imported on the node, as a block device: /dev/holdfast/GROUP/VOLUME.",
		Attributes: []*v1.Attribute{
			{Name: "DiskGroup", Kind: text, Required: required, Description: "Name of its disk group."},
			{Name: "Volume", Kind: text, Required: required, Description: "Its name."},
		},
		Limits: &v1.Limits{
			MonitorInterval: seconds(10), OfflineMonitorInterval: seconds(300), OnlineTimeout: seconds(60), OfflineTimeout: seconds(60),
			MonitorTimeout: seconds(30), CleanTimeout: seconds(60), OnlineWaitLimit: proto.Uint32(0),
		},
	},
	notes: "It requires the DiskGroup resource. A volume with a copy missing is online with a confidence of 50 %, and its message says why.",
	run:   runVolume,
}

// imported group; nil: it is not here.
func (v volumes) imported(ctx context.Context, name string) (*v1.DiskGroupInfo, error) {
	r, err := v.groups.List(ctx, connect.NewRequest(&v1.ListDiskGroupsRequest{Imported: true}))
	if err != nil {
		return nil, plain(err)
	}
	if i := slices.IndexFunc(r.Msg.Groups, func(g *v1.DiskGroupInfo) bool { return g.Name == name }); i >= 0 {
		return r.Msg.Groups[i], nil
	}
	return nil, nil
}

// ailing volumes go on, and the next failure may be one too many.
var ailing = map[v1.VolumeState]string{
	v1.VolumeState_VOLUME_STATE_DEGRADED: "is degraded", v1.VolumeState_VOLUME_STATE_SYNCING: "is being copied", v1.VolumeState_VOLUME_STATE_FAILED: "has failed",
}

// redundant: online, with less confidence while there are problems. Their end is noticed soon: who waits for it looks at the status.
func (h *Host) redundant(c agent.Call, problems []string) agent.Result {
	r := found(true, false, strings.Join(problems, "; "))
	if r.Confidence = 100; len(problems) > 0 {
		r.Confidence = 50
		h.monitorSoon(c)
	}
	return r
}

func (h *Host) monitorSoon(c agent.Call) {
	time.AfterFunc(time.Second, func() { h.notice(key{c.Group, c.Resource}, "") })
}

// online imports a group, and waits until it serves something: the only complete copies may be on a node that is off.
func (v volumes) online(ctx context.Context, name string) agent.Result {
	for pause := voldAgain; ; pause = min(2*pause, 10*voldAgain) {
		var refusal error
		g, err := v.imported(ctx, name)
		if g == nil {
			_, refusal = v.groups.Import(ctx, connect.NewRequest(&v1.ImportDiskGroupRequest{Group: name, Shared: true}))
			g, err = v.imported(ctx, name) // a vold that was killed meanwhile may have done it
		}
		switch {
		case g != nil:
			if err = v.unserved(ctx, name); err == nil {
				return agent.Result{}
			}
		case connect.IsWireError(refusal) && timeLeft(ctx) > 3*time.Second:
			return failed(plain(refusal)) // vold has not waited, so this does not pass
		case err != nil && !connect.IsWireError(refusal):
			return passing(failed(err)) // nobody restarts vold; the next online does
		}
		if rest(ctx, pause) {
			continue
		}
		if g != nil { // a monitor would call it online
			_ = v.deport(ctx, name, true)
		}
		return passing(failed(cmp.Or(err, plain(refusal), errors.New("this node has lost it again"))))
	}
}

func (v volumes) unserved(ctx context.Context, name string) error {
	all, err := v.volumes.List(ctx, connect.NewRequest(&v1.ListVolumesRequest{Group: name}))
	if err != nil {
		return plain(err)
	}
	return unserved(all.Msg.Volumes)
}

// unserved says why resources can't use a group yet: it serves none of the volumes that it should, or a volume lacks
// its block device.
func unserved(all []*v1.VolumeInfo) (why error) {
	if i := slices.IndexFunc(all, (*v1.VolumeInfo).GetDevicePending); i >= 0 {
		return fmt.Errorf("volume %s has no block device yet; the log of vold says why", all[i].Name)
	}
	for _, x := range all {
		if x.Role != "" { // a cache that is served helps no application
			continue
		}
		switch x.State {
		case v1.VolumeState_VOLUME_STATE_STOPPED:
		case v1.VolumeState_VOLUME_STATE_FAILED:
			why = fmt.Errorf("volume %s: %s", x.Name, strings.Join(x.Conditions, "; "))
		default:
			return nil
		}
	}
	return why
}

// lacksDisks: the group is imported without some disk, which may return.
func (v volumes) lacksDisks(ctx context.Context, name string) bool {
	g, _ := v.imported(ctx, name)
	return g.GetDisksMissing() > 0
}

// deport a group if it is here. That its lock could not be written does not matter: the next node takes it anyway.
func (v volumes) deport(ctx context.Context, name string, force bool) error {
	if g, err := v.imported(ctx, name); g == nil {
		return err
	}
	_, refusal := v.groups.Deport(ctx, connect.NewRequest(&v1.DeportDiskGroupRequest{Name: name, Force: force}))
	if refusal == nil {
		return nil
	}
	if g, err := v.imported(ctx, name); g == nil {
		return err
	}
	return plain(refusal)
}

func runDiskGroup(ctx context.Context, h *Host, c agent.Call) agent.Result {
	name, v := c.Attributes["DiskGroup"], h.volumeManager()
	if r, over := h.reachVold(ctx, c.Entry); over {
		return r
	}
	switch c.Entry {
	case agent.Online:
		return v.online(ctx, name)
	case agent.Offline, agent.Clean:
		if err := v.deport(ctx, name, c.Entry == agent.Clean); err != nil {
			return failed(err)
		}
	case agent.Monitor:
		g, err := v.imported(ctx, name)
		if err != nil {
			return failed(err)
		}
		if g == nil {
			return found(false, false, "")
		}
		problems := g.Conditions
		if all, err := v.volumes.List(ctx, connect.NewRequest(&v1.ListVolumesRequest{Group: name})); err == nil {
			for _, x := range all.Msg.Volumes {
				if how := ailing[x.State]; how != "" && x.Role != "snapshot" {
					problems = append(problems, "volume "+x.Name+" "+how)
				}
			}
		}
		return h.redundant(c, problems)
	}
	return agent.Result{}
}

func runVolume(ctx context.Context, h *Host, c agent.Call) agent.Result {
	name, v := c.Attributes["DiskGroup"]+"/"+c.Attributes["Volume"], h.volumeManager()
	if r, over := h.reachVold(ctx, c.Entry); over {
		return r
	}
	var err error
	switch c.Entry {
	case agent.Online:
		if _, err = v.volumes.Start(ctx, connect.NewRequest(&v1.StartVolumeRequest{Volume: name})); err == nil {
			_, err = v.volumes.Attach(ctx, connect.NewRequest(&v1.AttachVolumeRequest{Volume: name}))
		}
		if err != nil && v.lacksDisks(ctx, c.Attributes["DiskGroup"]) && connect.CodeOf(err) != connect.CodeNotFound {
			return passing(failed(plain(err)))
		}
	case agent.Offline, agent.Clean:
		_, err = v.volumes.Detach(ctx, connect.NewRequest(&v1.DetachVolumeRequest{Volume: name, Force: c.Entry == agent.Clean}))
		if connect.CodeOf(err) == connect.CodeNotFound {
			err = nil
		}
	case agent.Monitor:
		r, err := v.volumes.Show(ctx, connect.NewRequest(&v1.ShowVolumeRequest{Volume: name}))
		if connect.CodeOf(err) == connect.CodeNotFound {
			return found(false, false, "")
		}
		if err != nil {
			return failed(plain(err))
		}
		x := r.Msg.Volume
		served := x.State != v1.VolumeState_VOLUME_STATE_STOPPED && x.State != v1.VolumeState_VOLUME_STATE_FAILED
		attached := slices.ContainsFunc(x.Exports, func(e *v1.ExportInfo) bool { return strings.HasPrefix(e.Address, "/dev/") })
		if !served || !attached {
			return found(false, false, strings.Join(x.Conditions, "; "))
		}
		return h.redundant(c, x.Conditions)
	}
	if err != nil {
		return failed(plain(err))
	}
	return agent.Result{}
}

// drillVolumes asks whether the node could import a disk group.
func drillVolumes(ctx context.Context, a map[string]string, d *findings) {
	name := cmp.Or(a["DiskGroup"], a["CVMDiskGroup"])
	if d.awaits("VolumeDaemon") {
		d.ok("its disks can be looked at only when vold runs")
		return
	}
	if d.h.vold.Process == nil || d.h.vold.Process() == 0 {
		d.missing("vold does not run here")
		return
	}
	r, err := d.h.volumeManager().groups.List(ctx, connect.NewRequest(&v1.ListDiskGroupsRequest{}))
	if err != nil {
		d.missing("vold: %v", plain(err))
		return
	}
	for _, g := range r.Msg.Groups {
		if g.Name == name {
			d.ok("the disks of group %s can be seen: %s", g.Name, strings.Join(g.Conditions, "; "))
			return
		}
	}
	if shared, _ := d.h.volumeManager().shared(ctx, name); shared != nil {
		d.ok("the cluster shares group %s", name)
		return
	}
	if d.awaits("ISCSISession") {
		d.ok("its disks come with a session")
		return
	}
	d.missing("no disk of group %s can be seen from here", name)
}
