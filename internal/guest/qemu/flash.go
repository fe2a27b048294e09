package qemu

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
)

// A migration sends the flash memory with the UEFI variables only once: QEMU does not mark a write to it as changed
// memory. The target would get a gap where the guest has written since. The guest notices nothing until its next
// boot. Then its firmware stops reading at the gap, and drops each variable that came later.

var errVariablesChanged = errors.New("the guest has changed its UEFI variables during the migration, and QEMU would " +
	"lose that change: migrate it again, or switch its group")

// flashFiles are those in which a QEMU that works in dir keeps UEFI variables. An overlay does not count: that guest
// loses its variables anyway.
func flashFiles(ctx context.Context, c *qmp.Client, dir string) (files []string, err error) {
	drives, err := queryDrives(ctx, c)
	for _, d := range drives {
		if !strings.HasPrefix(d.Device, "pflash") || !d.isWritable() || d.Inserted.BackingFiles > 0 {
			continue
		}
		file := d.Inserted.File
		if !filepath.IsAbs(file) {
			file = filepath.Join(dir, file)
		}
		files = append(files, file)
	}
	return files, err
}

// A flashGuard carries a migration's stream only while the flash memory stays as it was.
//
// QEMU writes the file before it stops the guest, and sends its last bytes after that. So no target gets the whole of
// a guest whose flash memory has changed.
type flashGuard struct {
	io.ReadWriteCloser
	// modified is when each file was last written before the migration. A clock's tick is shorter than the first
	// pass over the memory, at whose end QEMU sends the flash.
	modified map[string]time.Time
	abort    func(error)
}

// guardFlash must be called before the migration begins. abort learns why the stream breaks.
func guardFlash(peer io.ReadWriteCloser, files []string, abort func(error)) (flashGuard, error) {
	g := flashGuard{ReadWriteCloser: peer, modified: map[string]time.Time{}, abort: abort}
	for _, file := range files {
		modified, err := lastWrite(file)
		if err != nil {
			return g, err
		}
		g.modified[file] = modified
	}
	return g, nil
}

func (g flashGuard) Write(b []byte) (int, error) {
	if err := g.check(); err != nil {
		g.abort(err)
		return 0, err
	}
	return g.ReadWriteCloser.Write(b)
}

func (g flashGuard) check() error {
	for file, before := range g.modified {
		now, err := lastWrite(file)
		if err != nil {
			return err
		}
		if !now.Equal(before) {
			return errVariablesChanged
		}
	}
	return nil
}

func lastWrite(file string) (time.Time, error) {
	info, err := os.Stat(file)
	if err != nil {
		return time.Time{}, fmt.Errorf("the guest's UEFI variables can't be watched: %w; use holdfast group switch", err)
	}
	return info.ModTime(), nil
}
