//go:build linux

package fusefs

import "testing"

func TestOneUserLeavesWaitersForOthers(t *testing.T) {
	w := lockWaiters{byUser: map[uint32]int{}}
	fill := func(uid uint32) (count int) {
		for w.enter(uid) {
			count++
		}
		return count
	}
	if greedy, other := fill(1000), fill(1001); greedy != 3072 || other != 64 {
		t.Errorf("two users may wait for %d and %d locks", greedy, other)
	}
	for uid := range uint32(100) {
		fill(uid)
	}
	if w.all >= slots {
		t.Errorf("%d waiters leave no slot for an unlock", w.all)
	}
	w.leave(1000)
	if w.enter(1000) || !w.enter(2000) {
		t.Error("a free slot does not go to the user who has none")
	}
}
