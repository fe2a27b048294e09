package live

import (
	"sync"
	"testing"
)

// The cores rely on this: who gets a token uses it before the recall that follows is even seen.
func TestWokenProcedureRunsBeforeTheNextEvent(t *testing.T) {
	const events = 2000
	r := &Runtime{}
	sent, seen := 0, 0
	var all sync.WaitGroup
	all.Add(1)
	r.Do(func() {
		r.Go(func() {
			defer all.Done()
			for seen < events {
				r.Until(func() bool { return sent > seen })
				seen++
			}
		})
	})
	for range 4 {
		all.Go(func() {
			for range events / 4 {
				r.Do(func() {
					r.Outside(func() {})
					if sent != seen {
						t.Errorf("event %d comes before %d was seen", sent+1, sent)
					}
					sent++
				})
			}
		})
	}
	all.Wait()
}
