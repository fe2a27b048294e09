package snapshot

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/block/onloop"
)

const (
	// page is the unit of logs and caches, sector the smallest write.
	page   = 4096
	sector = 512
	// volumeWaitTimeout is how long requests wait for a volume that they need: tables come in any order.
	volumeWaitTimeout = 30 * time.Second
	// retry is the pause after background work has failed.
	retry = 250 * time.Millisecond
)

// ID is the identity of a volume.
type ID = [16]byte

// Config of a set.
type Config struct {
	Loop block.Loop
	// Changed is told that the state of a volume is worth a look. It must not call the set.
	Changed func(ID)
	// Memory that the loop has for requests, in bytes; buffers and the index take a part as large. The default is 32
	// MiB.
	Memory int
}

// A Set is the volumes of one loop. Requests of users run as callbacks; all that has many steps runs in fibers.
type Set struct {
	Config
	*onloop.Fibers
	volumes map[ID]*Volume
	sources []*source
	nodes   nodeCache
	moving  int   // movers that have buffers
	finest  uint8 // shift of the smallest region
	bulk    int64 // length from which a write rather waits a little than being written twice
}

// NewSet without volumes.
func NewSet(c Config) *Set {
	c.Memory = cmp.Or(c.Memory, 32<<20)
	s := &Set{Config: c, Fibers: onloop.New(c.Loop), volumes: map[ID]*Volume{}, finest: 16, bulk: 256 << 10}
	s.nodes.most = c.Memory / 8 / page
	return s
}

// all runs steps side by side.
func (s *Set) all(steps ...func() error) error {
	return s.Together(len(steps), func(i int) error { return steps[i]() })
}

// served returns a volume if it has a table, and else nil.
func (s *Set) served(id []byte) *Volume {
	if len(id) == len(ID{}) {
		if v := s.volumes[ID(id)]; v != nil && v.table != nil {
			return v
		}
	}
	return nil
}

// ready reports whether a volume is served, and has read its log if it has one.
func (s *Set) ready(id []byte) bool {
	v := s.served(id)
	return v != nil && (v.source == nil || v.source.loaded)
}

// await another volume.
func (v *Volume) await(id []byte) (other *Volume, err error) {
	s := v.set
	s.Within(volumeWaitTimeout, func() bool { return v.closed != nil || s.ready(id) })
	if !s.ready(id) {
		return nil, absent(id)
	}
	return s.served(id), nil
}

func absent(id []byte) error { return fmt.Errorf("%w: volume %x is not served", block.ErrGone, id) }

func remove[T comparable](all []T, one T) []T {
	return slices.DeleteFunc(all, func(x T) bool { return x == one })
}
