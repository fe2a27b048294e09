package serviceguard

import (
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// The status and state of nodes, packages and services, in the words of Serviceguard.

func cmNodeState(v *tool.View, n *v1.NodeInfo) (status, state string) {
	switch sight := tool.SeeNode(n); {
	case sight == tool.NodeUp:
		return "up", "running"
	case sight == tool.NodeMute && n.GetSuspected() && v.GetSource().GetQuorum():
		return "up", "reforming"
	case sight == tool.NodeMute:
		return "unknown", "unknown"
	case sight == tool.NodeJoining:
		return "up", "reforming"
	case sight == tool.NodeUnfenced:
		return "unknown", "failed"
	case n.GetPhase() == v1.NodePhase_NODE_PHASE_FAULTED:
		return "down", "failed"
	}
	return "down", kit.Either(n.GetDetaching(), "detached", "halted")
}

func cmServiceStatus(s tool.Sight) string {
	if s.Unknown() || s.Online && s.Blocked {
		return "unknown"
	}
	return upDown(s.Online && !s.Failed)
}

func cmWords(s v1.PackageState) (status, state string) {
	return groupcmd.PackageStatus(s), groupcmd.PackageState(s)
}

// cmStateOn is a package on one node. It is up only while all of it is known to work.
func cmStateOn(v *tool.View, g *v1.GroupInfo, on *v1.GroupOnNodeInfo) (status, state string) {
	status, state = cmWords(on.GetPackageState())
	switch s := v.SeeGroup(g, on.GetNode()); {
	case status != "up":
	case s.Hollow:
		return "down", "halted"
	case s.Stale || s.Unsure || s.Twice:
		return "unknown", kit.Either(state == "running", "unknown", state)
	case s.Failed || on.GetOnline() < on.GetTotal():
		return kit.Either(on.GetOnline() > 0, "partially_down", "down"), state
	}
	return status, state
}

// cmState is a package as a whole.
func cmState(v *tool.View, g *v1.GroupInfo) (status, state string) {
	if !kit.Several(g) && g.GetNode() != "" {
		return cmStateOn(v, g, tool.GroupOn(g, g.GetNode()))
	}
	status, state = cmWords(g.GetPackageState())
	if status != "up" && status != "changing" {
		return status, state
	}
	var statuses, states []string
	for _, on := range g.GetNodes() {
		status, state := cmStateOn(v, g, on)
		statuses, states = append(statuses, status), append(states, state)
	}
	failed := slices.ContainsFunc(g.GetInstances(), func(i *v1.InstanceInfo) bool {
		return i.GetState() == v1.GroupState_GROUP_STATE_FAULTED
	})
	switch up := slices.Contains(statuses, "up"); {
	case slices.Contains(statuses, "unknown"):
		return "unknown", "unknown"
	case up && failed || slices.Contains(statuses, "partially_down"):
		return "partially_down", kit.Either(slices.Contains(states, "running"), "running", state)
	case !up && status == "up":
		return "down", kit.Either(slices.Contains(states, state), state, "halted")
	}
	return status, state
}
