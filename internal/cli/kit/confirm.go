package kit

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

// WithYes gives a command the flag that keeps [App.Asks] from asking.
func (a *App) WithYes(c *cobra.Command) *cobra.Command {
	c.Flags().BoolVarP(&a.agreed, "yes", "y", false, "do not ask on a terminal")
	return c
}

// Agreed reports whether the command has got --yes.
func (a *App) Agreed() bool { return a.agreed }

// Asks reports whether a command should ask before it destroys something.
func (a *App) Asks() bool {
	return !a.agreed && os.Getenv("HOLDFAST_YES") != "1" && a.Typed != nil && a.Typed()
}

// Confirm says what is about to happen, and fails unless the person agrees.
func (a *App) Confirm(ctx context.Context, what string) error {
	fmt.Fprintf(a.Err, "%s\nGo ahead? [no] ", what)
	answer := make(chan string, 1)
	go func() { // Ctrl-C ends ctx, and not the read
		line, _ := bufio.NewReader(a.In).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case word := <-answer:
		if word == "y" || word == "yes" {
			return nil
		}
	case <-ctx.Done():
		fmt.Fprintln(a.Err)
	}
	return &Failure{Code: errcode.Conflict, Message: "nothing was changed", Next: "answer yes, or pass --yes"}
}
