package schedule

import (
	"maps"
	"testing"
	"time"
)

type tags = map[string]string

// exchange has both sites tell their news, and checks that there is nothing more to tell then.
func exchange(t *testing.T, east, west tags) {
	t.Helper()
	maps.Copy(east, NewsFor(east, west, "w"))
	maps.Copy(west, NewsFor(west, east, "e"))
	maps.Copy(east, NewsFor(east, west, "w"))
	if a, b := NewsFor(east, west, "w"), NewsFor(west, east, "e"); len(a)+len(b) > 0 {
		t.Fatalf("the sites go on telling %v and %v", a, b)
	}
}

func TestTwoSites(t *testing.T) {
	since := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	now := since.Add(30 * day)
	s := Schedule{Subjects: []string{"shop"}, Address: "/b", At: "02:00", DrillDays: 1, Since: since,
		Good: now, Drilled: now, Failure: "it is full"}
	east, west := s.Tags(), tags{} // as an older release has set it
	exchange(t, east, west)
	heir := Of(west)
	if heir == nil || heir.Other.Series != "e" || heir.Failure != "" || Of(east).Failure == "" {
		t.Fatalf("west has %v, and east %v", west, east)
	}
	if !heir.IsDue(now) || heir.IsOld(now) || heir.DrillIsOld(now) || heir.IsProven(now) {
		t.Errorf("after a takeover, west must back up at once, and neither warn nor promise: %+v", heir)
	}
	if !heir.IsOld(now.Add(3 * day)) {
		t.Error("east's backup counts for ever")
	}

	heir.Keep, heir.Revision = "7d", NextRevision(west, since.Add(-day)) // its clock is late
	west = heir.Tags()
	if exchange(t, east, west); Of(east).Keep != "7d" || !Of(east).Good.Equal(now) {
		t.Errorf("after a change at west, east has %v", east)
	}

	heir.Address, heir.Since, heir.Revision = "/c", now, NextRevision(west, now)
	heir.ForgetResults()
	west = heir.Tags()
	if exchange(t, east, west); !Of(east).Newest().IsZero() || !Of(west).Newest().IsZero() {
		t.Errorf("a backup in the former repository counts: %v and %v", east, west)
	}

	west = (&Schedule{Revision: NextRevision(west, now)}).Tags()
	if exchange(t, east, west); Of(east) != nil || Of(west) != nil {
		t.Errorf("after its end, the schedule is %v and %v", east, west)
	}
}
