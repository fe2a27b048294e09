package filesystem

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/blockdev"
)

// refuseGFS2 refuses to freeze a mounted GFS2. One node's freeze acts on all of them, but each would get the order, and
// they would wait for each other.
func refuseGFS2(volumes []Volume) error {
	mounted, _ := filepath.Glob("/sys/fs/gfs2/*/id")
	for _, path := range mounted {
		id, _ := os.ReadFile(path) // it may just have been unmounted
		for _, v := range volumes {
			if v.Device != "" && strings.TrimSpace(string(id)) == majorMinor(blockdev.Number(v.Device)) {
				return fmt.Errorf("volume %s holds a mounted GFS2, which Holdfast does not freeze", v.Name)
			}
		}
	}
	return nil
}
