package filesystem

import (
	"fmt"

	"github.com/holdfast-ha/holdfast/internal/linux/mounts"
	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
)

// refuseGFS2 refuses to freeze a mounted GFS2. One node's freeze acts on all of them, but each would get the order, and
// they would wait for each other.
func refuseGFS2(volumes []Volume) error {
	for _, v := range volumes {
		if v.Device != "" && mounts.GFS2Directory(majorMinor(blockdev.Number(v.Device))) != "" {
			return fmt.Errorf("volume %s holds a mounted GFS2, which Holdfast does not freeze", v.Name)
		}
	}
	return nil
}
