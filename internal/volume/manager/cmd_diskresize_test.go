package manager

import (
	"fmt"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func TestDiskResizeSurvivesACrashAtEachWrite(t *testing.T) {
	const old, grown = 64 << 20, 128 << 20
	resize := &v1.ResizeDiskRequest{Group: "g", Disk: "a"}
	for _, shared := range []bool{false, true} {
		for writes, crashed := 0, true; crashed; writes++ {
			t.Run(fmt.Sprintf("shared %v, %d writes", shared, writes), func(t *testing.T) {
				crashed = false
				r := newRig(t, shared, "a")
				r.must(&v1.CreateDiskGroupRequest{Name: "g", Shared: shared, Disks: []string{"a=/a"}})
				r.must(&v1.CreateVolumeRequest{Group: "g", Name: "v", Size: 1 << 20})
				r.media["/a"].size, r.writes = grown, writes+1
				r.must(resize)
				crashed = r.writes == 0
				r.reboot("g")
				if got := r.holdings(); got != "g[a][v]" {
					t.Fatalf("after the crash: %s", got)
				}
				recorded, header := r.m.lookup("g").Config().Disks[0].Size, r.Look("/a").GetSize()
				if recorded != header || header != grown && (header != old || !crashed) {
					t.Fatalf("the group knows %d bytes, and the header says %d", recorded, header)
				}
				r.must(resize)
				r.must(&v1.CreateVolumeRequest{Group: "g", Name: "w", Size: 100 << 20})
			})
		}
	}
}
