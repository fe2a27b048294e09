//go:build linux

package attach

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/node/keeper/keeperpb"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
	"github.com/holdfast-ha/holdfast/internal/volume/ublk"
)

// Devices of nbd and ublk outlive iod and its keeper together, with their mounts and the writes that wait there. Such
// an orphan must go on only with its own volume, and only if no other host has had that. vold decides so for all that a
// former iod has left. So a file beside each device's name has a copy of its item.

// keptMark follows the name of that file.
const keptMark = "@kept"

// OutlivesKeeper reports whether an item is of a device that does.
func OutlivesKeeper(i keeper.Item) bool {
	driver := Attached(i).GetDriver()
	return driver == keeperpb.Driver_DRIVER_NBD || driver == keeperpb.Driver_DRIVER_UBLK
}

func writeKept(i keeper.Item) error {
	if err := os.MkdirAll(filepath.Dir(i.Name), 0o700); err != nil {
		return err
	}
	next := i.Name + "@next"
	if err := os.WriteFile(next, i.Data, 0o600); err != nil {
		return err
	}
	return os.Rename(next, i.Name+keptMark)
}

// forget the item of a device.
func (m *Manager) forget(name string) error {
	_ = os.Remove(name + keptMark) // most have none
	return m.o.Keeper.Drop(name)
}

// Orphans gives the keeper the items of the devices that a former keeper had, and returns them.
func (m *Manager) Orphans() (items []keeper.Item) {
	paths, _ := filepath.Glob(filepath.Join(m.o.RunDir, directory, "*", "*"+keptMark)) // the pattern is a good one
	for _, path := range paths {
		i := keeper.Item{Name: strings.TrimSuffix(path, keptMark)}
		if m.o.Keeper.Has(i.Name) {
			continue
		}
		i.Data, _ = os.ReadFile(path)
		device := Attached(i).GetDevice()
		if !OutlivesKeeper(i) || blockdev.Backing(device) != i.Name && ublk.Name(device) != i.Name {
			_ = os.Remove(path)
			continue
		}
		if err := m.o.Keeper.Keep(i); err != nil && !errors.Is(err, keeper.ErrAlone) {
			m.o.Log.Warn("the keeper does not take a block device", "device", device, "error", err)
		}
		items = append(items, i)
	}
	return items
}
