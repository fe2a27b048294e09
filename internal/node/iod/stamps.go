//go:build linux

package iod

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/holdfast-ha/holdfast/internal/node/keeper"
	"github.com/holdfast-ha/holdfast/internal/volume/ondisk"
	"github.com/holdfast-ha/holdfast/internal/volume/target"
)

// stampItem begins the keeper's name for the stamp of a disk.
const stampItem = "stamp of disk "

// stamps has the newest stamp of each disk with several paths: a path that shows an older one leads to a copy. The
// keeper has them too, since the next iod may find only that path.
//
// A stamp is forgotten when its disk is closed. An administrator can then restore the disk in its array.
type stamps struct {
	keeping *keeper.Client
	log     *slog.Logger

	mu    sync.Mutex
	known map[target.ID]stamp
	// saving orders the calls to the keeper, which the loop must not wait for.
	saving sync.Mutex
}

type stamp struct {
	number uint64
	// wasOpen: this iod has had the disk open. Until then it only waits for a path.
	wasOpen bool
}

func newStamps(keeping *keeper.Client, log *slog.Logger) *stamps {
	return &stamps{keeping: keeping, log: log, known: map[target.ID]stamp{}}
}

// inherit the stamps among the items of a former iod, and return the other items.
func (s *stamps) inherit(items []keeper.Item) []keeper.Item {
	return slices.DeleteFunc(items, func(i keeper.Item) bool {
		digits, isStamp := strings.CutPrefix(i.Name, stampItem)
		if id, err := hex.DecodeString(digits); isStamp && err == nil && len(i.Data) == 8 {
			s.known[target.ID(ondisk.IDOf(id))] = stamp{number: binary.BigEndian.Uint64(i.Data)}
		}
		return isStamp
	})
}

// of a disk; 0: none is known.
func (s *stamps) of(id target.ID) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known[id].number
}

func (s *stamps) raise(id target.ID, number uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.known[id]; number > known.number {
		known.number = number
		s.known[id] = known
		go s.save(id)
	}
}

func (s *stamps) forget(id target.ID) {
	s.mu.Lock()
	_, known := s.known[id]
	delete(s.known, id)
	s.mu.Unlock()
	if known {
		s.save(id)
	}
}

// forgetClosed finds the disks that were closed without a request for that, as when the lease has ended.
func (s *stamps) forgetClosed(isOpen func(target.ID) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, known := range s.known {
		switch {
		case isOpen(id):
			known.wasOpen = true
			s.known[id] = known
		case known.wasOpen:
			delete(s.known, id)
			go s.save(id)
		}
	}
}

func (s *stamps) forgetAll() {
	s.mu.Lock()
	all := slices.Collect(maps.Keys(s.known))
	s.mu.Unlock()
	for _, id := range all {
		s.forget(id)
	}
}

// save tells the keeper what is known of a disk now.
func (s *stamps) save(id target.ID) {
	s.saving.Lock()
	defer s.saving.Unlock()
	name := stampItem + hex.EncodeToString(id[:])
	var err error
	if number := s.of(id); number == 0 {
		err = s.keeping.Drop(name)
	} else {
		err = s.keeping.Keep(keeper.Item{Name: name, Data: binary.BigEndian.AppendUint64(nil, number)})
	}
	if err != nil && !errors.Is(err, keeper.ErrAlone) {
		s.log.Warn("the next iod may take an older copy for a disk", "disk", id, "error", err)
	}
}
