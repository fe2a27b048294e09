package lab

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// A sight is what the watcher saw of the service on one node.
type sight struct {
	address, program, awake bool
}

// running says whether something of the service is there that may act.
func (s sight) running() bool { return (s.address || s.program) && s.awake }

// A watcher looks into all nodes from outside, every few milliseconds: is the
// service's address there, and a process of its program? Two awake nodes that
// have either at the same time are an overlap.
type watcher struct {
	views []*nodeView
	// is recognises the service's program.
	is    func([]string) bool
	stop  chan struct{}
	ended chan struct{}

	mu       sync.Mutex
	overlaps []string
	// When the sight of a node last changed, and to what.
	seen map[string][]sighted
}

type sighted struct {
	at time.Duration
	sight
}

func watch(l *Lab, is func([]string) bool) *watcher {
	w := &watcher{is: is, stop: make(chan struct{}), ended: make(chan struct{}), seen: map[string][]sighted{}}
	for _, node := range l.rec.Plan.Nodes {
		w.views = append(w.views, newNodeView(&node))
	}
	go w.run()
	return w
}

func (w *watcher) run() {
	defer close(w.ended)
	tick := time.NewTicker(4 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-w.stop:
			return
		case <-tick.C:
		}
		now := w.look()
		// A move between two looks is no overlap: look again.
		if on := running(now); len(on) > 1 {
			if again := running(w.look()); len(again) > 1 {
				overlap := fmt.Sprintf("UNSAFE: at %v the service was on %v at once: %+v", monotonic(), again, now)
				w.mu.Lock()
				w.overlaps = append(w.overlaps, overlap)
				w.mu.Unlock()
			}
		}
	}
}

func running(sights map[string]sight) []string {
	var on []string
	for n, s := range sights {
		if s.running() {
			on = append(on, n)
		}
	}
	slices.Sort(on)
	return on
}

func (w *watcher) look() map[string]sight {
	out := map[string]sight{}
	for _, view := range w.views {
		p, s := view.node, view.look(w.is)
		out[p.Name] = s
		w.mu.Lock()
		if seen := w.seen[p.Name]; len(seen) == 0 || seen[len(seen)-1].sight != s {
			w.seen[p.Name] = append(seen, sighted{monotonic(), s})
		}
		w.mu.Unlock()
	}
	return out
}

func (w *watcher) close() {
	if w != nil {
		close(w.stop)
		<-w.ended
		for _, view := range w.views {
			view.close()
		}
	}
}

// report fails the test for every overlap.
func (w *watcher) report(t *testing.T) {
	if w == nil {
		return
	}
	for i, o := range w.overlaps {
		if i < 5 {
			t.Error(o)
		}
	}
}

// gone returns when the service was last seen to disappear from a node, after
// the given time.
func (w *watcher) gone(node string, after time.Duration) (time.Duration, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	seen := w.seen[node]
	for i := len(seen) - 1; i >= 0; i-- {
		if s := seen[i]; s.address || s.program {
			if i+1 < len(seen) && seen[i+1].at > after {
				return seen[i+1].at, true
			}
			return 0, false
		}
	}
	return 0, false
}

// came returns when the service first appeared on a node after the given time.
func (w *watcher) came(node string, after time.Duration) (time.Duration, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range w.seen[node] {
		if s.at > after && (s.address || s.program) {
			return s.at, true
		}
	}
	return 0, false
}

// forgive drops overlaps between two times.
func (w *watcher) forgive(from, to time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.overlaps = slices.DeleteFunc(w.overlaps, func(o string) bool {
		at, _, _ := strings.Cut(strings.TrimPrefix(o, "UNSAFE: at "), " ")
		d, err := time.ParseDuration(at)
		return err == nil && d >= from && d <= to+20*time.Millisecond
	})
}
