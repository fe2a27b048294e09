package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var cvmClusterKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "CVMCluster", Operations: v1.Operations_OPERATIONS_ON_ONLY, Bundled: true,
		Description: "This node's part in the shared disk groups of the cluster: vold knows the view, and reaches " +
			"the other nodes' disks and volumes.",
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(10), OfflineMonitorInterval: attr.Seconds(60),
			OnlineTimeout: attr.Seconds(60), OfflineTimeout: attr.Seconds(30),
			MonitorTimeout: attr.Seconds(30), CleanTimeout: attr.Seconds(30), OnlineWaitLimit: proto.Uint32(0),
			RestartLimit: proto.Uint32(5),
		},
	},
	Notes: "Make it require the VolumeDaemon resource. Put both in a parallel group on all nodes, usually named " +
		"cvm, and make the groups that use volumes depend on that group locally. It reports the volumes whose only " +
		"complete copy is on this node. A stop of the node waits while another copy of them catches up.",
	Run:   runCVMCluster,
	Drill: drillVolumeDaemon,
}

var cvmVolDgKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "CVMVolDg", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "Volumes of a shared disk group as block devices of this node, whichever node serves them: " +
			"/dev/holdfast/GROUP/VOLUME.",
		Attributes: []*v1.Attribute{
			{Name: "CVMDiskGroup", Kind: attr.Text, Required: true, Description: "Name of the shared disk group."},
			{Name: "CVMVolume", Kind: attr.Text, Required: true,
				Description: "Names of its volumes, separated by blanks."},
			{Name: "CVMActivation", Kind: attr.Text, Default: "sw",
				Description: "How the volumes are used: `ew` (this node alone writes), `sw` (others write, too: a " +
					"cluster file system), `ro` (only reading, and " +
					"nobody writes), `sr` (reading while others write)."},
		},
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(10), OfflineMonitorInterval: attr.Seconds(300),
			OnlineTimeout: attr.Seconds(120), OfflineTimeout: attr.Seconds(60),
			MonitorTimeout: attr.Seconds(30), CleanTimeout: attr.Seconds(60), OnlineWaitLimit: proto.Uint32(0),
		},
	},
	Notes: "In a parallel group every node has the volumes at once (`sw` or `ro`); in a failover group the node that " +
		"runs it (`ew`). Requests wait while the disk group changes its master, and when the master dies.",
	Check: func(a map[string]string) []error {
		if _, ok := activations[a["CVMActivation"]]; !ok {
			return []error{fmt.Errorf("CVMActivation is ew, sw, ro or sr, not %q", a["CVMActivation"])}
		}
		return nil
	},
	Run:   runCVMVolDg,
	Drill: drillVolumes,
}

// activations by VxVM's short names.
var activations = map[string]*v1.AttachVolumeRequest{
	"ew": {}, "sw": {Shared: true}, "ro": {ReadOnly: true}, "sr": {Shared: true, ReadOnly: true},
}

func runCVMCluster(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	if c.Entry == agent.Offline || c.Entry == agent.Clean {
		return agent.Result{}
	}
	if r, over := reachVold(ctx, h, c.Entry); over {
		return r
	}
	switch c.Entry {
	case agent.Online:
		if err := awaitView(ctx, h); err != nil {
			return host.Failed(err)
		}
		releaseAbandoned(h)
	case agent.Monitor:
		// A node that has just joined is probed before its vold has heard of that.
		ctx, cancel := host.Half(ctx)
		defer cancel()
		switch err := awaitView(ctx, h); {
		case errors.Is(err, errNotInView):
			return host.Passing(host.Found(false, false, err.Error()))
		case err != nil:
			return host.Failed(err)
		}
		releaseAbandoned(h)
		return monitorSharedVolumes(ctx, h, c)
	}
	return agent.Result{}
}

// awaitView waits until vold counts this node as a member. If ctx ends first it returns vold's last answer.
func awaitView(ctx context.Context, h *host.Host) (last error) {
	for v := VolumeManager(h); ; {
		m, err := v.cluster(ctx)
		if err == nil && slices.Contains(m.Nodes, m.Node) {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = cmp.Or(err, errNotInView)
		}
		select {
		case <-ctx.Done():
			return last
		case <-time.After(20 * time.Millisecond):
		}
	}
}

var errNotInView = errors.New("this node is not in the view that vold has")

func runCVMVolDg(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	group, names := c.Attributes["CVMDiskGroup"], strings.Fields(c.Attributes["CVMVolume"])
	if r, over := reachVold(ctx, h, c.Entry); over {
		return r
	}
	var faults []error
	switch c.Entry {
	case agent.Online:
		defer tellWait(ctx, h, c, group)()
		for _, name := range names {
			q := proto.CloneOf(activations[c.Attributes["CVMActivation"]])
			q.Volume, q.Here = group+"/"+name, true
			if err := Attach(ctx, h, q); err != nil {
				faults = append(faults, fmt.Errorf("volume %s: %w", name, err))
			}
		}
	case agent.Offline, agent.Clean:
		for _, name := range names {
			if err := Detach(ctx, h, group+"/"+name, c.Entry == agent.Clean); err != nil {
				faults = append(faults, fmt.Errorf("volume %s: %w", name, err))
			}
		}
	case agent.Monitor:
		return monitorCVMVolDg(ctx, h, c, group, names)
	}
	if len(faults) > 0 {
		return host.Failed(errors.Join(faults...))
	}
	return agent.Result{}
}

func monitorCVMVolDg(ctx context.Context, h *host.Host, c agent.Call, group string, names []string) agent.Result {
	g, err := VolumeManager(h).Shared(ctx, group)
	if err != nil {
		return host.Failed(err)
	}
	online := true
	var volumes []string
	for _, name := range names {
		volume := group + "/" + name
		volumes = append(volumes, volume)
		attached := func(x *v1.SharedVolume) bool { return x.Name == name && x.Device != "" }
		if !slices.ContainsFunc(g.GetVolumes(), attached) || attachmentLists.Of(h).isAbandoned(volume) {
			online = false
		}
	}
	if !online && c.Stopped {
		Abandon(h, volumes)
	}
	return host.Found(online, false, "")
}

// cluster as vold knows it. One that was started anew hears of it in a moment.
func (v volumes) cluster(ctx context.Context) (*v1.ShowVolumeClusterResponse, error) {
	r, err := v.groups.ShowCluster(ctx, &v1.ShowVolumeClusterRequest{})
	if err != nil {
		return nil, PlainError(err)
	}
	if r.Cluster == "" {
		return nil, errors.New("vold has not heard of its cluster yet")
	}
	return r, nil
}

// Shared group of the cluster; nil: there is none of this name.
func (v volumes) Shared(ctx context.Context, name string) (*v1.SharedGroup, error) {
	m, err := v.cluster(ctx)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(m.Groups, func(g *v1.SharedGroup) bool { return g.Name == name }); i >= 0 {
		return m.Groups[i], nil
	}
	return nil, nil
}
