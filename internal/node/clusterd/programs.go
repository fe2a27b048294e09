//go:build linux

package clusterd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

// programConditions name the daemons of this node that still run another program than the one that is installed: after
// an upgrade a daemon goes on with the old one until it is started anew.
func (n *node) programConditions() []api.Condition {
	installed, err := os.Executable()
	if err != nil {
		return nil
	}
	installed = strings.TrimSuffix(installed, " (deleted)") // replaced under this very process
	old := oldPrograms(n.o.RunDir, installed)
	if len(old) == 0 {
		return nil
	}
	verb := "runs"
	if len(old) > 1 {
		verb = "run"
	}
	return []api.Condition{{Code: "old-program", Warning: true,
		Message: fmt.Sprintf("%s of %s still %s another program than %s has now: run holdfast upgrade there",
			strings.Join(old, ", "), n.id.Node, verb, installed)}}
}

// oldPrograms are the daemons of a run directory that run another program than the installed one.
func oldPrograms(runDir, installed string) (old []string) {
	for _, daemon := range []string{"guard", "clusterd", "volumed", "iod", "vold"} { // each has a lock of its name
		if supervise.Replaced(filepath.Join(runDir, daemon+".lock"), installed) {
			old = append(old, daemon)
		}
	}
	return old
}
