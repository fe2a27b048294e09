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

var cvmClusterKind = kind{
	typ: &v1.ResourceType{
		Name: "CVMCluster", Operations: v1.Operations_OPERATIONS_ON_ONLY, Bundled: true,
		Description: "This node's part in the shared disk groups of the cluster: vold knows the view, and reaches the other nodes' disks and volumes.",
		Limits: &v1.Limits{
			MonitorInterval: seconds(10), OfflineMonitorInterval: seconds(60), OnlineTimeout: seconds(60), OfflineTimeout: seconds(30),
			MonitorTimeout: seconds(30), CleanTimeout: seconds(30), OnlineWaitLimit: proto.Uint32(0),
			RestartLimit: proto.Uint32(5),
		},
	},
	notes: "Make it require the VolumeDaemon resource. Put both in a parallel group on all nodes, usually named " +
		"cvm, and make the groups that use volumes depend on that group locally. It reports the volumes whose only " +
		"complete copy is on this node. A stop of the node waits while another copy of them catches up.",
	run: runCVMCluster,
}

var cvmVolDgKind = kind{
	typ: &v1.ResourceType{
		Name: "CVMVolDg", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "Volumes of a shared disk group as block devices of this node, whichever node serves them: /dev/holdfast/GROUP/VOLUME.",
		Attributes: []*v1.Attribute{
			{Name: "CVMDiskGroup", Kind: text, Required: required, Description: "Name of the shared disk group."},
			{Name: "CVMVolume", Kind: text, Required: required, Description: "Names of its volumes, separated by blanks."},
			{Name: "CVMActivation", Kind: text, Default: "sw", Description: "How the volumes are used: `ew` (this node alone writes), `sw` (others write, too: a cluster file system), `ro` (only reading, and nobody writes), `sr` (reading while others write)."},
		},
		Limits: &v1.Limits{
			MonitorInterval: seconds(10), OfflineMonitorInterval: seconds(300), OnlineTimeout: seconds(120), OfflineTimeout: seconds(60),
			MonitorTimeout: seconds(30), CleanTimeout: seconds(60), OnlineWaitLimit: proto.Uint32(0),
		},
	},
	notes: "In a parallel group every node has the volumes at once (`sw` or `ro`); in a failover group the node that runs it (`ew`). Requests wait while the disk group changes its master, and when the master dies.",
	check: func(a map[string]string) []error {
		if _, ok := activations[a["CVMActivation"]]; !ok {
			return []error{fmt.Errorf("CVMActivation is ew, sw, ro or sr, not %q", a["CVMActivation"])}
		}
		return nil
	},
	run: runCVMVolDg,
}

// activations by the field's short names.
var activations = map[string]*v1.AttachVolumeRequest{
	"ew": {}, "sw": {Shared: true}, "ro": {ReadOnly: true}, "sr": {Shared: true, ReadOnly: true},
}

func runCVMCluster(ctx context.Context, h *Host, c agent.Call) agent.Result {
	if c.Entry == agent.Offline || c.Entry == agent.Clean {
		return agent.Result{}
	}
	if r, over := h.reachVold(ctx, c.Entry); over {
		return r
	}
	switch c.Entry {
	case agent.Online:
		if err := h.awaitView(ctx); err != nil {
			return failed(err)
		}
		h.releaseEarlierBoots()
	case agent.Monitor:
		// A node that has just joined is probed before its vold has heard of that.
		ctx, cancel := half(ctx)
		defer cancel()
		switch err := h.awaitView(ctx); {
		case errors.Is(err, errNotInView):
			return passing(found(false, false, err.Error()))
		case err != nil:
			return failed(err)
		}
		h.releaseEarlierBoots()
		return h.monitorSharedVolumes(ctx, c)
	}
	return agent.Result{}
}

// awaitView waits until vold counts this node as a member. If ctx ends first it returns vold's last answer.
func (h *Host) awaitView(ctx context.Context) (last error) {
	for v := h.volumeManager(); ; {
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

func runCVMVolDg(ctx context.Context, h *Host, c agent.Call) agent.Result {
	group, names, v := c.Attributes["CVMDiskGroup"], strings.Fields(c.Attributes["CVMVolume"]), h.volumeManager()
	if r, over := h.reachVold(ctx, c.Entry); over {
		return r
	}
	var faults []error
	switch c.Entry {
	case agent.Online:
		for _, name := range names {
			q := proto.CloneOf(activations[c.Attributes["CVMActivation"]])
			q.Volume, q.Here = group+"/"+name, true
			if err := h.attach(ctx, q); err != nil {
				faults = append(faults, fmt.Errorf("volume %s: %w", name, err))
			}
		}
	case agent.Offline, agent.Clean:
		for _, name := range names {
			if err := h.detach(ctx, group+"/"+name, c.Entry == agent.Clean); err != nil {
				faults = append(faults, fmt.Errorf("volume %s: %w", name, err))
			}
		}
	case agent.Monitor:
		g, err := v.shared(ctx, group)
		if err != nil {
			return failed(err)
		}
		for _, name := range names {
			attached := func(x *v1.SharedVolume) bool { return x.Name == name && x.Device != "" }
			if !slices.ContainsFunc(g.GetVolumes(), attached) || h.attachments.isOfEarlierBoot(group+"/"+name) {
				return found(false, false, "")
			}
		}
		return found(true, false, "")
	}
	if len(faults) > 0 {
		return failed(errors.Join(faults...))
	}
	return agent.Result{}
}

// cluster as vold knows it. One that was started anew hears of it in a moment.
func (v volumes) cluster(ctx context.Context) (*v1.ShowVolumeClusterResponse, error) {
	r, err := v.groups.ShowCluster(ctx, connect.NewRequest(&v1.ShowVolumeClusterRequest{}))
	if err != nil {
		return nil, plain(err)
	}
	if r.Msg.Cluster == "" {
		return nil, errors.New("vold has not heard of its cluster yet")
	}
	return r.Msg, nil
}

// shared group of the cluster; nil: there is none of this name.
func (v volumes) shared(ctx context.Context, name string) (*v1.SharedGroup, error) {
	m, err := v.cluster(ctx)
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(m.Groups, func(g *v1.SharedGroup) bool { return g.Name == name }); i >= 0 {
		return m.Groups[i], nil
	}
	return nil, nil
}
