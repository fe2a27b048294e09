package core

import (
	"context"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// FileSystems are those on this machine's block devices.
type FileSystems interface {
	// Fit the file system to a size, or only check that it can be done. The error is [Stale] while the device is
	// too small.
	Fit(device string, size int64, check bool) (*v1.FileSystemInfo, error)
	// RehearseFit is the check of Fit without its repairs. It writes nothing.
	RehearseFit(device string, size int64) (*v1.FileSystemInfo, error)
	// Freeze file systems and applications. If it fails, nothing stays frozen. Snapshots of the volumes in unreplayed
	// need Replay before they mount read-only.
	Freeze(ctx context.Context, f Freezing) (_ Thaw, unreplayed []string, _ error)
	// Replay the log of the XFS on a snapshot's device.
	Replay(ctx context.Context, device string) error
	// Protect makes a device read-only for the kernel, or ends that and drops what the kernel has cached.
	Protect(ctx context.Context, device string, readOnly bool) error
	// Prefer has UUIDs and labels lead to these devices, in place of the earlier ones of their directory.
	Prefer(ctx context.Context, dir string, devices []string) error
}

// A Freezing says what is to be kept still on this machine.
type Freezing struct {
	// Devices by GROUP/VOLUME. They need not exist.
	Devices map[string]string
	// Claim the devices instead: see [v1.FreezeFileSystemsRequest].
	Claim bool
	// Limit ends it, whatever becomes of the manager.
	Limit time.Duration
}

// A Thaw ends a freeze, and reports how that has gone.
type Thaw func(ctx context.Context) *v1.ThawFileSystemsResponse
