package restart

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterd"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/node/upgrade"
)

// Report describes this machine, and changes nothing. version is that of this program.
func Report(ctx context.Context, version string) (upgrade.Report, error) {
	r := upgrade.Report{Version: version}
	if err := needRoot(); err != nil {
		return r, err
	}
	installed, err := os.Executable()
	if err != nil {
		return r, err
	}
	record, err := upgrade.Load(upgradeDir)
	if err != nil {
		return r, err
	}
	r.Unfinished = record.Unfinished != nil
	r.Busy = supervise.Holder(filepath.Join(upgradeDir, "lock")) != 0
	r.Outdated = outdated(installed, allDaemons...)
	r.NodeRuns = daemonProcess("guard") != 0
	if admin.IsNode() {
		id, err := identity.Papers(admin.DefaultStateDir)
		if err != nil {
			return r, err
		}
		r.Node, r.Cluster = id.Node, id.ClusterUUID
	}
	if daemonProcess("arbiter") != 0 {
		ask := &arbiterpb.ToControl{Body: &arbiterpb.ToControl_Status{Status: &arbiterpb.Status{}}}
		answer, err := arbiterd.Ask(ctx, filepath.Dir(arbiterSocket), ask)
		if err != nil {
			return r, fmt.Errorf("ask the arbiter: %w", err)
		}
		r.Arbiter, r.ArbiterClusters = answer.GetStatus().GetInstance(), answer.GetStatus().GetClusters()
	}
	return r, nil
}
