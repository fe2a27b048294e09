//go:build linux

package vold

import (
	"path/filepath"
	"testing"

	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
)

func TestOperationWithoutACluster(t *testing.T) {
	h := newHost(t)
	runs := func() v1.RunServiceClient {
		s := localService(nil, filepath.Join(h.dir, "run", SocketName))
		return v1.NewRunServiceClient(s.client, s.url)
	}
	request, _ := anypb.New(&v1.CreateDiskGroupRequest{Name: "g", Disks: h.files("a", "b")})
	q := &v1.GetRunRequest{Id: do(h, runs().Start, &v1.StartRunRequest{Request: request}).Run.Id}
	h.until("the run ends", func() bool { return apiview.HasEnded(do(h, runs().Get, q).Run) })
	do(h, h.groups.Show, &v1.ShowDiskGroupRequest{Name: "g"})
	h.stopVold()
	h.startVold()
	if run := do(h, runs().Get, q).Run; run.State != v1.Run_STATE_DONE {
		t.Errorf("the next vold has %v", run)
	}
}
