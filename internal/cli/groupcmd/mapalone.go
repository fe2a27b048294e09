package groupcmd

import (
	"context"
	"os"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/offline"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// mapOfMachine draws what this machine's volume manager knows. Without one, it returns why the cluster did not answer.
func mapOfMachine(ctx context.Context, a *kit.App, target string, noCluster error) (*v1.ShowMapResponse, error) {
	socket, err := a.Beside("vold.sock")
	if err == nil {
		_, err = os.Stat(socket)
	}
	if err != nil {
		return nil, noCluster
	}
	vold, _, err := a.Transport(socket)
	if err != nil {
		return nil, err
	}
	defer vold.CloseIdleConnections()
	return offline.Map(ctx, vold, target, noCluster)
}
