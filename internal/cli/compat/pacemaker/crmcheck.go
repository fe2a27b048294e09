package pacemaker

import (
	"fmt"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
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
		if !isUp(n) || n.GetEngineDown() {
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
		for _, on := range r.GetNodes() {
			if on.GetStatus().GetStartFailed() {
				warnings = append(warnings, "failed start: "+r.GetResource().GetName()+" on "+on.GetNode())
			}
		}
	}
	for _, g := range v.GetGroups() {
		if g.GetFrozen() {
			warnings = append(warnings, "unmanaged group: "+g.GetName())
		}
	}
	if len(warnings) == 0 && v.GetHealth() == v1.Health_HEALTH_FAILED {
		warnings = append(warnings, v.GetVerdict())
	}
	return warnings
}
