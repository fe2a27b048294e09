package foreign

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/group/agents/external"
)

// Machine returns options that look at this machine's files and OCF agents. The absolute paths of the old cluster are
// looked for below root first, which may be empty.
func Machine(ctx context.Context, root string) Options {
	below := func(path string) string {
		if there := filepath.Join(root, path); root != "" && filepath.IsAbs(path) {
			if _, err := os.Stat(there); err == nil {
				return there
			}
		}
		return path
	}
	return Options{
		Read: func(path string) ([]byte, error) { return ReadFile(below(path)) },
		List: func(dir string) (names []string, err error) {
			entries, err := os.ReadDir(below(dir))
			for _, e := range entries {
				names = append(names, e.Name())
			}
			return names, err
		},
		IsLink: func(path string) bool {
			_, err := os.Readlink(filepath.Join(root, path))
			return err == nil
		},
		OCF: func(provider, agent string) (*v1.ResourceType, error) {
			t, _, err := external.ImportOCF(ctx, provider+":"+agent, false)
			return t, err
		},
	}
}

// ReadFile reads a file that another one names. A device or a pipe would never end.
func ReadFile(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadAll(f)
}

// ReadAll reads enough to tell that a file is too large.
func ReadAll(r io.Reader) ([]byte, error) { return io.ReadAll(io.LimitReader(r, source.MaxBytes+1)) }
