//go:build linux

package clusterd

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/linux/firmware"
)

// unmovableAddress names one that relies on ARP, although the node is in a cloud. Empty: there is none. Whoever has
// written "Move: arp" knows better, as on an overlay network.
func unmovableAddress(cloud firmware.Cloud, node string, groups []*v1.Group) string {
	for _, g := range groups {
		if cloud == "" || !slices.Contains(g.GetSystemList(), node) {
			continue
		}
		for _, r := range g.GetResources() {
			if r.GetType() == "IP" && r.GetAttributes()["Move"] == "" {
				return fmt.Sprintf("%s ignores ARP, so clients may not find %s of %s here: set its Move, or the "+
					"service's address_move", cloud, r.GetName(), g.GetName())
			}
		}
	}
	return ""
}
