// Package clustercmd has the commands for the cluster as a whole: status, nodes, links, quorum, fencing, users and
// events.
package clustercmd

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// Commands returns the top-level commands of this package.
func Commands(a *kit.App) []*cobra.Command {
	return []*cobra.Command{
		statusCommand(a),
		conditionCommand(a),
		clusterCommand(a),
		nodeCommand(a),
		linkCommand(a),
		quorumCommand(a),
		zoneCommand(a),
		fenceCommand(a),
		eventsCommand(a),
		notifierCommand(a),
		userCommand(a),
		metricsCommand(a),
		doctorCommand(a),
		supportBundleCommand(a),
		consoleCommand(a),
	}
}
