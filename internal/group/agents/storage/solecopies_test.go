package storage

import (
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func TestSoleCopiesOutlastAChangeOfMaster(t *testing.T) {
	var s soleCopies
	now := time.Now()
	see := func(other string, nodes ...string) {
		plexes := []*v1.PlexInfo{{State: "active"}, {State: other}}
		s.note(&v1.VolumeInfo{Group: "data", Name: "db", Plexes: plexes, SoleNodes: nodes}, "n1", now)
	}
	expect := func(when string, volumes int, copying bool) {
		t.Helper()
		if names, c := s.list(now); len(names) != volumes || c != copying {
			t.Errorf("%s: %v, copying %v", when, names, c)
		}
	}
	see("stale", "n2")
	expect("the copy is on another node", 0, false)
	see("stale", "n1")
	expect("the other copy is away", 1, false)
	see("returning", "n1")
	now = now.Add(handOverTime / 2)
	expect("no master answers", 1, true)
	see("stale", "n1")
	expect("the new master does not copy yet", 1, true)
	now = now.Add(handOverTime)
	expect("it never does", 1, false)
	if outdated := s.keep("data", now); len(outdated) != 1 {
		t.Errorf("a deported group has the outdated volumes %v", outdated)
	}
	now = now.Add(handOverTime)
	expect("it stays deported", 1, false)
	see("active")
	expect("both are complete", 0, false)
}
