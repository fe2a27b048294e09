// Package groupcmd has the commands for the configuration, groups and resources, and those that explain and simulate.
package groupcmd

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// Commands returns the top-level commands of this package.
func Commands(a *kit.App) []*cobra.Command {
	return []*cobra.Command{
		groupCommand(a),
		packageCommand(a),
		resourceCommand(a),
		typeCommand(a),
		signalCommand(a),
		applyCommand(a),
		diffCommand(a),
		exportCommand(a),
		configCommand(a),
		explainCommand(a),
		simulateCommand(a),
		importCommand(a),
		mapCommand(a),
	}
}
