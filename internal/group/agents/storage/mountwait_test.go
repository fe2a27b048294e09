package storage

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

func TestMountWaitsForADeviceThatMayCome(t *testing.T) {
	device := filepath.Join(t.TempDir(), "device")
	asked := 0
	awaitFile(t.Context(), device, func() bool { asked++; return false })
	if asked != 1 {
		t.Errorf("it has asked %d times for a device that will not come", asked)
	}

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	awaitFile(ended, device, func() bool { return true })

	awaitFile(t.Context(), device, func() bool {
		asked++
		return asked < 4 || os.WriteFile(device, nil, 0o600) == nil
	})
	if host.Missing(device) {
		t.Error("it has not waited for the device")
	}
}
