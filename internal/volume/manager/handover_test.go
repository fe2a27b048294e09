package manager

import (
	"context"
	"maps"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// TestHandOverWithALateRecord: the new master's record of the cluster lacks the last import, which the disks show.
func TestHandOverWithALateRecord(t *testing.T) {
	for lag, works := range map[time.Duration]bool{recordTimeout / 2: true, time.Minute: false} {
		r := newRig(t, true, "a")
		r.must(&v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: []string{"/a"}})
		late := maps.Clone(r.records)
		r.reboot("data")
		current := r.records
		r.records = late
		r.boot()
		r.After(lag, func() { r.records = current })
		var err error
		r.run(func() {
			q := &v1.ImportDiskGroupRequest{Group: "data", Shared: true}
			_, err = r.m.Do(context.Background(), Caller{Peer: true}, q)
		})
		if (err == nil) != works {
			t.Errorf("with a record that is %v late: %v", lag, err)
		}
		r.Kill()
	}
}
