package volumecmd_test

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/cli/compat/vxvm"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
)

// holdfast has the commands for volumes, and those of Veritas that run them.
var holdfast = clitest.With(func(a *kit.App) []*cobra.Command {
	iod := &cobra.Command{Use: "iod"}
	iod.AddCommand(volumecmd.IodCommands(a)...)
	return slices.Concat(volumecmd.Commands(a), volumecmd.FieldCommands(a), vxvm.Commands(a),
		[]*cobra.Command{iod, vxvm.VxdmpadmCommand(a)})
})
