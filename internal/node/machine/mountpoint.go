package machine

import (
	"context"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agents/storage"
)

func (m *Machine) CheckMountPoint(
	_ context.Context, req *connect.Request[v1.CheckMountPointRequest],
) (*connect.Response[v1.CheckMountPointResponse], error) {
	answer := &v1.CheckMountPointResponse{}
	if err := storage.CheckClusterMountPoint(req.Msg.GetPath()); err != nil {
		answer.Problem = err.Error()
	}
	return connect.NewResponse(answer), nil
}
