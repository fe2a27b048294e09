//go:build linux

package attach

import (
	"context"
	"log/slog"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/keeper/keeperpb"
)

// TestCloseWaitsForAllAtOnce: iod has five seconds to stop, however many devices it has. Here neither of two helpers
// ends before the other one has begun.
func TestCloseWaitsForAllAtOnce(t *testing.T) {
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	k, _, err := keeper.Connect(dir, log)
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	pipe := filepath.Join(dir, "pipe")
	if err := unix.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	helper := []string{"timeout", "60", "sh", "-c", `if [ "$2" = a ]; then : >"$0"; else : <"$0"; fi`, pipe}
	m := &Manager{o: Options{Keeper: k, Helper: helper, Log: log}, devices: map[string]*Device{}}
	for _, name := range []string{"a", "b"} {
		kept := &keeperpb.BlockDevice{Device: name, File: filepath.Join(dir, name)}
		m.note(&Device{manager: m, kept: kept}, true)
	}
	if err := m.Close(context.Background()); err != nil || len(m.devices) > 0 {
		t.Errorf("%d devices are left: %v", len(m.devices), err)
	}
}
