package api

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/clusterfs"
	"github.com/holdfast-ha/holdfast/internal/config"
)

// cfsShareProtocol is the first that only releases with CFSShare speak. Some of the one before have it too.
const cfsShareProtocol = 4

// unknownCFSShares refuses a new export of a cluster file system while the nodes run different releases. An older one
// could neither run it, nor serve its file system any more.
func (l *look) unknownCFSShares(cfg *v1.Configuration) (faults []config.Fault) {
	if l.GetProtocol() >= cfsShareProtocol || !l.releasesDiffer() {
		return nil
	}
	exports := func(g *v1.Group) bool {
		return slices.ContainsFunc(g.GetResources(), func(r *v1.Resource) bool {
			return r.GetType() == clusterfs.ShareType
		})
	}
	for _, g := range cfg.GetGroups() {
		if exports(g) && !exports(l.GetGroups()[g.GetName()]) {
			faults = append(faults, config.Fault{Path: "group " + g.GetName(),
				Problem: "the nodes run different releases, and an older one can't keep the locks of NFS clients",
				Fix:     "upgrade all nodes; holdfast cluster security shows their versions"})
		}
	}
	return faults
}
