package locks

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/holdfast-ha/holdfast/internal/clusterfs/fspb"
	_ "github.com/holdfast-ha/holdfast/internal/dev/fixedseed"
)

// The table agrees with a model that knows each owner's lock on each byte. The last byte stands for all up to End.
func TestTableAgainstBytes(t *testing.T) {
	const size, owners = 8, 3
	rapid.Check(t, func(t *rapid.T) {
		var table Table
		var model [owners][size]fspb.LockKind
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			owner, first := rapid.IntRange(0, owners-1).Draw(t, "owner"), rapid.IntRange(0, size-1).Draw(t, "first")
			last := rapid.IntRange(first, size-1).Draw(t, "last")
			l := &fspb.Lock{
				Session: uint64(owner % 2), Owner: uint64(owner / 2), First: uint64(first), Last: uint64(last),
				Kind: rapid.SampledFrom([]fspb.LockKind{Unlock, Shared, Exclusive}).Draw(t, "kind"),
			}
			if last == size-1 {
				l.Last = End
			}
			blocked, covered := false, true
			for i := first; i <= last; i++ {
				covered = covered && model[owner][i] != Unlock
				for other, has := range model {
					excludes := has[i] != Unlock && l.Kind != Unlock && (has[i] == Exclusive || l.Kind == Exclusive)
					blocked = blocked || other != owner && excludes
				}
			}
			if (table.Blocker(l) != nil) != blocked || table.Covers(l) != covered {
				t.Fatalf("%v should be blocked %v and covered %v in %v", l, blocked, covered, table)
			}
			if blocked {
				continue
			}
			table = table.With(l)
			for i := first; i <= last; i++ {
				model[owner][i] = l.Kind
			}
			ranges := 0
			for _, has := range model {
				for i, kind := range has {
					if kind != Unlock && (i == 0 || has[i-1] != kind) {
						ranges++
					}
				}
			}
			if len(table) != ranges {
				t.Fatalf("%d ranges would do for %v", ranges, table)
			}
		}
	})
}

func TestFlockAndFcntlDoNotMeet(t *testing.T) {
	table := Table{}.With(&fspb.Lock{Owner: 1, Kind: Exclusive, Last: End})
	if blocker := table.Blocker(&fspb.Lock{Owner: 2, Flock: true, Kind: Exclusive, Last: End}); blocker != nil {
		t.Errorf("flock is blocked by %v", blocker)
	}
}
