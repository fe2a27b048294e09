package guard

import (
	"testing"
	"time"
)

// H7: guards that were started at different moments send together after a while, also when the one that they go by is
// lost.
func TestRoundsTogether(t *testing.T) {
	w := newWorld()
	w.quiet = true
	w.add([]string{"a", "b", "c", "d", "e"})
	for i, name := range w.names {
		w.run(time.Duration(i) * 23 * time.Millisecond)
		w.nodes[name].conf = &w.conf
		w.nodes[name].start(true)
	}
	apart := func() (most time.Duration) {
		for _, x := range w.names {
			for _, y := range w.names {
				if w.nodes[x].up && w.nodes[y].up {
					d := (w.nodes[x].core.lastBeat - w.nodes[y].core.lastBeat).Abs() % (100 * time.Millisecond)
					most = max(most, min(d, 100*time.Millisecond-d))
				}
			}
		}
		return most
	}
	w.run(500 * time.Millisecond)
	if apart() < 10*time.Millisecond {
		t.Fatalf("they were together from the start: %v apart", apart())
	}
	w.run(5 * time.Second)
	if d := apart(); d > 2*time.Millisecond { // it takes 1 ms from one to the other
		t.Errorf("%v apart", d)
	}
	w.nodes["a"].up = false
	w.run(15 * time.Second)
	if d := apart(); d > 2*time.Millisecond {
		t.Errorf("without the first one: %v apart", d)
	}
}
