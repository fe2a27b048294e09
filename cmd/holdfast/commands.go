package main

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/arbiter/arbitercmd"
	"github.com/holdfast-ha/holdfast/internal/inspectcmd"
	"github.com/holdfast-ha/holdfast/internal/lab"
	"github.com/holdfast-ha/holdfast/internal/lockdiskcmd"
)

// commands are those beside the command line of a cluster.
func commands() []*cobra.Command {
	return append(daemons(), arbitercmd.Command(), lockdiskcmd.Command(), inspectcmd.Command(), lab.Command())
}
