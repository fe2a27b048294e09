package vold

import (
	"maps"
	"path/filepath"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// swap the monitor's records for others.
func (m *testMonitor) swap(records map[string]*v1.DiskGroupRecord) (former map[string]*v1.DiskGroupRecord) {
	m.mu.Lock()
	defer m.mu.Unlock()
	former, m.records = m.records, records
	m.writes++
	m.tell()
	return former
}

// TestRecordOfFormerMaster: vold and clusterd restart together, and clusterd has not replayed the last import yet.
// iod keeps the volume.
func TestRecordOfFormerMaster(t *testing.T) {
	m, all := nodes(t, "n1", "n2")
	n1, n2 := all["n1"], all["n2"]
	disks := []string{filepath.Join(n1.dir, "disk")}
	do(n1, n1.groups.Create, &v1.CreateDiskGroupRequest{Name: "data", Shared: true, Disks: disks})
	do(n1, n1.volumes.Create, &v1.CreateVolumeRequest{Group: "data", Name: "web", Size: 16 << 20})
	m.mu.Lock()
	old := maps.Clone(m.records)
	m.mu.Unlock()
	do(n2, n2.groups.Import, &v1.ImportDiskGroupRequest{Group: "data"})
	n2.becomes("web", v1.VolumeState_VOLUME_STATE_HEALTHY)

	n2.stopVold()
	current := m.swap(old)
	n2.startVold()
	// The former master does not have the group, so this fails; by then vold has acted on the record.
	refuses(n2, "data", n2.groups.Show, &v1.ShowDiskGroupRequest{Name: "data"})
	if err := n2.nbd("data/web", "write -P 7 0 1M", "flush"); err != nil {
		t.Fatal(err)
	}
	m.swap(current)
	n2.until("the group is imported again", func() bool {
		return len(do(n2, n2.groups.List, &v1.ListDiskGroupsRequest{Imported: true}).Groups) == 1
	})
	n2.becomes("data/web", v1.VolumeState_VOLUME_STATE_HEALTHY)
}
