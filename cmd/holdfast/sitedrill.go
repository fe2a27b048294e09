package main

import (
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/node/sitedrill"
)

// drillSandbox is the first process of a site drill. clusterd quotes its error.
func drillSandbox() *cobra.Command {
	return &cobra.Command{
		Use: sitedrill.Command, Short: "Run the copy of a group for a site drill",
		Hidden: true, DisableFlagParsing: true,
		Run: func(_ *cobra.Command, args []string) {
			if err := sitedrill.Main(args); err != nil {
				fmt.Fprintln(os.Stderr, err)
				os.Exit(1)
			}
		},
	}
}
