package sites_test

import (
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// The global group requires an ordinary one on its node, as a database requires the group with its disks. While that
// fails over, no node of the site can start the global group.

const (
	baseGroup = "base"
	baseStart = time.Second
)

// base is the truth about that group at one site.
type base struct {
	// node runs or starts it; empty: none does.
	node    string
	readyAt time.Duration
	faulted map[string]bool
}

func (x *site) addBase() {
	x.base = &base{faulted: map[string]bool{}}
	x.s.Groups[baseGroup] = &v1.Group{
		Name: baseGroup, SystemList: nodes, AutoStartList: nodes,
		Resources: []*v1.Resource{{Name: "disks", Type: "Service"}},
	}
	x.s.GroupStatus[baseGroup] = proto.CloneOf(x.s.GroupStatus[group]) // nothing has happened to that yet
	x.s.Groups[group].DependsOn = []*v1.GroupDependency{{Group: baseGroup, Rigidity: v1.GroupDependency_HARD}}
}

// runBase is a node's agent.
func (x *site) runBase(node string) {
	b, on := x.base, x.s.GetGroupStatus()[baseGroup].GetNodes()[node]
	if b == nil || on == nil || on.GetProbed() && on.GetReportedIntent() == on.GetIntent() {
		return
	}
	switch want := on.GetWant(); {
	case want == v1.Want_WANT_ONLINE && b.node != node:
		b.node, b.readyAt = node, x.now+baseStart
		return
	case want == v1.Want_WANT_ONLINE && x.now < b.readyAt:
		return
	case want == v1.Want_WANT_OFFLINE && b.node == node:
		b.node = ""
	}
	x.reportBase(node)
}

// failBase where it runs.
func (x *site) failBase() {
	if node := x.base.node; node != "" && x.now >= x.base.readyAt && len(x.base.faulted) == 0 {
		x.base.node, x.base.faulted[node] = "", true
		x.reportBase(node)
	}
}

// clearBase is what an administrator does afterwards.
func (x *site) clearBase() {
	for _, node := range nodes {
		if x.base.faulted[node] {
			delete(x.base.faulted, node)
			x.apply(&statepb.Command{Change: &statepb.Command_Clear{Clear: &statepb.Clear{Group: baseGroup}}})
			x.reportBase(node)
		}
	}
}

func (x *site) reportBase(node string) {
	status := &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_OFFLINE}
	if x.base.node == node && x.now >= x.base.readyAt {
		status.State = v1.ResourceState_RESOURCE_STATE_ONLINE
	} else if x.base.faulted[node] {
		status.State = v1.ResourceState_RESOURCE_STATE_FAULTED
	}
	x.tell(node, baseGroup, map[string]*v1.ResourceStatus{"disks": status})
}
