// Package volumecmd has the commands for disks, disk groups, volumes, snapshots and their tasks.
package volumecmd

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// Commands returns the top-level commands of this package.
func Commands(a *kit.App) []*cobra.Command {
	return []*cobra.Command{
		diskCommand(a),
		diskGroupCommand(a),
		volumeCommand(a),
		plexCommand(a),
		volumeSetCommand(a),
		taskCommand(a),
		snapshotsCommand(a),
		pathCommand(a),
	}
}
