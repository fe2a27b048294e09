package kit

import (
	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/named"
)

func IsMember(n *v1.NodeInfo) bool {
	return n.GetPhase() == v1.NodePhase_NODE_PHASE_RUNNING || n.GetPhase() == v1.NodePhase_NODE_PHASE_LEAVING
}

func IsOnline(s *v1.ResourceStatus) bool {
	return s.GetState() == v1.ResourceState_RESOURCE_STATE_ONLINE
}

func IsFaulted(s *v1.ResourceStatus) bool {
	return s.GetState() == v1.ResourceState_RESOURCE_STATE_FAULTED
}

// The tools below VCS's engine show what this node sees, so they answer without quorum, too.

func LinkWorks(s v1.LinkState) bool {
	return s == v1.LinkState_LINK_STATE_UP || s == v1.LinkState_LINK_STATE_TROUBLE ||
		s == v1.LinkState_LINK_STATE_JEOPARDY
}

// LinkIsUp to a node, as the answering node sees it.
func LinkIsUp(n *v1.NodeInfo, link int) bool {
	return n.GetSelf() || link < len(n.GetLinkStates()) && LinkWorks(n.GetLinkStates()[link])
}

func IsHeard(n *v1.NodeInfo) bool { return n.GetSelf() || LinkWorks(n.GetLinkState()) }

func IsDisabled(v *v1.VolumeInfo) bool {
	return v.GetState() == v1.VolumeState_VOLUME_STATE_STOPPED || v.GetState() == v1.VolumeState_VOLUME_STATE_FAILED
}

// ByName is the object of a list with that name, or nil.
func ByName[T interface{ GetName() string }](list []T, name string) T { return named.Find(list, name) }
