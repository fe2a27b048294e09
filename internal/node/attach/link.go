//go:build linux

package attach

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
	"github.com/holdfast-ha/holdfast/internal/volume/ublk"
)

// checkLink refuses to replace the link to a volume of the same name that another iod of this machine serves.
func (m *Manager) checkLink(v Volume) error {
	device, err := os.Readlink(v.Link)
	if err != nil {
		return nil
	}
	file := cmp.Or(blockdev.Backing(device), ublk.Name(device))
	runDir, same := strings.CutSuffix(file, "/"+filepath.Join(directory, v.Group, v.Name))
	if !same || !keeper.ServesApart(runDir, m.o.RunDir) {
		return nil
	}
	return fmt.Errorf("%s leads to a volume of the daemons in %s: detach that first, or rename one of the two groups",
		v.Link, runDir)
}

// Relink makes the device's link again if somebody has removed it.
func (d *Device) Relink() error {
	if _, err := os.Lstat(d.kept.Link); !os.IsNotExist(err) {
		return nil
	}
	return blockdev.Link(d.kept.Link, d.kept.Device)
}
