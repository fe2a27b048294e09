package setupcmd

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
)

var holdfast = clitest.With(func(a *kit.App) []*cobra.Command { return []*cobra.Command{Command(a)} })
