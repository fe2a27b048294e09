//go:build linux

package iod

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
)

// stamps has the newest stamp of each disk with several paths: a path that shows an older one leads to a copy. Each is
// in a file, too, since the next iod may find only that path.
//
// A stamp is forgotten when its disk is closed, and with a stop or a reboot. An administrator can then restore the disk
// in its array. Once a copy was seen, the stamp lasts until vold closes the disk, as at a deport.
type stamps struct {
	dir, boot string
	log       *slog.Logger

	mu    sync.Mutex
	known map[ondisk.ID]stamp
	// saving orders the writes of files, which the loop must not wait for.
	saving sync.Mutex
}

type stamp struct {
	number uint64
	// copySeen: a path has shown an older copy.
	copySeen bool
	// wasOpen: this iod has had the disk open. Until then it only waits for a path.
	wasOpen bool
}

// anyBoot stands in a file in place of the boot for which it holds.
const anyBoot = "always"

// loadStamps from a state directory. If the boot is not known, only stamps of known copies are kept.
func loadStamps(stateDir, boot string, log *slog.Logger) *stamps {
	s := &stamps{
		dir: filepath.Join(stateDir, "volumes", "stamps"), boot: boot, log: log,
		known: map[ondisk.ID]stamp{},
	}
	files, _ := os.ReadDir(s.dir) // it is made with the first one
	for _, f := range files {
		if id, err := hex.DecodeString(f.Name()); err == nil && len(id) == len(ondisk.ID{}) {
			s.load(ondisk.ID(id))
		}
	}
	return s
}

func (s *stamps) file(id ondisk.ID) string { return filepath.Join(s.dir, hex.EncodeToString(id[:])) }

func (s *stamps) load(id ondisk.ID) {
	var number uint64
	var boot string
	text, err := os.ReadFile(s.file(id))
	if err == nil && len(text) > 0 { // a power cut may leave it empty
		_, err = fmt.Sscan(string(text), &number, &boot)
	}
	switch {
	case err != nil:
		s.log.Warn("an older copy may be taken for a disk", "file", s.file(id), "error", err)
	case boot == s.boot, boot == anyBoot:
		s.known[id] = stamp{number: number, copySeen: boot == anyBoot}
	default:
		_ = os.Remove(s.file(id))
	}
}

// of a disk. Its number is 0 if none is known.
func (s *stamps) of(id ondisk.ID) stamp {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known[id]
}

func (s *stamps) raise(id ondisk.ID, number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.known[id]; number > known.number {
		known.number = number
		s.known[id] = known
		go s.save(id)
	}
}

// noteCopy: a path has shown an older copy of the disk.
func (s *stamps) noteCopy(id ondisk.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known, ok := s.known[id]; ok && !known.copySeen {
		known.copySeen = true
		s.known[id] = known
		go s.save(id)
	}
}

// forget a disk that vold has closed.
func (s *stamps) forget(id ondisk.ID) {
	s.mu.Lock()
	_, known := s.known[id]
	delete(s.known, id)
	s.mu.Unlock()
	if known {
		s.save(id)
	}
}

// disks that have a stamp.
func (s *stamps) disks() []ondisk.ID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.known))
}

// noteOpen says whether a disk is open. One may have been closed without a request for that, as when the lease has
// ended.
func (s *stamps) noteOpen(id ondisk.ID, open bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch known, ok := s.known[id]; {
	case !ok:
	case open:
		known.wasOpen = true
		s.known[id] = known
	case known.wasOpen && !known.copySeen:
		delete(s.known, id)
		go s.save(id)
	}
}

// stop forgets all that does not outlast a stop.
func (s *stamps) stop() {
	s.mu.Lock()
	var all []ondisk.ID
	for id, known := range s.known {
		all = append(all, id)
		if !known.copySeen {
			delete(s.known, id)
		}
	}
	s.mu.Unlock()
	for _, id := range all {
		s.save(id)
	}
}

// save what is known of a disk now.
func (s *stamps) save(id ondisk.ID) {
	s.saving.Lock()
	defer s.saving.Unlock()
	known := s.of(id)
	if known.number == 0 {
		if err := os.Remove(s.file(id)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.log.Warn("a restored disk may be refused as an older copy", "error", err)
		}
		return
	}
	write, boot := atomicfile.WriteVolatile, s.boot // stamps rise every few seconds, and most end with the boot
	if known.copySeen {
		write, boot = atomicfile.Write, anyBoot
	}
	err := os.MkdirAll(s.dir, 0o700)
	if err == nil {
		err = write(s.file(id), fmt.Appendln(nil, known.number, boot), 0o600)
	}
	if err != nil {
		s.log.Warn("the next iod may take an older copy for a disk", "disk", id, "error", err)
	}
}
