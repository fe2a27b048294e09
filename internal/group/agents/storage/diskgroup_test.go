package storage

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func TestDiskGroupIsOnlineOnceItsVolumesCanBeUsed(t *testing.T) {
	served := &v1.VolumeInfo{State: v1.VolumeState_VOLUME_STATE_DEGRADED}
	failed := &v1.VolumeInfo{State: v1.VolumeState_VOLUME_STATE_FAILED}
	pending := &v1.VolumeInfo{State: v1.VolumeState_VOLUME_STATE_DEGRADED, DevicePending: true}
	for name, c := range map[string]struct {
		volumes []*v1.VolumeInfo
		online  bool
	}{
		"no volumes":       {nil, true},
		"one of two":       {[]*v1.VolumeInfo{failed, served}, true},
		"none served":      {[]*v1.VolumeInfo{failed}, false},
		"a device to come": {[]*v1.VolumeInfo{served, pending}, false},
	} {
		if why := unserved(c.volumes); (why == nil) != c.online {
			t.Errorf("%s: %v", name, why)
		}
	}
}

func TestSlowOnlineNamesItsCause(t *testing.T) {
	for want, seen := range map[string]*v1.DiskGroupInfo{
		"holdfast disk share":   {Name: "other"},
		"imported elsewhere":    {Name: "data", Conditions: []string{"the group is imported elsewhere"}},
		"holdfast dg show data": {Name: "data", Imported: true},
	} {
		if got := waitsFor("data", []*v1.DiskGroupInfo{seen}); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
