package lab

import (
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// The commands of labs end with the statuses of all others (docs/reference/codes.md).

// bad: a word of the command line, or a value in a file, is wrong. Nothing was begun.
func bad(format string, args ...any) error {
	return &kit.Exit{Status: errcode.ExitUsage, Err: fmt.Errorf(format, args...)}
}

// absent: there is no such thing.
func absent(format string, args ...any) error {
	return &kit.Exit{Status: errcode.ExitNotFound, Err: fmt.Errorf(format, args...)}
}

// refused: something else has to happen first.
func refused(format string, args ...any) error {
	return &kit.Exit{Status: errcode.ExitRefused, Err: fmt.Errorf(format, args...)}
}
