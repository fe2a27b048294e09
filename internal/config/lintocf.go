package config

import (
	"fmt"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
)

// lintUnfencedAgents finds a group that starts elsewhere on time alone, though an OCF agent of it may write shared
// data. Earlier imports made such groups. An agent that is not known counts only in a cluster that has fence devices.
func lintUnfencedAgents(cfg *v1.Configuration, types map[string]*v1.ResourceType, p protoyaml.Path, g *v1.Group,
	note noter) {
	decided := g.GetTakeover() != v1.Takeover_TAKEOVER_UNSPECIFIED || state.SharesData(types, g) != nil
	if decided || g.GetParallel() || len(g.GetSystemList()) < 2 {
		return
	}
	fences := len(cfg.GetCluster().GetFenceDevices()) > 0
	for _, r := range g.GetResources() {
		t := types[r.GetType()]
		agent, does := t.GetOcf().GetAgent(), "writes"
		switch {
		case agent == "" || t.GetSharedData() || !state.Enabled(r) || r.GetMonitorOnly():
			continue
		case attr.OCFWritesDisks(agent):
		case fences && !attr.OCFIsHarmless(agent):
			does = "may write"
		default:
			continue
		}
		note(p.Object("resource", r.GetName()), fmt.Sprintf("starts on another node without fencing, though the "+
			"agent %s %s data that other nodes can reach", agent, does),
			"write takeover: storage in the group; takeover: time, if no other node can reach that data")
		return
	}
}
