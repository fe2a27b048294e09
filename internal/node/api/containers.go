package api

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// containerProtocol is the version of the protocol from which on all members know containers.
const containerProtocol = 2

// unknownContainers refuses containers while a member could not probe them, and would ignore the attribute Inside.
func (l *look) unknownContainers(cfg *v1.Configuration) []config.Fault {
	return l.unknownType(cfg, "Container", containerProtocol, "containers")
}

// unknownType refuses resources of a bundled type until all members speak the protocol that has brought it.
func (l *look) unknownType(cfg *v1.Configuration, name string, protocol uint32, what string) (faults []config.Fault) {
	isOfType := func(r *v1.Resource) bool { return r.GetType() == name }
	for _, g := range cfg.GetGroups() {
		if l.GetProtocol() < protocol && slices.ContainsFunc(g.GetResources(), isOfType) {
			faults = append(faults, config.Fault{Path: "group " + g.GetName(),
				Problem: "a member runs an older release without " + what,
				Fix:     "upgrade all nodes; holdfast cluster security shows their versions"})
		}
	}
	return faults
}
