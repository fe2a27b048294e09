// Package cli is the command line, `holdfast NOUN VERB`. It decides nothing: it
// turns words into calls of the API and answers into words, with an exit status
// that programs can rely on (docs/reference/codes.md).
//
//	C1  results go to standard output, everything else to standard error
//	C2  with -o json or yaml the first key is "schema", whose number is raised when a field changes its meaning or goes
//	C3  an error says what to do next, if anything can be done
//	C4  setup, service and top ask questions. Other commands ask only a person at a terminal, before they destroy
//	    something: in a script they do what their line says, or fail
//
// The daemons and the lab are commands of the same binary; cmd/holdfast adds
// them, so that this package needs to know none of them.
package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/cli/backupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/clustercmd"
	"github.com/holdfast-ha/holdfast/internal/cli/compat"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/vxvm"
	"github.com/holdfast-ha/holdfast/internal/cli/fscmd"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/guestcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/replicacmd"
	"github.com/holdfast-ha/holdfast/internal/cli/servicecmd"
	"github.com/holdfast-ha/holdfast/internal/cli/setupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/sitecmd"
	"github.com/holdfast-ha/holdfast/internal/cli/topcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/upgradecmd"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
)

// Main runs a command line and returns its exit status. more are commands
// beside those of this package.
func Main(ctx context.Context, s kit.Streams, args []string, more ...*cobra.Command) int {
	return newApp(s, more...).Execute(ctx, args)
}

func newApp(s kit.Streams, more ...*cobra.Command) *kit.App {
	a := &kit.App{Streams: s}
	a.Root = func(run *kit.App) *cobra.Command {
		if run != a { // the other commands belong to the outer tree
			return rootCommand(run)
		}
		return rootCommand(run, more...)
	}
	return a
}

// Command is the whole tree of commands, for whoever looks at it instead of running it.
func Command(s kit.Streams, more ...*cobra.Command) *cobra.Command {
	return rootCommand(newApp(s), more...)
}

func rootCommand(a *kit.App, more ...*cobra.Command) *cobra.Command {
	for _, c := range more {
		strict(c)
		if c.Name() == "iod" { // the daemon's own command: what looks into it stands below
			c.AddCommand(volumecmd.IodCommands(a)...)
		}
	}
	root := a.NewRoot(slices.Concat(
		[]*cobra.Command{
			a.OperationCommand(), versionCommand(a), setupcmd.Command(a), upgradecmd.Command(a), topcmd.Command(a),
			guestcmd.Command(a), replicacmd.Command(a), fscmd.Command(a), sitecmd.Command(a),
			backupcmd.ExtendService(a, servicecmd.Command(a)), servicecmd.PoolCommand(a), vxvm.VxdmpadmCommand(a),
			backupcmd.Command(a),
		},
		clustercmd.Commands(a),
		groupcmd.Commands(a),
		volumecmd.Commands(a),
		volumecmd.FieldCommands(a),
		compat.Commands(a),
		vxvm.Commands(a),
		more,
	))
	sortIntoSections(root)
	handBackToOlder(a, root)
	askBeforeDangers(a, root)
	return root
}

// strict gives a command of another package, and those below it, the manners of
// this one's: too few or too many words are a wrong command line.
func strict(c *cobra.Command) {
	for _, sub := range c.Commands() {
		strict(sub)
	}
	if c.HasSubCommands() && (c.Args == nil || c.Args(c, []string{"x"}) != nil) {
		kit.Grouped(c)
		return
	}
	check := c.Args
	if check == nil {
		return
	}
	c.Args = func(c *cobra.Command, have []string) error {
		err := check(c, have)
		if err == nil || errors.As(err, new(*kit.Exit)) {
			return err
		}
		for n := range have {
			if check(c, have[:n]) == nil {
				return kit.WrongNumber(c, "too many arguments")
			}
		}
		return kit.WrongNumber(c, "an argument is missing")
	}
}

func versionCommand(a *kit.App) *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Print the version of this program", Args: kit.Args(0, 0),
		RunE: func(*cobra.Command, []string) error {
			_, err := fmt.Fprintln(a.Out, "holdfast "+kit.Version())
			return err
		},
	}
}
