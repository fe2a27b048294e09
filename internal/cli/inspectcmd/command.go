// Package inspectcmd is `holdfast inspect`: it reads what stands on a disk, damaged or not,
// without any daemon, and never writes.
package inspectcmd

import (
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/admin/offline"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// Command is `holdfast inspect`.
func Command() *cobra.Command {
	root := &cobra.Command{
		Use:   "inspect",
		Short: "Read a disk's records without a daemon",
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 0 {
				return usage(c, "there is no command %q", c.CommandPath()+" "+args[0])
			}
			return nil
		},
		RunE: func(c *cobra.Command, _ []string) error { return c.Help() },
	}
	root.AddCommand(disk(), key())
	return root
}

func usage(c *cobra.Command, format string, args ...any) error {
	return &kit.Exit{Status: errcode.ExitUsage,
		Err: fmt.Errorf(format+"; "+c.CommandPath()+" --help shows how it is used", args...)}
}

func disk() *cobra.Command {
	var output string
	c := &cobra.Command{
		Use:   "disk DEVICE",
		Short: "Read the records of a disk of a disk group",
		Long: `Read the records of a disk of a disk group: its header, both slots for the
group's configuration, and what is known to be decided.

It goes on as far as a damaged disk allows, and says where it stopped. No daemon is
asked, nothing is written. The status is 0 only if the disk is as it should be.`,
		Example: `  holdfast inspect disk /dev/sdb
  holdfast inspect disk /dev/sdb -o json`,
		Args: func(c *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usage(c, "name one device or file")
			}
			return nil
		},
		RunE: func(c *cobra.Command, args []string) error {
			if output != "table" && output != "json" {
				return usage(c, "-o %s: use table or json", output)
			}
			err := offline.InspectDisk(c.Context(), c.OutOrStdout(), args[0], output == "json")
			switch {
			case errors.Is(err, os.ErrNotExist):
				return &kit.Exit{Status: errcode.ExitUsage, Err: err}
			case err != nil:
				return &kit.Exit{Status: errcode.ExitError, Err: err}
			}
			return nil
		},
	}
	c.Flags().StringVarP(&output, "output", "o", "table", "output format: table or json")
	if err := c.RegisterFlagCompletionFunc("output", cobra.FixedCompletions([]string{"table", "json"}, cobra.ShellCompDirectiveNoFileComp)); err != nil {
		panic(err) // the flag was defined above
	}
	return c
}
