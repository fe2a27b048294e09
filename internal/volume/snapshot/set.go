package snapshot

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/block"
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
	fibers  fiber.Scheduler
	timer   block.Timer
	woken   bool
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
	s := &Set{Config: c, volumes: map[ID]*Volume{}, finest: 16, bulk: 256 << 10}
	s.nodes.most, s.fibers.Now = c.Memory/8/page, c.Loop.Now
	s.timer.Fire = func() {
		s.woken = true // Run looks again by itself
		next := s.fibers.Run()
		s.woken = false
		if next != fiber.Never {
			s.Loop.Set(&s.timer, next)
		}
	}
	return s
}

// Kill ends all work where it is, as the death of the process would. It is for simulations.
func (s *Set) Kill() { s.fibers.Kill() }

// wake the fibers: something has happened that one of them may wait for.
func (s *Set) wake() {
	if !s.woken {
		s.woken = true
		s.Loop.Set(&s.timer, s.Loop.Now())
	}
}

func (s *Set) spawn(run func()) {
	s.fibers.Go(run)
	s.wake()
}

func (s *Set) until(holds func() bool) { s.fibers.Until(context.Background(), holds) }

func (s *Set) within(d time.Duration, holds func() bool) bool {
	return holds() || s.fibers.Within(context.Background(), d, holds)
}

func (s *Set) sleep(d time.Duration) { s.fibers.Sleep(context.Background(), d) }

// together runs f for 0 to n-1, each in a fiber, and returns the first error when all have ended.
func (s *Set) together(n int, f func(i int) error) (first error) {
	left := n
	for i := range n {
		s.spawn(func() {
			err := f(i)
			first, left = cmp.Or(first, err), left-1
		})
	}
	s.until(func() bool { return left == 0 })
	return first
}

// all runs steps side by side.
func (s *Set) all(steps ...func() error) error {
	return s.together(len(steps), func(i int) error { return steps[i]() })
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
	s.within(volumeWaitTimeout, func() bool { return v.closed != nil || s.ready(id) })
	if !s.ready(id) {
		return nil, absent(id)
	}
	return s.served(id), nil
}

func absent(id []byte) error { return fmt.Errorf("%w: volume %x is not served", block.ErrGone, id) }

func remove[T comparable](all []T, one T) []T {
	return slices.DeleteFunc(all, func(x T) bool { return x == one })
}
