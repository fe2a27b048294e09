//go:build linux

package clusterd

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/linux/firmware"
)

func TestUnmovableAddress(t *testing.T) {
	aws := firmware.Data{Vendor: "Amazon EC2"}
	hyperV := firmware.Data{Vendor: "Microsoft Corporation", Product: "Virtual Machine"}
	azure := hyperV
	azure.AssetTag = "7783-7084-3265-9085-8269-3286-77"
	for _, c := range []struct {
		machine          firmware.Data
		node, move, want string
	}{
		{aws, "n1", "", "AWS"}, {azure, "n1", "", "Azure"}, {hyperV, "n1", "", ""},
		{aws, "n2", "", ""}, {aws, "n1", "bgp", ""}, {aws, "n1", "arp", ""},
	} {
		address := &v1.Resource{Name: "address", Type: "IP", Attributes: map[string]string{"Move": c.move}}
		g := &v1.Group{Name: "shop", SystemList: []string{"n1"}, Resources: []*v1.Resource{address}}
		got := unmovableAddress(c.machine.Cloud(), c.node, []*v1.Group{g})
		if cloud, _, _ := strings.Cut(got, " "); cloud != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
