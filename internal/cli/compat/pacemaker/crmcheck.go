package pacemaker

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// Exit statuses of a plugin of Nagios.
const (
	nagiosWarning  = 1
	nagiosCritical = 2
)

// crmCheck is crm_mon -s.
func crmCheck(x *tool.Call) error {
	// Nagios reads one line, and takes what follows a bar for measurements.
	say := func(line string) { x.Printf("CLUSTER %s", strings.ReplaceAll(kit.OneLine(line), "|", "/")) }
	v, err := x.View()
	if err != nil {
		say("CRIT: Connection to cluster failed: " + kit.FailureOf(err).Message)
		return &kit.Exit{Status: nagiosCritical}
	}
	if warnings := crmWarnings(v); len(warnings) > 0 {
		say("WARN: " + strings.Join(warnings, ", "))
		return &kit.Exit{Status: nagiosWarning}
	}
	standby := 0
	for _, n := range v.GetNodes() {
		if n.GetFrozen() {
			standby++
		}
	}
	say(fmt.Sprintf("OK: %s online%s, %s configured", human.Count(len(v.GetNodes())-standby, "node"),
		kit.Either(standby > 0, ", "+human.Count(standby, "standby node"), ""),
		human.Count(len(crmInstances(v)), "resource instance")))
	return nil
}

// crmWarnings begin with Pacemaker's two. It has none for the rest, and says OK while a service is down.
func crmWarnings(v *tool.View) (warnings []string) {
	if v.GetSource().GetLeader() == "" {
		warnings = append(warnings, "No DC")
	}
	var offline []string
	for _, n := range v.GetNodes() {
		if !isUp(n) {
			offline = append(offline, "offline node: "+n.GetName())
		}
	}
	if len(offline) > 0 {
		warnings = append(warnings, strings.Join(offline, " "))
	}
	if !v.GetSource().GetQuorum() {
		return append(warnings, "no quorum")
	}
	for _, f := range v.GetFailed() {
		warnings = append(warnings, fmt.Sprintf("failed resource: %s on %s", f.GetResource(), f.GetNode()))
	}
	for _, r := range v.Resources {
		warnings = append(warnings, resourceWarnings(v, r)...)
	}
	for _, g := range v.GetGroups() {
		if tool.Unmanaged(g) {
			warnings = append(warnings, "unmanaged group: "+g.GetName())
		}
	}
	degraded := v.GetHealth() == v1.Health_HEALTH_DEGRADED && !atRest(v)
	if len(warnings) == 0 && (v.GetHealth() == v1.Health_HEALTH_FAILED || degraded) {
		warnings = append(warnings, v.GetVerdict())
	}
	return warnings
}

// resourceWarnings are those that the status does not list among the failed resources.
func resourceWarnings(v *tool.View, r *v1.ResourceInfo) (warnings []string) {
	name := r.GetResource().GetName()
	var twice []string
	for _, on := range r.GetNodes() {
		s := v.See(r, on.GetNode())
		if s.Status.GetStartFailed() {
			warnings = append(warnings, "failed start: "+name+" on "+on.GetNode())
		}
		listed := slices.ContainsFunc(v.GetFailed(), func(f *v1.FailedResource) bool {
			return f.GetResource() == name && f.GetNode() == on.GetNode()
		})
		if s.Unsure && !listed {
			warnings = append(warnings, "unknown state: "+name+" on "+on.GetNode())
		}
		if s.Twice {
			twice = append(twice, on.GetNode())
		}
	}
	if len(twice) > 0 {
		warnings = append(warnings, "multiple active: "+name+" on "+strings.Join(twice, " "))
	}
	return warnings
}

// atRest: no node leaves, and each group is plainly online or offline. What degrades the cluster then is a loss of
// redundancy, such as that of a link.
func atRest(v *tool.View) bool {
	for _, g := range v.GetGroups() {
		for _, i := range g.GetInstances() {
			plain := i.GetState() == v1.GroupState_GROUP_STATE_ONLINE ||
				i.GetState() == v1.GroupState_GROUP_STATE_OFFLINE
			if !plain || i.GetMessage() != "" || v.SeeGroup(g, i.GetNode()) != (tool.GroupSight{}) {
				return false
			}
		}
	}
	return !slices.ContainsFunc(v.GetNodes(), func(n *v1.NodeInfo) bool {
		return n.GetPhase() == v1.NodePhase_NODE_PHASE_LEAVING
	})
}
