package external

import "testing"

func TestTypesOfStorageAgentsShareData(t *testing.T) {
	for agent, want := range map[string]bool{"Filesystem": true, "VirtualDomain": true, "Xen": true, "LVM": true,
		"LVM-activate": true, "iSCSILogicalUnit": true, "iscsi": true, "Raid1": true, "mdraid": true, "ZFS": true,
		"IPaddr2": false, "nginx": false} {
		if got, _ := new(ocfMetadata).resourceType("heartbeat", agent); got.GetSharedData() != want {
			t.Errorf("%s: sharedData is %v", agent, got.GetSharedData())
		}
	}
}
