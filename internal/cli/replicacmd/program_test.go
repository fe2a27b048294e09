package replicacmd_test

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/cli/compat/vxvm"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/replicacmd"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
)

// holdfast has the commands for replicas, and the others that show or use a replica.
var holdfast = clitest.With(func(a *kit.App) []*cobra.Command {
	return slices.Concat([]*cobra.Command{replicacmd.Command(a)}, volumecmd.Commands(a), groupcmd.Commands(a),
		vxvm.Commands(a))
})
