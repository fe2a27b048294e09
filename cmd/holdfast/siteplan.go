package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/node/siteplan"
)

// planScript is the parent of a plan's script.
func planScript() *cobra.Command {
	return &cobra.Command{
		Use: siteplan.SuperviseCommand, Short: "Run a script of a plan for clusterd",
		Hidden: true, DisableFlagParsing: true, Args: cobra.ExactArgs(1),
		Run: func(_ *cobra.Command, args []string) { os.Exit(siteplan.Supervise(args[0])) },
	}
}
