package vold

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func TestTiers(t *testing.T) {
	h := newHost(t)
	h.groupOf("g", false, "a", "b", "ssd1", "ssd2")
	h.filled("g", "v", "a", "b")
	do(h, h.volumes.ChangeSet, &v1.ChangeVolumeSetRequest{Set: "g/s", Add: []string{"v"}})
	policy := &v1.SetTierPolicyRequest{
		Set: "g/s", FastLimit: new(int64(2 << 20)), HalfLife: durationpb.New(time.Second),
	}
	refuses(h, "needs a fast disk", h.tiers.SetPolicy, policy)
	for _, name := range []string{"ssd1", "ssd2"} {
		d := do(h, h.groups.SetDisk, &v1.SetDiskRequest{Group: "g", Disk: name, Tier: new("fast")}).Disk
		if d.Tier != "fast" {
			t.Errorf("%v", d)
		}
	}
	do(h, h.tiers.SetPolicy, policy)
	fast := func() int64 { return do(h, h.tiers.Show, &v1.ShowTiersRequest{Volume: "g/v"}).Tiers.Volumes[0].Fast }
	h.until("what is hot is fast", func() bool {
		h.io("g/v", slices.Repeat([]string{"write -P 2 1M 4k", "read -P 1 6M 4k"}, 50)...)
		return fast() == 2<<20
	})

	h.restart(func() {})
	h.restsOn("g/v", "a", "b", "ssd1", "ssd2")
	do(h, h.tiers.SetPolicy, &v1.SetTierPolicyRequest{Set: "g/s", FastLimit: new(int64)})
	h.restsOn("g/v", "a", "b")
}
