package kit

import (
	"errors"
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
)

func (e *Exit) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit status %d", e.Status)
	}
	return e.Err.Error()
}

func (e *Exit) Unwrap() error { return e.Err }

// Failure is an error as it is shown.
type Failure = failure.Error

// An Exit is an error of a command beside those of this package that ends the
// program with a status of its own. Without Err all has been said.
type Exit struct {
	Status int
	Err    error
}

func Usage(format string, args ...any) *Failure { return failure.Usage(format, args...) }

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
func FailureOf(err error) *Failure { return failure.Of(err) }

func HasCode(err error, code string) bool {
	f := new(Failure)
	return errors.As(err, &f) && f.Code == code
}
