package attr

import (
	"fmt"
	"path/filepath"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
)

// SplitCommand splits a command line whose first word must be the absolute path of a program.
func SplitCommand(s string) ([]string, error) {
	argv, err := shellwords.Split(s)
	switch {
	case err != nil:
		return nil, err
	case len(argv) == 0:
		return nil, fmt.Errorf("it is empty: give the absolute path of a program")
	case !filepath.IsAbs(argv[0]):
		return nil, fmt.Errorf("%q is not an absolute path: no search path and no shell is used", argv[0])
	}
	return argv, nil
}

// Variables splits "A=b C='d e'" into environment variables.
func Variables(s string) ([]string, error) {
	vars, err := shellwords.Split(s)
	if err != nil {
		return nil, err
	}
	for _, v := range vars {
		if name, _, ok := strings.Cut(v, "="); !ok || name == "" {
			return nil, fmt.Errorf("%q is not of the form NAME=value", v)
		}
	}
	return vars, nil
}
