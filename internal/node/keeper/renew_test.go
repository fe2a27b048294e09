//go:build linux

package keeper

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/supervise"
)

// K6: the old daemons get no signal unless iod is drained.
func TestRefusedRenewal(t *testing.T) {
	dir := t.TempDir()
	self, _ := os.Executable()
	newer := filepath.Join(dir, "newer")
	err := errors.Join(unix.Mkfifo(filepath.Join(dir, "pipe"), 0o600), exec.Command("cp", self, newer).Run())
	if err != nil {
		t.Fatal(err)
	}
	said, err := os.OpenFile(filepath.Join(dir, "pipe"), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer said.Close()
	hear := func(lines int) {
		for range lines {
			_, _ = fmt.Fscanln(said, new(string), new(int), new(int))
		}
	}
	t.Setenv(roleVariable, dir)
	start := func(program string, drained error) (end func(cause error)) {
		o := Options{RunDir: dir, Iod: []string{program, "iod"}, Vold: []string{program, "vold"}, Log: quiet}
		o.Drain = func(context.Context) error { return drained }
		ctx, cancel := context.WithCancelCause(context.Background())
		ended := make(chan error, 1)
		go func() { ended <- Run(ctx, o) }()
		return func(cause error) { cancel(cause); <-ended }
	}
	end := start(self, errors.New("nothing is older, so this is not asked for"))
	hear(2)
	end(supervise.ErrSuccessor)

	o := Options{RunDir: dir, Log: quiet, Drain: func(context.Context) error { return errors.New("it hangs") }}
	if !mayRenew(t.Context(), o, self) || mayRenew(t.Context(), o, newer) || Refusal(dir) != "it hangs" {
		t.Errorf("UNSAFE: the refusal is %q", Refusal(dir))
	}

	end = start(newer, nil)
	hear(4) // both end, and begin
	if Refusal(dir) != "" || supervise.Replaced(filepath.Join(dir, IodLockName), newer) {
		t.Errorf("after iod was drained: %q", Refusal(dir))
	}
	end(nil)
}
