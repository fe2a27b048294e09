// Package admin has what the packages below it share. They are the procedures that no daemon can carry out: there is
// none yet, it is being replaced, or the work needs the administrator's own files and keys. A command starts them.
package admin

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// Where a node keeps its files, unless it is told otherwise.
const (
	DefaultAPI      = "/run/holdfast/api.sock"
	DefaultStateDir = "/var/lib/holdfast"
)

// pollEvery is the pause between two questions about work that goes on.
const pollEvery = 200 * time.Millisecond

// Progress is a line that tells what goes on.
type Progress interface {
	Show(text string)
	// End clears it.
	End()
}

// A Session is what a command lends to a procedure.
type Session struct {
	// Cluster and Volumes answer calls. They are nil unless the procedure needs them.
	Cluster, Volumes operation.Daemon
	// Await an order to the cluster, and fail unless it was carried out.
	Await    func(context.Context, *v1.Operation) error
	Out, Err io.Writer
	Progress
}

// Now is the time of day.
func (Session) Now() time.Time { return time.Now() }

// Until calls ask until that is done or fails.
func (s Session) Until(ctx context.Context, ask func() (done bool, err error)) error {
	defer s.End()
	for {
		if done, err := ask(); done || err != nil {
			return err
		}
		if retry.Sleep(ctx, pollEvery) != nil {
			return ctx.Err()
		}
	}
}

// IsNode says whether this machine was set up, or may have been: only root can tell.
func IsNode() bool {
	_, err := os.Stat(filepath.Join(DefaultStateDir, identity.FileIdentity))
	return !errors.Is(err, os.ErrNotExist)
}
