package api

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"time"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
)

// VolumeBackend is a Backend whose node may have a volume manager.
type VolumeBackend interface {
	// Vold reaches it at any address.
	Vold() *http.Client
}

const (
	voldURL = "http://vold"
	// voldPatience is how long a question waits for the volume manager.
	voldPatience = 10 * time.Second
)

// volumeQuestions passes on what shows disks, volumes, tasks and replicas. Changes are commands of MachineService.
func (s *server) volumeQuestions(mux *http.ServeMux, opts []connect.HandlerOption) {
	b, ok := s.b.(VolumeBackend)
	if !ok {
		return
	}
	m, vold := nodeMux{s, mux, opts}, b.Vold()
	groups := apiclient.NewDiskGroupService(vold, voldURL)
	onNode(m, apiserver.DiskGroupServiceListProcedure, ofVold(groups.List))
	onNode(m, apiserver.DiskGroupServiceShowProcedure, ofVold(groups.Show))
	onNode(m, apiserver.DiskGroupServiceShowClusterProcedure, ofVold(groups.ShowCluster))
	onNode(m, apiserver.DiskServiceListProcedure, ofVold(apiclient.NewDiskService(vold, voldURL).List))
	onNode(m, apiserver.VolumeServiceLargestProcedure, ofVold(apiclient.NewVolumeService(vold, voldURL).Largest))
	onNode(m, apiserver.SnapshotServiceListProcedure, ofVold(apiclient.NewSnapshotService(vold, voldURL).List))
	onNode(m, apiserver.TaskServiceListProcedure, ofVold(apiclient.NewTaskService(vold, voldURL).List))
	onNode(m, apiserver.ReplicaServiceListProcedure, ofVold(apiclient.NewReplicaService(vold, voldURL).List))
	onNode(m, apiserver.SiteServiceListProcedure, ofVold(apiclient.NewSiteService(vold, voldURL).List))
}

func ofVold[Q, R any](ask func(context.Context, *Q) (*R, error)) unary[Q, R] {
	return func(ctx context.Context, req *connect.Request[Q]) (*connect.Response[R], error) {
		ctx, cancel := context.WithTimeout(ctx, voldPatience)
		defer cancel()
		resp, err := ask(ctx, req.Msg)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil, fail(CodeNotFound, "", "this node runs no volume manager")
		case err != nil:
			return nil, err
		}
		return connect.NewResponse(resp), nil
	}
}
