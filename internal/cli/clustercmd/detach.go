package clustercmd

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/node/guardclient"
)

// detachLimit bounds the wait for guard. A node that still holds a lease by then has been started again.
const detachLimit = 5 * time.Second

// checkDetached asks the lease file what guard did. The cluster's answer only says that the node has left; guard may
// have lost its lease just before. Callers on other machines, or without access to the file, learn nothing more.
func checkDetached(ctx context.Context, api string, before *v1.ShowNodeResponse) error {
	var running []string
	for _, g := range before.GetGroups() {
		if g.GetStatus().GetState() == v1.GroupState_GROUP_STATE_ONLINE {
			running = append(running, g.GetGroup())
		}
	}
	if len(running) == 0 || !before.GetNode().GetSelf() || strings.HasPrefix(api, "https://") {
		return nil
	}
	lease := guardclient.Lease{RunDir: filepath.Dir(strings.TrimPrefix(api, "unix:"))}
	defer lease.Close()
	ctx, cancel := context.WithTimeout(ctx, detachLimit)
	defer cancel()
	for ctx.Err() == nil {
		if until, _ := lease.Until(); until <= guardclient.Detached {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	if until, _ := lease.Until(); until != 0 {
		return nil
	}
	if over, _ := lease.Over(); !over {
		return nil
	}
	return &kit.Failure{Code: errcode.Failed,
		Message: fmt.Sprintf("this node lost its lease before it was detached, and has stopped %s",
			strings.Join(running, ", ")),
		Next: "start the node again; holdfast status on another node shows what runs"}
}
