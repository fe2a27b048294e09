package layout

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

func TestVolumesShareNoEntryOfTheChangeMap(t *testing.T) {
	sets := [][]int64{{Unit}, {100 << 30, Unit, 3 << 30}, {64 << 40, 1 << 40}, {700 * Unit, 300 * Unit}}
	for _, lengths := range sets {
		var volumes []*replicapb.Volume
		var total int64
		for i, n := range lengths {
			volumes, total = append(volumes, &replicapb.Volume{Number: uint32(9 - i), Length: n}), total+n
		}
		c := &replicapb.Config{MapPages: MapPages(total)}
		Configure(c, volumes...)
		end := int64(0)
		for _, v := range volumes {
			if int64(v.FirstEntry) < end || v.RegionShift < minRegionShift || total < 1<<30 && v.RegionShift > 16 {
				t.Errorf("%v: %v", lengths, v)
			}
			end = int64(v.FirstEntry) + (2*v.Length-1)>>v.RegionShift + 1 // also when it has doubled
		}
		if end > int64(c.MapPages)*mapPageEntries {
			t.Errorf("%v need %d entries, and have %d pages", lengths, end, c.MapPages)
		}
	}
}

func TestBoundsOfAReplica(t *testing.T) {
	c := &replicapb.Config{Id: make([]byte, 16), Name: "r", Term: 1, Version: 1, MapPages: 8, LogSize: MinLog(8)}
	Configure(c, &replicapb.Volume{Number: 1, Name: "v", Length: Unit, BlockSize: 512})
	for i := range MaxSecondaries + 2 {
		if err := CheckReplica(c); err != nil {
			t.Fatalf("%d members: %v", i, err)
		}
		c.Members = append(c.Members, &replicapb.Member{
			Name: fmt.Sprintf("s%02d", i), Key: bytes.Repeat([]byte{byte(i)}, 32), Addresses: []string{"[::1]:65535"},
		})
	}
	if err := CheckReplica(c); err == nil || !strings.Contains(err.Error(), "32 Secondaries") {
		t.Error(err)
	}
	if CheckReplica(nil) == nil {
		t.Error("no configuration is a valid one")
	}
}
