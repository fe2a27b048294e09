// Package clitest runs commands against a fake node or a fake vold. A test names the commands that it needs, so a
// change of other commands does not run it again. Importing the package makes output independent of the machine.
package clitest

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

func init() {
	time.Local = time.UTC // times are printed in the local zone
	os.Unsetenv("HOLDFAST_API")
}

// A Program runs a command line and returns its exit status.
type Program func(ctx context.Context, s kit.Streams, args []string) int

// With returns holdfast with only these commands, and holdfast operation.
func With(commands func(*kit.App) []*cobra.Command) Program {
	root := func(a *kit.App) *cobra.Command { return a.NewRoot(append(commands(a), a.OperationCommand())) }
	return func(ctx context.Context, s kit.Streams, args []string) int {
		return (&kit.App{Streams: s, Root: root}).Execute(ctx, args)
	}
}

// Run returns what a command line prints, and its exit status, in one text.
func (p Program) Run(t *testing.T, args ...string) string {
	t.Helper()
	var out, errs Buffer
	status := p(t.Context(), kit.Streams{In: strings.NewReader(""), Out: &out, Err: &errs}, args)
	text := out.String()
	if e := errs.String(); e != "" {
		text += "stderr:\n" + e
	}
	return fmt.Sprintf("%sexit %d\n", text, status)
}

// Golden compares a text with testdata/NAME.golden.
func Golden(t *testing.T, name, got string) {
	t.Helper()
	testkit.Golden(t, filepath.Join("testdata", name+".golden"), got)
}

// Buffer may be written to and read at the same time.
type Buffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *Buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}
