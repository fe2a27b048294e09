package main

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/cli/arbitercmd"
	"github.com/holdfast-ha/holdfast/internal/cli/inspectcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/lockdiskcmd"
	"github.com/holdfast-ha/holdfast/internal/lab"
)

// commands are those beside the command line of a cluster.
func commands() []*cobra.Command {
	return append(daemons(), arbitercmd.Command(), lockdiskcmd.Command(), inspectcmd.Command(), lab.Command())
}
