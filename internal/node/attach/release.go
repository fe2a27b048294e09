//go:build linux

package attach

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/holdfast-ha/holdfast/internal/node/keeper/keeperpb"
	"github.com/holdfast-ha/holdfast/internal/volume/fuse"
)

// The kernel goes on holding requests back when the process that asked for it is gone, and an iod of an earlier release
// knows nothing of that. So whoever leaves such an iod running releases them.

// ReleaseAll releases the requests of all devices, whoever has held them back.
func ReleaseAll(runDir string) error {
	if !mayLackResend() {
		return nil
	}
	items, err := handedOver(context.Background(), runDir)
	for _, i := range items {
		if Attached(i).GetDriver() == keeperpb.Driver_DRIVER_FUSE && len(i.Files) == rootFile+1 {
			err = errors.Join(err, releaseRoot(i.Files[rootFile]))
		}
		_ = i.Close()
	}
	return err
}

func releaseRoot(root int) error {
	number, err := fuse.DeviceOf(root)
	if err != nil || !fuse.Connected(number) {
		return err
	}
	return fuse.Release(number)
}

// ReleaseAtExit starts a helper that does [ReleaseAll] when this process ends in any way, or calls release.
func ReleaseAtExit(runDir string) (release func() error, _ error) {
	if !mayLackResend() {
		return func() error { return nil }, nil
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd, errOut := (&Manager{o: Options{Helper: []string{self, HelperCommand}}}).helper("release", runDir)
	alive, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return nil, err
	}
	return func() error {
		_ = alive.Close()
		if err := cmd.Wait(); err != nil {
			return errors.Join(fmt.Errorf("release the requests: %v: %s", err, errOut), ReleaseAll(runDir))
		}
		return nil
	}, nil
}

// releaseAfter is the helper's side of ReleaseAtExit.
func releaseAfter(parent io.Reader, runDir string) error {
	_, _ = io.Copy(io.Discard, parent)
	return ReleaseAll(runDir)
}
