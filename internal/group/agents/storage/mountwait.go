package storage

import (
	"context"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// vold takes a volume's block device away for a restore, and gives it back by itself when that has ended or failed.
// A mount may come just then.

const (
	// devicePatience is how long a mount waits for the device of a volume.
	devicePatience = 5 * time.Second
	deviceAgain    = 50 * time.Millisecond
)

// awaitVolume waits a while for a device that is missing, if it is that of a volume whose disk group is imported here.
// The mount then says what is wrong.
func awaitVolume(ctx context.Context, h *host.Host, device string) {
	volume, isVolume := strings.CutPrefix(device, "/dev/holdfast/")
	if !isVolume {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, devicePatience)
	defer cancel()
	group, _, _ := strings.Cut(volume, "/")
	awaitFile(ctx, device, func() bool {
		g, _ := VolumeManager(h).imported(ctx, group) // nothing comes from a vold that does not answer
		return g != nil
	})
}

// awaitFile returns when a file exists, or will not come.
func awaitFile(ctx context.Context, path string, mayCome func() bool) {
	for host.Missing(path) && mayCome() {
		if !host.Rest(ctx, deviceAgain) {
			return
		}
	}
}
