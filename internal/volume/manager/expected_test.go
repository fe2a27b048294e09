package manager

import (
	"context"
	"slices"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
)

// importedAfter lets time pass, and asks what a monitor asks.
func (r *rig) importedAfter(pause time.Duration) (list *v1.ListDiskGroupsResponse) {
	r.run(func() {
		r.Sleep(context.Background(), pause)
		answer, err := r.m.Do(context.Background(), Caller{}, &v1.ListDiskGroupsRequest{Imported: true})
		if err != nil {
			r.t.Error(err)
		}
		list, _ = answer.(*v1.ListDiskGroupsResponse)
	})
	return list
}

func TestGroupThatIsGoneAtABoot(t *testing.T) {
	r := newRig(t, false, "a", "b")
	misses := func(want ...string) {
		t.Helper()
		r.boot()
		if got := r.importedAfter(time.Second).GetAbsent(); !slices.Equal(got, want) {
			t.Errorf("absent: %v, want %v", got, want)
		}
	}
	r.must(&v1.CreateDiskGroupRequest{Name: "data", Disks: []string{"/a"}})
	r.must(&v1.CreateDiskGroupRequest{Name: "gift", Disks: []string{"/b"}})
	r.must(&v1.DeportDiskGroupRequest{Name: "gift"})
	r.unnamed = r.Paths()
	misses("data")
	r.unnamed = nil
	misses()
	r.unnamed = r.Paths()
	misses("data")
	r.must(&v1.DeportDiskGroupRequest{Name: "data", Force: true})
	misses()
}

func TestIdleDiskThatTakesNoWrites(t *testing.T) {
	r := newRig(t, true, "a", "b")
	r.must(&v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{"/a", "/b"}})
	r.importedAfter(time.Second)
	r.media["/b"].readOnly = true
	r.importedAfter(testWritesEvery + calls.LookEvery)
	for range 30 {
		if g := r.importedAfter(time.Second).GetGroups()[0]; len(g.UnwritableDisks) != 1 {
			t.Fatalf("with a read-only disk: %v", g)
		}
	}
	r.media["/b"].readOnly = false
	if g := r.importedAfter(3 * calls.LookEvery).GetGroups()[0]; len(g.UnwritableDisks) != 0 {
		t.Errorf("after the repair: %v", g)
	}
}
