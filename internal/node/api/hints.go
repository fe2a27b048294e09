package api

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// hintProtocol is the version of the protocol from which on all members know startsAfter, prefersNodeOf,
// promoteAll, and global dependencies between groups that run on several nodes.
const hintProtocol = 3

// unknownHints refuses these while a member that might lead would ignore them, or refuse each further change.
func (l *look) unknownHints(cfg *v1.Configuration) (faults []config.Fault) {
	if l.GetProtocol() >= hintProtocol {
		return nil
	}
	refuseAt := func(path string) {
		faults = append(faults, config.Fault{Path: path, Problem: "a member runs an older release without this setting",
			Fix: "upgrade all nodes; holdfast cluster security shows their versions"})
	}
	for _, t := range cfg.GetTypes() {
		if t.GetOcf().GetPromoteAll() {
			refuseAt("type " + t.GetName() + ", ocf.promoteAll")
		}
	}
	several := map[string]bool{}
	for _, g := range cfg.GetGroups() {
		several[g.GetName()] = g.GetParallel() || g.GetHybrid()
	}
	for _, g := range cfg.GetGroups() {
		refuse := func(set bool, key string) {
			if set {
				refuseAt("group " + g.GetName() + ", " + key)
			}
		}
		refuse(len(g.GetStartsAfter()) > 0, "startsAfter")
		refuse(g.GetPrefersNodeOf() != "", "prefersNodeOf")
		for _, d := range g.GetDependsOn() {
			global := d.GetLocation() == v1.GroupDependency_GLOBAL && g.GetPackage() == nil
			refuse(global && several[g.GetName()] && several[d.GetGroup()], "dependsOn "+d.GetGroup())
		}
	}
	return faults
}
