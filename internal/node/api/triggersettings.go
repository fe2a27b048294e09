package api

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// unknownTriggerSettings refuses what a member with an older program would ignore: as the leader it would start a group
// against a veto.
func (l *look) unknownTriggerSettings(cfg *v1.Configuration) (faults []config.Fault) {
	refuse := func(set bool, path string) {
		if set && l.GetProtocol() < state.TriggerProtocol {
			faults = append(faults, config.Fault{Path: path,
				Problem: "a member runs an older release without this setting",
				Fix:     "upgrade all nodes; holdfast cluster security shows their versions"})
		}
	}
	refuse(cfg.GetCluster().GetTriggerArguments() == "vcs", "cluster, triggerArguments")
	for _, g := range cfg.GetGroups() {
		refuse(g.GetTriggerArguments() == "vcs", "group "+g.GetName()+", triggerArguments")
		refuse(g.GetPreOnlineVeto(), "group "+g.GetName()+", preOnlineVeto")
	}
	return faults
}
