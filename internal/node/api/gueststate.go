package api

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// guestStateProtocol is the first that only releases with state volumes speak. Some of the one before have them too.
const guestStateProtocol = 4

// unknownGuestState refuses to give a guest a state volume while the nodes run different releases. An older one would
// ignore the attribute, and boot the guest with empty UEFI variables and no TPM.
func (l *look) unknownGuestState(old, cfg *v1.Configuration) (faults []config.Fault) {
	if l.GetProtocol() >= guestStateProtocol || !l.releasesDiffer() {
		return nil
	}
	before := guestsWithState(old)
	for _, path := range state.SortedKeys(guestsWithState(cfg)) {
		if !before[path] {
			faults = append(faults, config.Fault{Path: path + ", StateVolume",
				Problem: "the nodes run different releases, and an older one would start the guest without it",
				Fix:     "upgrade all nodes; holdfast cluster security shows their versions"})
		}
	}
	return faults
}

func (l *look) releasesDiffer() bool {
	versions := map[string]bool{}
	for _, standing := range l.GetStandings() {
		versions[standing.GetVersion()] = true
	}
	return len(versions) > 1
}

// guestsWithState are the paths of the resources that have a state volume on some node.
func guestsWithState(cfg *v1.Configuration) map[string]bool {
	paths := map[string]bool{}
	for _, g := range cfg.GetGroups() {
		for _, r := range g.GetResources() {
			for _, node := range g.GetSystemList() {
				if r.GetType() == "VirtualMachine" && state.Attributes(r, nil, node)["StateVolume"] != "" {
					paths["group "+g.GetName()+", resource "+r.GetName()] = true
				}
			}
		}
	}
	return paths
}
