package groupcmd

import "github.com/holdfast-ha/holdfast/internal/dev/clitest"

var holdfast = clitest.With(Commands)
