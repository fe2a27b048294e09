package agents

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/audit"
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
	notes: "The group was made with holdfast dg create --shared, over disks of several nodes. It is taken over without a power switch or reservations: the servers of its disks refuse the node that had it. " +
		"While a disk is missing or a copy lacks writes it is online with a confidence of 50 %, and `holdfast status` says why.",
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

// volumes are the services of this node's vold.
type volumes struct {
	groups  v1.DiskGroupServiceClient
	volumes v1.VolumeServiceClient
}

func (h *Host) volumeManager() volumes {
	path := filepath.Join(h.runDir, "vold.sock")
	c := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", path)
	}}}
	return volumes{v1.NewDiskGroupServiceClient(c, "http://vold", audit.AsAgent),
		v1.NewVolumeServiceClient(c, "http://vold", audit.AsAgent)}
}

// withVold runs f when the node's vold answers. It is started if need be.
func (h *Host) withVold(ctx context.Context) error {
	if h.vold.Process == nil {
		return errors.New("this node has no volumes")
	}
	if h.vold.Process() != 0 {
		return nil
	}
	if err := h.vold.Start(); err != nil {
		return err
	}
	if h.awaitVold(ctx) == 0 {
		return fmt.Errorf("vold has not started: %w", context.Cause(ctx))
	}
	return nil
}

// reachVold for a call that needs it, unless that is over without it and has this result.
func (h *Host) reachVold(ctx context.Context, entry agent.EntryPoint) (r agent.Result, over bool) {
	switch {
	case !slices.Contains([]agent.EntryPoint{agent.Monitor, agent.Online, agent.Offline, agent.Clean}, entry):
		return agent.Result{}, true // Open comes before the node has its lease: a vold that it had started would be taken for one that runs without
	case entry == agent.Monitor && h.vold.Process == nil:
		return found(false, false, ""), true
	case entry == agent.Monitor:
		if h.keptVold(ctx) == 0 {
			return found(false, false, "vold does not run"), true
		}
	case entry != agent.Online && h.vold.Process == nil:
		return agent.Result{}, true
	default:
		if err := h.withVold(ctx); err != nil {
			return failed(err), true
		}
	}
	return agent.Result{}, false
}

// patiently has ask repeated for a moment while it fails: a vold that was just started does not listen at once, nor know its cluster.
func patiently[T any](ctx context.Context, ask func(context.Context) (T, error)) (T, error) {
	for begin := time.Now(); ; {
		answer, err := ask(ctx)
		if err == nil || time.Since(begin) > voldPatience {
			return answer, err
		}
		select {
		case <-ctx.Done():
			return answer, err
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// plain words of an answer of vold.
func plain(err error) error {
	if e := new(connect.Error); errors.As(err, &e) {
		return errors.New(e.Message())
	}
	return err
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
		time.AfterFunc(time.Second, func() { h.notice(key{c.Group, c.Resource}, "") })
	}
	return r
}

func runDiskGroup(ctx context.Context, h *Host, c agent.Call) agent.Result {
	name, v := c.Attributes["DiskGroup"], h.volumeManager()
	if r, over := h.reachVold(ctx, c.Entry); over {
		return r
	}
	switch c.Entry {
	case agent.Online:
		g, err := v.imported(ctx, name)
		if err != nil {
			return failed(err)
		}
		if g == nil {
			_, err = v.groups.Import(ctx, connect.NewRequest(&v1.ImportDiskGroupRequest{Group: name, Shared: true}))
		}
		if err != nil {
			return failed(plain(err))
		}
	case agent.Offline, agent.Clean:
		g, err := v.imported(ctx, name)
		if err == nil && g != nil {
			_, err = v.groups.Deport(ctx, connect.NewRequest(&v1.DeportDiskGroupRequest{Name: name, Force: c.Entry == agent.Clean}))
		}
		if err != nil {
			return failed(plain(err))
		}
	case agent.Monitor:
		g, err := patiently(ctx, func(ctx context.Context) (*v1.DiskGroupInfo, error) { return v.imported(ctx, name) })
		if err != nil {
			return failed(err)
		}
		if g == nil {
			return found(false, false, "")
		}
		problems := g.Conditions
		if all, err := v.volumes.List(ctx, connect.NewRequest(&v1.ListVolumesRequest{Group: name})); err == nil {
			for _, x := range all.Msg.Volumes {
				if how := ailing[x.State]; how != "" {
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
	d.missing("no disk of group %s can be seen from here", name)
}
