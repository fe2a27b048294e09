package kit

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// FileFlag is -f, which may be given several times.
func FileFlag(c *cobra.Command, files *[]string) {
	c.Flags().StringArrayVarP(files, "file", "f", nil,
		"file with documents, - for standard input; may be given more than once")
	Must(c.MarkFlagFilename("file", "yaml", "yml"))
}

const MaxFile = 64 << 20

func ReadFile(name string) ([]byte, error) {
	f, err := os.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, MaxFile))
}

// BadConfig is the failure for a configuration with faults.
func BadConfig(faults []config.Fault) *Failure {
	f := &Failure{Code: errcode.BadConfig}
	for _, fault := range faults {
		f.Faults = append(f.Faults, fault.String())
	}
	n := fmt.Sprintf("%d faults", len(faults))
	if len(faults) == 1 {
		n = "1 fault"
	}
	f.Message = n + "; nothing was changed"
	return f
}

func LocalFault(f *v1.Fault) config.Fault {
	return config.Fault{Path: f.GetPath(), Problem: f.GetProblem(), Fix: f.GetFix(), Note: f.GetNote()}
}

func (a *App) ReadToken(name string) ([]byte, error) {
	if name == "-" {
		return io.ReadAll(io.LimitReader(a.In, 64<<10))
	}
	return ReadFile(name)
}

// WriteNewFile makes a file that did not exist.
func WriteNewFile(name string, text []byte) error {
	f, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY|os.O_EXCL, 0o600)
	if err != nil {
		return &Failure{Code: errcode.Usage, Message: err.Error(), Next: "name a file that does not exist"}
	}
	_, err = f.Write(text)
	return errors.Join(err, f.Sync(), f.Close())
}
