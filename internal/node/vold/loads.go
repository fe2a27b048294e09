package vold

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/fiber/live"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

// loadsKept is how long the record of a volume stays whose group has left this machine.
const loadsKept = 90 * 24 * time.Hour

// loadFiles implements writeload.Files.
type loadFiles struct {
	loop *live.Loop
	dir  string
}

func (v *vold) openLoads() loadFiles {
	f := loadFiles{v.loop, v.statePath("loads")}
	entries, _ := os.ReadDir(f.dir)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > loadsKept {
			_ = os.Remove(filepath.Join(f.dir, e.Name()))
		}
	}
	return f
}

func (f loadFiles) Read(volume ondisk.ID) (b []byte, err error) {
	f.loop.Outside(func() { b, err = os.ReadFile(filepath.Join(f.dir, volume.String())) })
	return b, unlessAbsent(err)
}

func (f loadFiles) Write(volume ondisk.ID, record []byte) (err error) {
	f.loop.Outside(func() {
		if path := filepath.Join(f.dir, volume.String()); record == nil {
			err = unlessAbsent(os.Remove(path))
		} else if err = os.MkdirAll(f.dir, 0o700); err == nil {
			err = atomicfile.Write(path, record, 0o600)
		}
	})
	return err
}

func unlessAbsent(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
