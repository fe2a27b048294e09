package kit

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

// Grouped makes a command that only has subcommands: alone it shows them, and
// it knows when a word was none of them.
func Grouped(c *cobra.Command, sub ...*cobra.Command) *cobra.Command {
	c.AddCommand(sub...)
	c.Args = cobra.ArbitraryArgs
	c.RunE = func(c *cobra.Command, args []string) error {
		if len(args) == 0 {
			return c.Help()
		}
		var names []string
		for _, s := range c.Commands() {
			if s.IsAvailableCommand() {
				names = append(names, s.Name())
			}
		}
		return &Failure{Code: errcode.Usage,
			Message: fmt.Sprintf("there is no command %q", c.CommandPath()+" "+args[0]),
			Next:    protoyaml.DidYouMean(args[0], names, "commands")}
	}
	return c
}

// Args checks the number of arguments and says which are missing.
func Args(least, most int) cobra.PositionalArgs {
	return func(c *cobra.Command, have []string) error {
		if len(have) >= least && len(have) <= most {
			return nil
		}
		if len(have) < least {
			return WrongNumber(c, "an argument is missing")
		}
		return WrongNumber(c, "too many arguments")
	}
}

func WrongNumber(c *cobra.Command, what string) error {
	return Usage("%s: %s", what, strings.TrimSuffix(c.UseLine(), " [flags]")).Hint(c)
}

// ArgAt is a word of a list, or empty beyond its end.
func ArgAt(words []string, i int) string {
	if i < len(words) {
		return words[i]
	}
	return ""
}

// Simple is a command that does one thing at once to what it names.
func (a *App) Simple(
	use, short string,
	names func(*v1.Configuration) []string, done string, do func(context.Context, *Client, string) error,
) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: use, Short: short, Args: Args(1, 1), ValidArgsFunction: a.Complete(names),
		RunE: a.WithClient(func(ctx context.Context, c *Client, args []string) error {
			if err := do(ctx, c, args[0]); err != nil {
				return err
			}
			return a.Did(args[0], args[0]+" "+done)
		}),
	})
}
