package api

import (
	"context"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cluster/link"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

type clusterFSServer struct{ *server }

// List implements apiserver.ClusterFSServiceHandler.
func (s *clusterFSServer) List(ctx context.Context, _ *connect.Request[v1.ListClusterFSRequest]) (
	*connect.Response[v1.ListClusterFSResponse], error,
) {
	l, err := s.look(ctx)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.ListClusterFSResponse{FileSystems: l.clusterFileSystems()}), nil
}

// clusterFileSystems are those that the configuration names, with what the cluster knows of them.
func (l *look) clusterFileSystems() (list []*v1.ClusterFS) {
	byVolume := map[string]*v1.ClusterFS{}
	for _, name := range state.SortedKeys(l.GetGroups()) {
		g := l.GetGroups()[name]
		for _, r := range g.GetResources() {
			if r.GetType() == state.GFS2MountType {
				l.addGFS2(byVolume, g, r)
			}
			if r.GetType() != clusterfs.MountType {
				continue
			}
			for _, node := range g.GetSystemList() {
				volume, mount := l.clusterFSMount(g, r, node)
				if byVolume[volume] == nil {
					m := l.GetMounted()[volume]
					byVolume[volume] = &v1.ClusterFS{
						Volume: volume, Server: state.SessionByID(m, m.GetServer()).GetNode(),
						Trouble: state.FSTrouble(m),
					}
				}
				byVolume[volume].Mounts = append(byVolume[volume].Mounts, mount)
			}
		}
	}
	for _, volume := range state.SortedKeys(byVolume) {
		list = append(list, byVolume[volume])
	}
	return list
}

// attributesOn returns those of a resource on a node. One that runs keeps those with which it was started.
func (l *look) attributesOn(g *v1.Group, r *v1.Resource, node string) (configured, inForce map[string]string) {
	configured = state.Attributes(r, nil, node)
	started := l.GetGroupStatus()[g.GetName()].GetNodes()[node].GetResources()[r.GetName()].GetAttributes()
	if len(started) == 0 || state.MemberOf(l.State, node) == nil {
		return configured, configured
	}
	return configured, started
}

// fileSystemVolumes are those that cluster file systems use, or will use at their next mount. They are sorted.
func (l *look) fileSystemVolumes() []string {
	volumes := map[string]bool{}
	note := func(attributes map[string]string) {
		if volume, ok := clusterfs.VolumeOf(attributes["BlockDevice"]); ok {
			volumes[volume] = true
		}
	}
	for _, g := range l.GetGroups() {
		for _, r := range g.GetResources() {
			if r.GetType() != clusterfs.MountType && r.GetType() != state.GFS2MountType {
				continue
			}
			for _, node := range g.GetSystemList() {
				configured, inForce := l.attributesOn(g, r, node)
				note(configured)
				note(inForce)
			}
		}
	}
	return state.SortedKeys(volumes)
}

// mounting is the state of a mount that is under way.
const mounting = "mounting"

func (l *look) clusterFSMount(g *v1.Group, r *v1.Resource, node string) (volume string, _ *v1.ClusterFSMount) {
	configured, attributes := l.attributesOn(g, r, node)
	volume, _ = clusterfs.VolumeOf(attributes["BlockDevice"])
	mount := &v1.ClusterFSMount{
		Node: node, MountPoint: attributes["MountPoint"], Options: attributes["MountOpt"], Group: g.GetName(),
		Resource: r.GetName(), Session: state.SessionOf(l.GetMounted()[volume], node).GetId(), State: "away",
	}
	if next := configured["MountPoint"]; next != mount.MountPoint {
		mount.NextMountPoint = next
	}
	if r.GetType() == state.GFS2MountType {
		volume, mount.Session = l.gfs2Session(attributes["BlockDevice"], node)
	}
	resources := l.GetGroupStatus()[g.GetName()].GetNodes()[node].GetResources()
	status := resources[r.GetName()]
	for _, name := range r.GetRequires() {
		below := resources[name]
		if status.GetState() == v1.ResourceState_RESOURCE_STATE_OFFLINE &&
			below.GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED {
			status = below // it keeps the file system from being mounted
		}
	}
	if state.MemberOf(l.State, node) != nil {
		mount.Mounted = status.GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE && mount.Session != 0
		mount.State = strings.ToLower(strings.TrimPrefix(status.GetState().String(), "RESOURCE_STATE_"))
		if mount.State == states.MountOffline && status.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE {
			mount.State = mounting
		}
		if health.Failing(status) {
			mount.Mounted, mount.State = false, "faulted"
		}
		mount.Message = status.GetWarning()
		impaired := status.GetConfidence() > 0 && status.GetConfidence() < 100
		if !mount.Mounted || impaired { // else it tells of an earlier fault
			mount.Message = status.GetMessage()
		}
		if status == nil {
			mount.State = "unknown"
		}
	}
	return volume, mount
}

// Watch implements apiserver.ClusterFSServiceHandler.
func (s *clusterFSServer) Watch(ctx context.Context, req *connect.Request[v1.WatchMountedFSRequest],
	out *connect.ServerStream[v1.WatchMountedFSResponse],
) error {
	var last *v1.WatchMountedFSResponse
	return s.follow(ctx, func(l *look) (bool, error) {
		m := l.GetMounted()[req.Msg.GetVolume()]
		now := &v1.WatchMountedFSResponse{Mounted: m, LastNumber: l.GetLastFsNumber()}
		for _, x := range l.GetNodes()[state.SessionByID(m, m.GetServer()).GetNode()].GetLinks() {
			now.Addresses = append(now.Addresses, link.Endpoint(x.GetAddress()))
		}
		if last != nil && proto.Equal(now, last) {
			return false, nil
		}
		last = proto.CloneOf(now)
		return false, out.Send(now)
	})
}

// Change implements apiserver.ClusterFSServiceHandler.
func (s *clusterFSServer) Change(ctx context.Context, req *connect.Request[v1.ChangeMountedFSRequest]) (
	*connect.Response[v1.ChangeMountedFSResponse], error,
) {
	if caller := callerOf(ctx); !caller.Trusted || caller.Session {
		return nil, fail(CodeRole, "", "only the daemons of a node change the sessions of a cluster file system")
	}
	ctx = context.WithValue(ctx, auditKey{}, nil) // the state makes its own events
	command := &statepb.Command{Change: &statepb.Command_ChangeMounted{ChangeMounted: req.Msg}}
	if err := s.submit(ctx, command); err != nil {
		return nil, err
	}
	after, err := s.b.State(ctx)
	if err != nil {
		return nil, Answered(err)
	}
	return connect.NewResponse(&v1.ChangeMountedFSResponse{Mounted: after.GetMounted()[req.Msg.GetVolume()]}), nil
}
