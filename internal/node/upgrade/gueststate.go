package upgrade

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// GuestsWithState names the guests that a node may run, and that have a state volume there.
func GuestsWithState(cfg *v1.Configuration, node string) (names []string) {
	for _, g := range cfg.GetGroups() {
		if !slices.Contains(g.GetSystemList(), node) {
			continue
		}
		for _, r := range g.GetResources() {
			if r.GetType() == "VirtualMachine" && state.Attributes(r, nil, node)["StateVolume"] != "" {
				names = append(names, r.GetName())
			}
		}
	}
	return names
}
