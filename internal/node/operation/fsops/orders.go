package fsops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// inTurn returns the chosen mounts, the server's last.
func (r run) inTurn(only []string) []*v1.ClusterFSMount {
	mounts := fsconfig.Chosen(r.fs, only)
	if i := slices.IndexFunc(mounts, func(m *v1.ClusterFSMount) bool { return m.Node == r.fs.Server }); i >= 0 {
		mounts = append(slices.Concat(mounts[:i], mounts[i+1:]), mounts[i])
	}
	return mounts
}

// isLeftOut says whether a node is away, and nobody has named it.
func isLeftOut(m *v1.ClusterFSMount, only []string) bool {
	return m.GetState() == states.MountAway && len(only) == 0
}

// onEach carries out an operation for each chosen mount in turn. It goes on after a failure.
func (r run) onEach(ctx context.Context, only []string, done string,
	begin func(*v1.ClusterFSMount) (*v1.Operation, error),
) error {
	refusal := &failure.Error{Code: errcode.Failed, Next: "see holdfast fs show " + r.fs.GetVolume()}
	var failed []string
	for _, m := range r.inTurn(only) {
		if isLeftOut(m, only) {
			r.Say("%s is away, and is left out.", m.GetNode())
			continue
		}
		op, err := begin(m)
		if err == nil && op.GetState() == v1.OperationState_OPERATION_STATE_RUNNING {
			op, err = r.Await(ctx, r.Cluster, op)
		}
		switch {
		case ctx.Err() != nil, operation.Unanswered(err):
			return cmp.Or(err, ctx.Err())
		case err != nil:
			refusal.Faults = append(refusal.Faults, m.GetNode()+": "+err.Error())
		case op.GetState() != v1.OperationState_OPERATION_STATE_DONE:
			refusal.Faults = append(refusal.Faults, m.GetNode()+": "+op.GetMessage())
		default:
			continue
		}
		failed = append(failed, m.GetNode())
	}
	if len(failed) == 0 {
		return nil
	}
	refusal.Message = fmt.Sprintf("%s is not %s on %s", r.fs.GetVolume(), done, strings.Join(failed, ", "))
	return refusal
}

// awaitEarlierOrders of an interrupted attempt. The cluster would refuse further ones meanwhile.
func (r run) awaitEarlierOrders(ctx context.Context) error {
	if !r.Resumed() {
		return nil
	}
	concerns := func(op *v1.Operation) bool {
		return slices.ContainsFunc(r.fs.GetMounts(), func(m *v1.ClusterFSMount) bool { return m.Group == op.Group })
	}
	return r.Until(ctx, func() (bool, error) {
		m, err := operation.Ask[v1.ListOperationsResponse](ctx, r.Cluster, &v1.ListOperationsRequest{})
		return !slices.ContainsFunc(m.GetOperations(), concerns), err
	})
}
