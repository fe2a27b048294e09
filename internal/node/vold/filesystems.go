package vold

import (
	"errors"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/volume/filesystem"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
)

// Fit implements [manager.FileSystems].
func (m *machine) Fit(device string, size int64, check bool) (info *v1.FileSystemInfo, err error) {
	m.loop.Outside(func() {
		var f *filesystem.FileSystem
		if f, err = filesystem.Open(device, m.vold.RunDir); err != nil {
			return
		}
		defer f.Close()
		if check {
			err = f.Check(size)
		} else {
			err = f.Resize(size)
		}
		info = &v1.FileSystemInfo{Type: f.Type, Size: f.Size, MountPoint: f.MountPoint}
	})
	switch {
	case errors.Is(err, filesystem.ErrDeviceSmall):
		return nil, manager.Stale.Errorf("%v", err)
	case err != nil:
		return nil, manager.Refused.Errorf("%v", err)
	}
	return info, nil
}
