//go:build linux

package clusterd

import (
	"context"
	"path/filepath"
	"slices"

	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/operation/runhost"
)

var _ api.RunBackend = (*backend)(nil)

func (b *backend) Runs() *runhost.Host { return b.n.runs }

// openRuns resumes what the last daemon has left.
func (n *node) openRuns(ctx context.Context) (stop func()) {
	life, stop := context.WithCancel(ctx)
	n.runs = api.NewRunHost(life, &backend{n}, n.id.Node, filepath.Join(n.id.Dir, identity.FileOperations))
	go n.runs.Tend()
	return stop
}

// runsOn follows the state.
func (n *node) runsOn() {
	if n.runs != nil && slices.ContainsFunc(n.engine.State().GetRuns(), state.IsOpen) {
		n.runs.Wake()
	}
}
