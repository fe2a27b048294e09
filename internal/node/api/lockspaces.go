package api

import (
	"context"
	"strings"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/gfs2"
)

type lockspaceServer struct{ *server }

// Watch implements apiserver.LockspaceServiceHandler.
func (s *lockspaceServer) Watch(ctx context.Context, _ *connect.Request[v1.WatchLockspacesRequest],
	out *connect.ServerStream[v1.WatchLockspacesResponse],
) error {
	told, revision := false, uint64(0)
	return s.follow(ctx, func(l *look) (bool, error) {
		if told && revision == l.GetLockspaces().GetRevision() {
			return false, nil
		}
		told, revision = true, l.GetLockspaces().GetRevision()
		return false, out.Send(&v1.WatchLockspacesResponse{Lockspaces: l.GetLockspaces()})
	})
}

// Change implements apiserver.LockspaceServiceHandler.
func (s *lockspaceServer) Change(ctx context.Context, req *connect.Request[v1.ChangeLockspaceRequest]) (
	*connect.Response[v1.ChangeLockspaceResponse], error,
) {
	if caller := callerOf(ctx); !caller.Trusted || caller.Session {
		return nil, fail(CodeRole, "", "only the daemons of a node change a lockspace")
	}
	ctx = context.WithValue(ctx, auditKey{}, nil) // the state makes its own events
	command := &statepb.Command{Change: &statepb.Command_ChangeLockspace{ChangeLockspace: req.Msg}}
	if err := s.submit(ctx, command); err != nil {
		return nil, err
	}
	return connect.NewResponse(&v1.ChangeLockspaceResponse{}), nil
}

// addGFS2 adds the mounts of a GFS2Mount resource to the list of cluster file systems.
func (l *look) addGFS2(byVolume map[string]*v1.ClusterFS, g *v1.Group, r *v1.Resource) {
	for _, node := range g.GetSystemList() {
		volume, mount := l.clusterFSMount(g, r, node)
		if byVolume[volume] == nil {
			_, space := state.LockspaceOf(l.GetLockspaces(), gfs2.DeviceOf(volume))
			byVolume[volume] = &v1.ClusterFS{Volume: volume, Type: gfs2.Type, Trouble: state.LockspaceTrouble(space)}
		}
		byVolume[volume].Mounts = append(byVolume[volume].Mounts, mount)
	}
}

// gfs2Session returns the name of a GFS2, and the number of a node's mount. A lost node may still write to a disk, but
// a volume shuts it out before another node attaches it.
func (l *look) gfs2Session(device, node string) (name string, session uint64) {
	_, space := state.LockspaceOf(l.GetLockspaces(), device)
	if m := state.MemberOn(space, node); m.GetPhase() != state.Expired || !state.OnVolume(space) {
		session = m.GetNumber()
	}
	return strings.TrimPrefix(device, clusterfs.DeviceDir), session
}
