package admin

import (
	"fmt"
	"io"
	"os"

	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/config"
)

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
func BadConfig(faults []config.Fault) *failure.Error {
	f := &failure.Error{Code: errcode.BadConfig}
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
