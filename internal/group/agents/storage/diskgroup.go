package storage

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

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/backoff"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var diskGroupKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "DiskGroup", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "A disk group of the cluster, imported on the node where its service group runs. Its volumes " +
			"are served there, with a block device where they are attached. " +
			"An import keeps every other node away from the disks, also one that was only paused.",
		Attributes: []*v1.Attribute{
			{Name: "DiskGroup", Kind: attr.Text, Required: true, Description: "Its name."},
		},
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(10), OfflineMonitorInterval: attr.Seconds(300),
			OnlineTimeout: attr.Seconds(120), OfflineTimeout: attr.Seconds(120),
			MonitorTimeout: attr.Seconds(30), CleanTimeout: attr.Seconds(60), OnlineWaitLimit: proto.Uint32(0),
		},
	},
	Notes: "Create the disk group with `holdfast dg create --shared`. A takeover needs no power fencing, because" +
		" the disks refuse the previous node. While a disk is missing or a copy is stale, the resource has a " +
		"confidence of 50 %, and `holdfast status` says why.",
	Run:   runDiskGroup,
	Drill: drillVolumes,
}

var volumeKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "Volume", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "A volume of a disk group that is imported on the node, as a block device: " +
			"/dev/holdfast/GROUP/VOLUME.",
		Attributes: []*v1.Attribute{
			{Name: "DiskGroup", Kind: attr.Text, Required: true, Description: "Name of its disk group."},
			{Name: "Volume", Kind: attr.Text, Required: true, Description: "Its name."},
		},
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(10), OfflineMonitorInterval: attr.Seconds(300),
			OnlineTimeout: attr.Seconds(60), OfflineTimeout: attr.Seconds(60),
			MonitorTimeout: attr.Seconds(30), CleanTimeout: attr.Seconds(60), OnlineWaitLimit: proto.Uint32(0),
		},
	},
	Notes: "It requires the DiskGroup resource. A volume with a copy missing is online with a confidence of 50 %, " +
		"and its message says why.",
	Run:   runVolume,
	Drill: drillVolumes,
}

// imported group; nil: it is not here.
func (v volumes) imported(ctx context.Context, name string) (*v1.DiskGroupInfo, error) {
	r, err := v.groups.List(ctx, &v1.ListDiskGroupsRequest{Imported: true})
	if err != nil {
		return nil, PlainError(err)
	}
	if i := slices.IndexFunc(r.Groups, func(g *v1.DiskGroupInfo) bool { return g.Name == name }); i >= 0 {
		return r.Groups[i], nil
	}
	return nil, nil
}

// GroupID returns the identity of the disk group that has a name on this node; empty: that is not known.
func (v volumes) GroupID(ctx context.Context, name string) string {
	shared, err := v.Shared(ctx, name)
	if shared != nil || err != nil {
		return shared.GetId()
	}
	own, _ := v.imported(ctx, name)
	return own.GetId()
}

// ailing volumes go on, and the next failure may be one too many.
var ailing = map[v1.VolumeState]string{
	v1.VolumeState_VOLUME_STATE_DEGRADED: "is degraded", v1.VolumeState_VOLUME_STATE_SYNCING: "is being copied",
	v1.VolumeState_VOLUME_STATE_FAILED: "has failed",
}

// redundant: online, with less confidence while there are problems. Their end is noticed soon: who waits for it looks
// at the status.
func redundant(h *host.Host, c agent.Call, problems []string) agent.Result {
	r := host.Found(true, false, strings.Join(problems, "; "))
	if r.Confidence = 100; len(problems) > 0 {
		r.Confidence = 50
		monitorSoon(h, c)
	}
	return r
}

func monitorSoon(h *host.Host, c agent.Call) {
	time.AfterFunc(time.Second, func() { h.Notice(host.KeyOf(c), "") })
}

// online imports a group, and waits until it serves something: the only complete copies may be on a node that is off.
func (v volumes) online(ctx context.Context, name string) agent.Result {
	pauses := backoff.Doubling(voldAgain, 10*voldAgain)
	for {
		var refusal error
		g, err := v.imported(ctx, name)
		if g == nil {
			_, refusal = v.groups.Import(ctx, &v1.ImportDiskGroupRequest{Group: name, Shared: true})
			g, err = v.imported(ctx, name) // a vold that was killed meanwhile may have done it
		}
		switch {
		case g != nil:
			if err = v.unserved(ctx, name); err == nil {
				return agent.Result{}
			}
		case connect.IsWireError(refusal) && host.TimeLeft(ctx) > 3*time.Second:
			return host.Failed(PlainError(refusal)) // vold has not waited, so this does not pass
		case err != nil && !connect.IsWireError(refusal):
			return host.Passing(host.Failed(err)) // nobody restarts vold; the next online does
		}
		if host.Rest(ctx, pauses.Next()) {
			continue
		}
		if g != nil { // a monitor would call it online
			_ = v.deport(ctx, name, true)
		}
		return host.Passing(host.Failed(cmp.Or(err, PlainError(refusal), errors.New("this node has lost it again"))))
	}
}

// slowOnline is how long an online lasts before it says what it waits for.
const slowOnline = 2 * time.Second

