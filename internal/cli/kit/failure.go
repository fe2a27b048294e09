package kit

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

func (f *Failure) Error() string { return f.Message }

func (e *Exit) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit status %d", e.Status)
	}
	return e.Err.Error()
}

func (e *Exit) Unwrap() error { return e.Err }

func (f *Failure) Hint(c *cobra.Command) *Failure {
	f.Next = c.CommandPath() + " --help shows how it is used"
	return f
}

// Failure is an error as it is shown.
type Failure struct {
	Code    string
	Message string
	Next    string
	// All faults of a configuration, one line each.
	Faults []string
}

// An Exit is an error of a command beside those of this package that ends the
// program with a status of its own. Without Err all has been said.
type Exit struct {
	Status int
	Err    error
}

func Usage(format string, args ...any) *Failure {
	return &Failure{Code: errcode.Usage, Message: fmt.Sprintf(format, args...)}
}

// Fail prints an error and returns the exit status (C3).
func (a *App) Fail(err error) int {
	f := FailureOf(err)
	if a.Output == "json" || a.Output == "yaml" {
		a.failMachine(f)
		return errcode.Of(f.Code).Exit
	}
	for _, line := range f.Faults {
		fmt.Fprintln(a.Err, line)
	}
	code := ""
	if f.Code != "" {
		code = " [" + f.Code + "]"
	}
	fmt.Fprintf(a.Err, "holdfast: %s%s\n", f.Message, code)
	if f.Next != "" {
		fmt.Fprintf(a.Err, "  %s\n", f.Next)
	}
	if f.Code == "" {
		return errcode.ExitError
	}
	return errcode.Of(f.Code).Exit
}

// FailureOf turns any error into a failure.
func FailureOf(err error) *Failure {
	var f *Failure
	switch {
	case errors.As(err, &f):
		return f
	case errors.Is(err, context.Canceled):
		return &Failure{Code: "", Message: "interrupted"}
	}
	return &Failure{Message: strings.TrimSpace(err.Error())}
}

func HasCode(err error, code string) bool {
	f := new(Failure)
	return errors.As(err, &f) && f.Code == code
}

func (f *Failure) Then(next string) *Failure {
	f.Next = next
	return f
}
