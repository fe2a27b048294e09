// Package upgrade decides whether a node may be restarted with another program, and whether it is back. It also keeps
// the previous program for a way back, and orders the machines of a whole cluster. Package restart does the steps.
//
//	U1  a node leaves only if every group and every volume goes on without it
//	U2  an upgrade has ended only when all that ran before runs again, and mirrors are complete
//	U3  no program is put back that the cluster would refuse
//	U4  a whole cluster begins only if each machine is the one that is meant, and has the same version installed
//	U5  an interrupted machine comes before all others, and an arbiter after all nodes
//
// The caller owes it answers of the API; those of every release will do.
package upgrade

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
)

// Cluster is what a node reports.
type Cluster struct {
	Status *v1.StatusResponse
	// Shared disk groups that some node has imported.
	Shared []*v1.ShowDiskGroupResponse
}

func (c Cluster) node() string { return c.Status.GetSource().GetNode() }

// Unwell lists what is wrong with the cluster, or still under way.
func (c Cluster) Unwell() (why []string) {
	if c.Status.GetHealth() != v1.Health_HEALTH_HEALTHY {
		why = append(why, "the cluster is "+c.Status.GetVerdict())
	}
	for _, o := range c.Status.GetOperations() {
		why = append(why, fmt.Sprintf("operation %d is under way", o.GetId()))
	}
	for _, g := range c.Shared {
		for _, v := range g.GetVolumes() {
			if v.GetRole() == states.VolumeSnapshot && len(v.GetPlexes()) == 0 {
				continue // its cache and its source have the copies
			}
			if s := v.GetState(); s != v1.VolumeState_VOLUME_STATE_HEALTHY && s != v1.VolumeState_VOLUME_STATE_STOPPED {
				why = append(why, fmt.Sprintf("not all copies of volume %s/%s are complete", v.GetGroup(), v.GetName()))
			}
		}
	}
	return why
}

// MayEvacuate lists the reasons against moving the node's groups away and stopping it (U1). preview is the simulation
// of that.
func (c Cluster) MayEvacuate(preview *v1.SimulateResponse) []string {
	why := c.Unwell()
	for _, step := range preview.GetSteps() {
		if step.GetNote() != "" {
			why = append(why, step.GetNote())
		}
	}
	for _, g := range preview.GetGroups() {
		if g.GetBefore() != "" && g.GetAfter() == "" {
			why = append(why, fmt.Sprintf("group %s would stop: %s", g.GetGroup(), g.GetReason()))
		}
	}
	for _, g := range c.Shared {
		for _, v := range g.GetVolumes() {
			if v.GetState() != v1.VolumeState_VOLUME_STATE_STOPPED && needs(v, g, c.node()) {
				why = append(why, fmt.Sprintf("volume %s/%s has no complete copy without the disks of %s",
					v.GetGroup(), v.GetName(), c.node()))
			}
		}
	}
	return why
}

// needs says whether some part of a volume has no complete copy without a node's disks.
func needs(v *v1.VolumeInfo, g *v1.ShowDiskGroupResponse, node string) bool {
	elsewhere := map[string]bool{}
	for _, p := range v.GetPlexes() {
		here := slices.ContainsFunc(g.GetDisks(), func(d *v1.DiskInfo) bool {
			// Paths are as the group's master sees them.
			served := strings.HasPrefix(d.GetPath(), node+":") ||
				g.GetGroup().GetImported() && d.GetShared() && strings.HasPrefix(d.GetPath(), "/")
			return slices.Contains(p.GetDisks(), d.GetName()) && served
		})
		if !here && p.GetState() == states.PlexActive {
			elsewhere[p.GetVolume()] = true
		}
	}
	return slices.ContainsFunc(v.GetPlexes(), func(p *v1.PlexInfo) bool { return !elsewhere[p.GetVolume()] })
}

// detachProtocol is the protocol of the first release whose guard leaves services running in every case.
const detachProtocol = 2

// MayDetach lists the reasons against stopping the node while its groups run on (U1). protocol is the highest that the
// running program speaks.
func (c Cluster) MayDetach(protocol uint32) []string {
	why := c.Unwell()
	if protocol < detachProtocol {
		why = append(why, "the running release may stop services when it detaches")
	}
	for _, g := range c.Shared {
		why = append(why, fmt.Sprintf("shared disk group %s is not served outside of the cluster",
			g.GetGroup().GetName()))
	}
	return why
}

// Before is what must be so again after the upgrade.
type Before struct {
	// Online has the nodes on which each group is online.
	Online map[string][]string `json:"online"`
	// Well: nothing was wrong.
	Well bool `json:"well"`
}

// Note what runs now.
func (c Cluster) Note() *Before {
	b := &Before{Online: map[string][]string{}, Well: len(c.Unwell()) == 0}
	for _, g := range c.Status.GetGroups() {
		b.Online[g.GetName()] = online(g)
	}
	return b
}

func online(g *v1.GroupInfo) (nodes []string) {
	for _, n := range g.GetNodes() {
		if n.GetState() == v1.GroupState_GROUP_STATE_ONLINE {
			nodes = append(nodes, n.GetNode())
		}
	}
	return nodes
}

// Missing lists what is not yet as before (U2), and the groups to start on this node: those that the upgrade has
// stopped here and that nothing has started since.
func (c Cluster) Missing(b *Before) (why, start []string) {
	member := slices.ContainsFunc(c.Status.GetNodes(), func(n *v1.NodeInfo) bool {
		return n.GetSelf() && n.GetPhase() == v1.NodePhase_NODE_PHASE_RUNNING
	})
	if !member || !c.Status.GetSource().GetQuorum() {
		return []string{c.node() + " is not a member yet"}, nil
	}
	for _, g := range c.Status.GetGroups() {
		was := b.Online[g.GetName()]
		if len(online(g)) >= len(was) || g.GetHeldOffline() {
			continue
		}
		why = append(why, fmt.Sprintf("group %s is not online again yet", g.GetName()))
		offlineHere := slices.ContainsFunc(g.GetNodes(), func(n *v1.GroupOnNodeInfo) bool {
			return n.GetNode() == c.node() && n.GetState() == v1.GroupState_GROUP_STATE_OFFLINE
		})
		if offlineHere && slices.Contains(was, c.node()) && len(g.GetActiveOn()) < len(was) && g.GetOperation() == 0 {
			start = append(start, g.GetName())
		}
	}
	if b.Well {
		why = append(why, c.Unwell()...)
	}
	return why, start
}
