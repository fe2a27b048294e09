package main

import (
	"context"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"
)

// stalls of this machine: times in which a program that wanted to run got no processor, its host gave that to others, or the disk did not
// answer. A lease is 600 ms long. So a cluster on a machine that stands still for that long takes itself for cut off, as it must, and a test that
// wants it undisturbed fails without anybody's fault.
type stalls struct {
	mu  sync.Mutex
	all []stall
}

type stall struct{ from, to time.Time }

const (
	// stalled for less than that is not noted.
	stallNoted = 50 * time.Millisecond
	// stallLong is enough to put a lease in danger: it is renewed a few times within 600 ms.
	stallLong = 150 * time.Millisecond
)

// watch until ctx ends.
func (s *stalls) watch(ctx context.Context) {
	go s.look(ctx, 10*time.Millisecond, func() {})
	go s.watchHost(ctx)
	f, err := os.CreateTemp("", "holdfast-testrun-")
	if err != nil {
		return // then only processors are watched
	}
	_ = os.Remove(f.Name())
	go func() {
		defer f.Close()
		s.look(ctx, 100*time.Millisecond, func() {
			_, _ = f.WriteAt([]byte{1}, 0)
			_ = f.Sync()
		})
	}()
}

func (s *stalls) look(ctx context.Context, every time.Duration, work func()) {
	for ctx.Err() == nil {
		from := time.Now()
		time.Sleep(every)
		work()
		if to := time.Now(); to.Sub(from) > every+stallNoted {
			s.mu.Lock()
			s.all = append(s.all, stall{from.Add(every), to})
			s.mu.Unlock()
		}
	}
}

// watchHost counts what a host has taken of the processors within a second as one stall.
func (s *stalls) watchHost(ctx context.Context) {
	last := stolen()
	for ctx.Err() == nil {
		time.Sleep(time.Second)
		now := stolen()
		if took := now - last; took > stallNoted {
			s.mu.Lock()
			s.all = append(s.all, stall{time.Now().Add(-took), time.Now()})
			s.mu.Unlock()
		}
		last = now
	}
}

// stolen is how long a processor of this machine was kept from it, on average, since the machine began; 0 if the host does not say.
func stolen() time.Duration {
	text, err := os.ReadFile("/proc/stat")
	if err != nil {
		return 0
	}
	first, _, _ := strings.Cut(string(text), "\n")
	const steal, tick = 8, 10 * time.Millisecond // proc(5): the eighth number, in hundredths of a second
	if f := strings.Fields(first); len(f) > steal {
		n, _ := strconv.ParseInt(f[steal], 10, 64)
		return time.Duration(n) * tick / time.Duration(runtime.NumCPU())
	}
	return 0
}

// longest stall that touches a span of time.
func (s *stalls) longest(from, to time.Time) (most time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.all {
		if one.to.After(from) && one.from.Before(to) {
			most = max(most, one.to.Sub(one.from))
		}
	}
	return most
}
