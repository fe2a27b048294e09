package api

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// containerProtocol is the version of the protocol from which on all members know containers.
const containerProtocol = 2

// unknownContainers refuses containers while a member could not probe them, and would ignore the attribute Inside.
func (l *look) unknownContainers(cfg *v1.Configuration) (faults []config.Fault) {
	isContainer := func(r *v1.Resource) bool { return r.GetType() == "Container" }
	for _, g := range cfg.GetGroups() {
		if l.GetProtocol() < containerProtocol && slices.ContainsFunc(g.GetResources(), isContainer) {
			faults = append(faults, config.Fault{Path: "group " + g.GetName(),
				Problem: "a member runs an older release without containers",
				Fix:     "upgrade all nodes; holdfast cluster security shows their versions"})
		}
	}
	return faults
}
