package kit

import (
	"errors"
	"io"
	"os"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// FileFlag is -f, which may be given several times.
func FileFlag(c *cobra.Command, files *[]string) {
	c.Flags().StringArrayVarP(files, "file", "f", nil,
		"file with documents, - for standard input; may be given more than once")
	Must(c.MarkFlagFilename("file", "yaml", "yml"))
}

func LocalFault(f *v1.Fault) config.Fault {
	return config.Fault{Path: f.GetPath(), Problem: f.GetProblem(), Fix: f.GetFix(), Note: f.GetNote()}
}

func (a *App) ReadToken(name string) ([]byte, error) {
	if name == "-" {
		return io.ReadAll(io.LimitReader(a.In, 64<<10))
	}
	return admin.ReadFile(name)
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
