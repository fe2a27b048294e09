package main

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/guest/nvram"
)

// guestStateKeeper runs beside the QEMU of each guest that has a state volume.
func guestStateKeeper() *cobra.Command {
	return &cobra.Command{
		Use: nvram.KeeperCommand, Short: "Save a guest's UEFI variables and TPM for clusterd",
		Hidden: true, DisableFlagParsing: true, Args: cobra.ExactArgs(2),
		RunE: func(c *cobra.Command, args []string) error { return nvram.Keep(c.Context(), args[0], args[1]) },
	}
}
