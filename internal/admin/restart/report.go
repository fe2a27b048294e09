package restart

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterd"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
	"github.com/holdfast-ha/holdfast/internal/node/upgrade"
)

// Report describes this machine, and changes nothing. version is that of this program.
func Report(ctx context.Context, node operation.Daemon, version string) (upgrade.Report, error) {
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
	r.Unfinished = record.Interrupted()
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
	if r.NodeRuns {
		r.Trouble = tryArbiters(ctx, node)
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

// tryArbiters has a node connect to each anew, and lists those that fail. Its status may take half a minute to show
// that one is gone.
func tryArbiters(ctx context.Context, node operation.Daemon) (trouble []string) {
	quorum, err := operation.Ask[v1.ShowQuorumResponse](ctx, node, &v1.ShowQuorumRequest{})
	if err != nil {
		return []string{"can't name its arbiters: " + err.Error()}
	}
	for _, p := range quorum.GetPoints() {
		if p.GetPoint().GetArbiter() == nil {
			continue
		}
		q := &v1.TryPointRequest{Point: p.GetPoint(), Register: quorum.GetRegister()}
		tried, err := operation.Ask[v1.TryPointResponse](ctx, node, q)
		problem := tried.GetProblem()
		if err != nil {
			problem = err.Error()
		}
		if problem != "" {
			trouble = append(trouble, fmt.Sprintf("can't use the point %s: %s", p.GetPoint().GetName(), problem))
		}
	}
	return trouble
}
