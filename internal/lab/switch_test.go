package lab

import (
	"fmt"
	"os"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
)

// With many nodes each is told where the others are: the kernel has room for 1,024 neighbours that all namespaces
// together have found.
func TestManyNodesKnowEachOther(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root: network namespaces")
	}
	name := fmt.Sprintf("many%d", os.Getpid())
	p, err := newPlan(name, t.TempDir(), Namespaces, 0, defaultAddresses(Namespaces, 0, MaxNodes), "/cg")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = removeNetns(p.SwitchNetns) })
	if err := makeSwitch(p); err != nil {
		t.Fatal(err)
	}
	for _, n := range []nodePlan{p.Nodes[0], p.Nodes[MaxNodes-1]} {
		t.Cleanup(func() { _ = removeNetns(n.Netns) })
		if err := plugIn(p, n.Netns, n.Ports); err != nil {
			t.Fatal(err)
		}
		err := inNetns(n.Netns, func(h *netlink.Handle, _ netns.NsHandle) error {
			known := 0
			all, err := h.NeighList(0, netlink.FAMILY_V4)
			for _, one := range all {
				if one.State == netlink.NUD_PERMANENT {
					known++
				}
			}
			if want := 2 * (MaxNodes - 1); known != want {
				t.Errorf("%s knows %d neighbours, not %d", n.Name, known, want)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}