// tellWait reports what a slow online waits for, until stop is called. vold repeats a refused import by itself, and
// answers only when the time is up.
func tellWait(ctx context.Context, h *host.Host, c agent.Call, group string) (stop func()) {
	ctx, stop = context.WithCancel(ctx)
	h.Go(func() {
		pauses := backoff.Doubling(slowOnline, time.Hour)
		for host.Rest(ctx, pauses.Next()) { // each look scans all disks
			r, err := VolumeManager(h).groups.List(ctx, &v1.ListDiskGroupsRequest{})
			if err == nil && ctx.Err() == nil {
				h.PlaceOf(c).Progress(waitsFor(group, r.Groups))
			}
		}
	})
	return stop
}

// waitsFor says why a disk group can't be used yet, given the groups that the node sees.
func waitsFor(group string, seen []*v1.DiskGroupInfo) string {
	i := slices.IndexFunc(seen, func(g *v1.DiskGroupInfo) bool { return g.Name == group })
	switch {
	case i < 0:
		return "waits for the disks of disk group " + group + ": start their nodes, or share them there with " +
			"holdfast disk share PATH"
	case !seen[i].Imported && len(seen[i].Conditions) > 0:
		return "waits for disk group " + group + ": " + strings.Join(seen[i].Conditions, "; ")
	}
	return "waits for the volumes of disk group " + group + ": holdfast dg show " + group + " says why"
}

func (v volumes) unserved(ctx context.Context, name string) error {
	all, err := v.volumes.List(ctx, &v1.ListVolumesRequest{Group: name})
	if err != nil {
		return PlainError(err)
	}
	return unserved(all.Volumes)
}

// unserved says why resources can't use a group yet: it serves none of the volumes that it should, or a volume lacks
// its block device.
func unserved(all []*v1.VolumeInfo) (why error) {
	if i := slices.IndexFunc(all, (*v1.VolumeInfo).GetDevicePending); i >= 0 {
		if why := all[i].GetEncryption().GetLocked(); why != "" {
			return fmt.Errorf("volume %s is locked: %s", all[i].Name, why)
		}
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
	_, refusal := v.groups.Deport(ctx, &v1.DeportDiskGroupRequest{Name: name, Force: force})
	if refusal == nil {
		return nil
	}
	if g, err := v.imported(ctx, name); g == nil {
		return err
	}
	return PlainError(refusal)
}

func runDiskGroup(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	name, v := c.Attributes["DiskGroup"], VolumeManager(h)
	if r, over := reachVold(ctx, h, c.Entry); over {
		return r
	}
	switch c.Entry {
	case agent.Online:
		defer tellWait(ctx, h, c, name)()
		return v.online(ctx, name)
	case agent.Offline, agent.Clean:
		if err := v.deport(ctx, name, c.Entry == agent.Clean); err != nil {
			return host.Failed(err)
		}
	case agent.Monitor:
		g, err := v.imported(ctx, name)
		if err != nil {
			return host.Failed(err)
		}
		if g == nil {
			return host.Found(false, false, "")
		}
		problems := g.Conditions
		var copies *v1.CopyFacts
		if all, err := v.volumes.List(ctx, &v1.ListVolumesRequest{Group: name}); err == nil {
			copies = copyFacts(h, name, all.Volumes...)
			for _, x := range all.Volumes {
				if how := ailing[x.State]; how != "" && x.Role != states.VolumeSnapshot {
					problems = append(problems, "volume "+x.Name+" "+how)
				}
			}
		}
		r := redundant(h, c, problems)
		r.Copies = copies
		return r
	}
	return agent.Result{}
}

func runVolume(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	name, v := c.Attributes["DiskGroup"]+"/"+c.Attributes["Volume"], VolumeManager(h)
	if r, over := reachVold(ctx, h, c.Entry); over {
		return r
	}
	var err error
	switch c.Entry {
	case agent.Online:
		if _, err = v.volumes.Start(ctx, &v1.StartVolumeRequest{Volume: name}); err == nil {
			_, err = v.volumes.Attach(ctx, &v1.AttachVolumeRequest{Volume: name})
		}
		if err != nil && v.lacksDisks(ctx, c.Attributes["DiskGroup"]) && connect.CodeOf(err) != connect.CodeNotFound {
			return host.Passing(host.Failed(PlainError(err)))
		}
	case agent.Offline, agent.Clean:
		_, err = v.volumes.Detach(ctx, &v1.DetachVolumeRequest{Volume: name,
			Force: c.Entry == agent.Clean})
		if connect.CodeOf(err) == connect.CodeNotFound {
			err = nil
		}
	case agent.Monitor:
		r, err := v.volumes.Show(ctx, &v1.ShowVolumeRequest{Volume: name})
		if connect.CodeOf(err) == connect.CodeNotFound {
			return host.Found(false, false, "")
		}
		if err != nil {
			return host.Failed(PlainError(err))
		}
		x := r.Volume
		served := x.State != v1.VolumeState_VOLUME_STATE_STOPPED && x.State != v1.VolumeState_VOLUME_STATE_FAILED
		attached := slices.ContainsFunc(x.Exports,
			func(e *v1.ExportInfo) bool { return strings.HasPrefix(e.Address, "/dev/") })
		if !served || !attached {
			return host.Found(false, false, strings.Join(x.Conditions, "; "))
		}
		result := redundant(h, c, x.Conditions)
		result.Copies = copyFacts(h, x.GetGroup(), x)
		return result
	}
	if err != nil {
		return host.Failed(PlainError(err))
	}
	return agent.Result{}
}
