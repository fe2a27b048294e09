//go:build linux

package iod

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

// knownCopies has a file for each disk of which a path has shown an older copy, with the lowest stamp that is not that
// copy's. Unlike [stamps] it outlasts the keeper and a reboot, so a copy that was found out once is not served later.
// The file goes when vold closes the disk, as at a deport.
type knownCopies struct {
	dir string
	log *slog.Logger
	mu  sync.Mutex
}

func (k *knownCopies) file(disk ondisk.ID) string {
	return filepath.Join(k.dir, hex.EncodeToString(disk[:]))
}

// above returns the lowest stamp that no known copy of a disk has; 0: none is known.
func (k *knownCopies) above(disk ondisk.ID) (stamp uint64) {
	text, err := os.ReadFile(k.file(disk))
	if err == nil {
		_, err = fmt.Sscan(string(text), &stamp)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		k.log.Warn("an older copy may be taken for a disk", "file", k.file(disk), "error", err)
	}
	return stamp
}

// note a copy with this stamp.
func (k *knownCopies) note(disk ondisk.ID, stamp uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if stamp < k.above(disk) {
		return
	}
	err := os.MkdirAll(k.dir, 0o700)
	if err == nil {
		err = atomicfile.Write(k.file(disk), fmt.Appendln(nil, stamp+1), 0o600)
	}
	if err != nil {
		k.log.Warn("after a restart, an older copy may be taken for a disk", "file", k.file(disk), "error", err)
	}
}

func (k *knownCopies) forget(disk ondisk.ID) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err := os.Remove(k.file(disk)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		k.log.Warn("a restored disk may be refused as an older copy", "error", err)
	}
}
