package pacemaker

import (
	"fmt"
	"os"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// A crmResource is a resource in the words of Pacemaker: in a failover group once, else once for each node.
type crmResource struct {
	ID      string    `xml:"id,attr"`
	Agent   string    `xml:"resource_agent,attr"`
	Role    string    `xml:"role,attr"`
	Target  string    `xml:"target_role,attr,omitempty"`
	Active  bool      `xml:"active,attr"`
	Orphan  bool      `xml:"orphaned,attr"`
	Blocked bool      `xml:"blocked,attr"`
	Managed bool      `xml:"managed,attr"`
	Failed  bool      `xml:"failed,attr"`
	Ignored bool      `xml:"failure_ignored,attr"`
	Running int       `xml:"nodes_running_on,attr"`
	Nodes   []crmHost `xml:"node"`
	// unclean: nobody knows what runs on one of its nodes.
	unclean bool
}

// A crmHost is the node of an active resource.
type crmHost struct {
	crmName
	Cached bool `xml:"cached,attr"`
}

type crmName struct {
	Name string `xml:"name,attr"`
	ID   int    `xml:"id,attr"`
}

func crmNameOf(v *tool.View, node string) crmName { return crmName{node, v.NodeID(node) + 1} }

// crmCopy describes a resource on one node.
func crmCopy(v *tool.View, g *v1.GroupInfo, info *v1.ResourceInfo, node string) crmResource {
	s, detached := v.See(info, node), tool.GroupOn(g, node).GetDetached()
	r := crmResource{ID: info.GetResource().GetName(), Agent: "holdfast:" + info.GetResource().GetType(),
		Role: crmRole(s, promotedOn(info, node)), Target: kit.Either(isHeldOffline(g, info), "Stopped", ""),
		Managed: !tool.Unmanaged(g) && !detached && tool.Enabled(info), Failed: s.Failed || s.Unsure,
		// ha_cluster_exporter reads neither with_quorum nor nodes_running_on, so this flag must tell it.
		Blocked: s.Blocked || s.Stale || s.Twice || detached}
	if ocf := kit.ByName(v.Cfg.GetTypes(), info.GetResource().GetType()).GetOcf(); ocf != nil {
		r.Agent = "ocf:" + ocf.GetProvider() + ":" + ocf.GetAgent()
	}
	if r.Active = r.Role != "Stopped"; r.Active {
		r.Running, r.Nodes = 1, []crmHost{{crmNameOf(v, node), true}}
		r.unclean = tool.SeeNode(kit.ByName(v.GetNodes(), node)).Unclean()
	}
	return r
}

func crmRole(s tool.Sight, promoted *bool) string {
	switch {
	case promoted != nil && *promoted:
		return "Promoted"
	case s.Status.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE:
		return "Starting"
	case s.Status.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_OFFLINE:
		return "Stopping"
	case s.Online:
		return kit.Either(promoted != nil, "Unpromoted", "Started")
	}
	return "Stopped"
}

// isHeldOffline: an administrator wants it stopped. A fault that spares the group holds a resource too, and is no wish.
func isHeldOffline(g *v1.GroupInfo, info *v1.ResourceInfo) bool {
	return g.GetHeldOffline() || slices.ContainsFunc(g.GetHolds(), func(h *v1.Hold) bool {
		return h.GetKind() == v1.HoldKind_HOLD_KIND_RESOURCE_OFFLINE &&
			h.GetResource() == info.GetResource().GetName() && !kit.IsFaulted(tool.StatusOn(info, h.GetNode()))
	})
}

// listedOn: Pacemaker's tools know of the resource on that node. A NIC of a failover group is where its group is.
func listedOn(g *v1.GroupInfo, info *v1.ResourceInfo, node string) bool {
	return kit.Several(g) || node == g.GetNode() || tool.Has(g, node) && (tool.Counts(info) || g.GetNode() == "")
}

// crmPrimitive describes a resource of a failover group, wherever it is.
func crmPrimitive(v *tool.View, g *v1.GroupInfo, info *v1.ResourceInfo) crmResource {
	r, unsure := crmCopy(v, g, info, ""), false
	for _, on := range g.GetNodes() {
		if !listedOn(g, info, on.GetNode()) {
			// A fault that has been cleaned up shows in the fail count alone, as in Pacemaker.
			s := v.See(info, on.GetNode())
			r.Failed, r.Blocked, unsure = r.Failed || s.Blocked, r.Blocked || s.Blocked, unsure || s.Unsure
			continue
		}
		there := crmCopy(v, g, info, on.GetNode())
		if there.Active && (!r.Active || on.GetNode() == g.GetNode()) {
			r.Role, r.Active = there.Role, true
		}
		r.Running, r.Nodes = r.Running+there.Running, append(r.Nodes, there.Nodes...)
		r.Failed, r.Blocked = r.Failed || there.Failed, r.Blocked || there.Blocked
		r.Managed, r.unclean = r.Managed && there.Managed, r.unclean || there.unclean
	}
	r.Failed = r.Failed || unsure && !r.Active
	return r
}

func (r crmResource) isOn(node string) bool {
	return slices.ContainsFunc(r.Nodes, func(h crmHost) bool { return h.Name == node })
}

func (r crmResource) troubled() bool { return r.Failed || r.Blocked }

func (r crmResource) hosts() string {
	var names []string
	for _, n := range r.Nodes {
		names = append(names, n.Name)
	}
	return strings.Join(names, " ")
}

func (r crmResource) String() string {
	text := fmt.Sprintf("%s\t(%s):\t %s", r.ID, r.Agent, kit.Either(r.Failed, "FAILED", r.Role))
	if len(r.Nodes) > 0 {
		text += " " + kit.Either(len(r.Nodes) > 1, "[ "+r.hosts()+" ]", r.hosts())
	}
	notes := slices.DeleteFunc([]string{
		kit.Either(r.unclean, "UNCLEAN", ""),
		kit.Either(r.Target != "", "disabled", ""),
		kit.Either(r.Blocked && !r.unclean, "blocked", ""),
		kit.Either(r.Managed, "", "unmanaged"),
	}, func(s string) bool { return s == "" })
	return text + kit.Either(len(notes) > 0, " ("+strings.Join(notes, ", ")+")", "")
}

func crmInstances(v *tool.View) (all []crmResource) {
	for _, g := range v.GetGroups() {
		all = append(all, crmInstancesOf(v, g, v.ResourcesOf(g.GetName()))...)
	}
	return all
}

func crmInstancesOf(v *tool.View, g *v1.GroupInfo, resources []*v1.ResourceInfo) (all []crmResource) {
	if kit.Several(g) {
		for _, on := range g.GetNodes() {
			all = append(all, crmCopies(v, g, resources, on.GetNode())...)
		}
		return all
	}
	for _, info := range resources {
		all = append(all, crmPrimitive(v, g, info))
	}
	return all
}

func crmCopies(v *tool.View, g *v1.GroupInfo, resources []*v1.ResourceInfo, node string) (all []crmResource) {
	for _, info := range resources {
		all = append(all, crmCopy(v, g, info, node))
	}
	return all
}

// failCount counts restarts in place. What bars the node counts INFINITY, and any other trouble 1 at least.
func failCount(s tool.Sight) int {
	restarts := int(s.Status.GetRestarts())
	switch {
	case kit.IsFaulted(s.Status) || s.Blocked:
		return crmInfinity
	case s.Status.GetStartFailed():
		return restarts + 1
	case s.Failed || s.Unsure:
		return max(restarts, 1)
	}
	return restarts
}

func calledByAgent() bool { return os.Getenv("OCF_RESOURCE_INSTANCE") != "" }

// dropDoubts makes a view show as well what may still run. Under Pacemaker, a copy that has failed is stopped or fenced
// next, and agents rely on that: Galera's starts a new cluster when it sees no promoted copy without a failure.
func dropDoubts(v *tool.View) {
	for _, n := range v.GetNodes() {
		n.EngineDown, n.Suspected = false, false
	}
	for _, r := range v.Resources {
		for _, on := range r.GetNodes() {
			s := on.GetStatus()
			if s == nil {
				continue
			}
			s.MonitorUnsure, s.MonitorTimedOut, s.AdminWait, s.Message = false, false, 0, ""
			if s.Activity == v1.ResourceActivity_RESOURCE_ACTIVITY_CLEAN ||
				s.Activity == v1.ResourceActivity_RESOURCE_ACTIVITY_RESTARTING {
				s.Activity = v1.ResourceActivity_RESOURCE_ACTIVITY_NONE
			}
		}
	}
}
