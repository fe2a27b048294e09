package cli

import (
	"cmp"
	"fmt"
	"log/syslog"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
)

func hastatus() compatTool {
	return compatTool{name: "hastatus", short: "Show the state of the cluster", native: "status",
		aliases: map[string]string{"-summary": "-sum", "-summ": "-sum"},
		forms: []compatForm{
			{"-sum", "status", shows(haSummary)},
			{"[-group GROUP]...", "top", haFollow},
		}}
}

func haSummary(x *compatCall, v *compatView) error {
	x.printf("\n-- SYSTEM STATE\n-- %-20s %-20s %s\n", "System", "State", "Frozen")
	for _, n := range v.GetNodes() {
		x.printf("A  %-20s %-20s %s", n.GetName(), haSystemState(n), haBool(n.GetFrozen()))
	}
	const groupRow, resourceRow = "%-15s %-20s %-10s %-15s %s", "%-15s %-20s %-20s %-20s %s"
	sections := map[string][]string{}
	add := func(letter, format string, args ...any) {
		sections[letter] = append(sections[letter], fmt.Sprintf(format, args...))
	}
	for _, g := range v.GetGroups() {
		for _, on := range g.GetNodes() {
			unsure := hold(g.GetHolds(), v1.HoldKind_HOLD_KIND_AUTO_DISABLED, on.GetNode()) != nil
			add("B", groupRow, g.GetName(), on.GetNode(), either(on.GetProbed(), "Y", "N"), either(unsure, "Y", "N"),
				haGroupState(on))
		}
		if g.GetFrozen() {
			add("C", "%s", g.GetName())
		}
	}
	for _, info := range v.resources {
		r := info.GetResource()
		if r.Enabled != nil && !r.GetEnabled() {
			add("H", resourceRow, info.GetGroup(), r.GetType(), r.GetName(), "", "")
			continue
		}
		for _, on := range info.GetNodes() {
			if letter, istate := haSection(v, on); letter != "" {
				add(letter, resourceRow, info.GetGroup(), r.GetType(), r.GetName(), on.GetNode(), istate)
			}
		}
	}
	head := func(system, istate string) string {
		return fmt.Sprintf(resourceRow, "Group", "Type", "Resource", system, istate)
	}
	for _, s := range [][3]string{
		{"B", "GROUP STATE", fmt.Sprintf(groupRow, "Group", "System", "Probed", "AutoDisabled", "State")},
		{"C", "GROUPS FROZEN", "Group"}, {"D", "RESOURCES FAILED", head("System", "")},
		{"E", "RESOURCES NOT PROBED", head("System", "")}, {"F", "RESOURCES ONLINING", head("System", "IState")},
		{"G", "RESOURCES OFFLINING", head("System", "IState")}, {"H", "RESOURCES DISABLED", head("", "")},
	} {
		if len(sections[s[0]]) > 0 {
			x.printf("\n-- %s\n-- %s\n", s[1], strings.TrimSpace(s[2]))
		}
		for _, row := range sections[s[0]] {
			x.printf("%s  %s", s[0], row)
		}
	}
	return nil
}

// haSection is the part of the summary in which a resource on a node appears, if any.
func haSection(v *compatView, on *v1.ResourceOnNode) (letter, istate string) {
	switch s := on.GetStatus(); {
	case isFaulted(s):
		return "D", ""
	case s.GetState() <= v1.ResourceState_RESOURCE_STATE_UNKNOWN && isMember(byName(v.GetNodes(), on.GetNode())):
		return "E", ""
	case s.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE:
		return "F", "W_ONLINE"
	case s.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_OFFLINE:
		return "G", "W_OFFLINE"
	}
	return "", ""
}

// haFollow prints all states, and then each change, until it is interrupted.
func haFollow(x *compatCall) error {
	const row = "%-15s %-20s %-20s %s"
	var last map[[3]string]string
	err := x.poll(0, "", func() (bool, error) {
		v, err := x.view()
		if err == nil {
			err = allThere("group", v.GetGroups(), x.options["-group"]...)
		}
		if err != nil {
			return last == nil, err
		}
		if last == nil {
			last = map[[3]string]string{}
			x.printf(row+"\n"+row, "group", "resource", "system", "message", strings.Repeat("-", 15),
				strings.Repeat("-", 20), strings.Repeat("-", 20), strings.Repeat("-", 20))
		}
		tell := func(group, resource, system, message string) {
			if key := [3]string{group, resource, system}; last[key] != message {
				last[key] = message
				x.printf(row, group, resource, system, message)
			}
		}
		tell("", "", "", v.GetSource().GetNote())
		for _, n := range v.GetNodes() {
			tell("", "", n.GetName(), haSystemState(n))
		}
		for _, g := range v.GetGroups() {
			if !chosen(x.options["-group"], g.GetName()) {
				continue
			}
			for _, on := range g.GetNodes() {
				tell(g.GetName(), "", on.GetNode(), haGroupState(on))
				for _, r := range v.resourcesOf(g.GetName()) {
					tell("", r.GetResource().GetName(), on.GetNode(), haResourceState(statusOn(r, on.GetNode())))
				}
			}
		}
		return false, nil
	})
	if x.ctx.Err() != nil {
		return nil
	}
	return err
}

func halog() compatTool {
	return compatTool{name: "halog", short: "Write to the log, and show events", native: "events",
		forms: []compatForm{
			{"-add MESSAGE [-sev SEVERITY] [-msgid NUMBER]", "events", haLog},
			{"-cache", "events", func(x *compatCall) error { return x.aloud("events --limit=250", nil) }},
		},
		instead: map[string]string{"-info": "holdfast events shows the cluster's log, and journalctl the daemons'"}}
}

// systemLog is a variable so that tests stay out of the machine's log.
var systemLog = func(p syslog.Priority) (*syslog.Writer, error) { return syslog.New(p, "holdfast") }

// haLog writes to the system's log. The cluster's own events come only from the cluster.
func haLog(x *compatCall) error {
	severity := cmp.Or(x.value("-sev"), "N")
	i := slices.Index([]string{"C", "E", "W", "N", "I"}, severity)
	if i < 0 {
		return usage("-sev %s: use C, E, W, N or I", severity)
	}
	line := either(x.has("-msgid"), x.value("-msgid")+" ", "") + oneLine(x.operand(0))
	w, err := systemLog(syslog.LOG_DAEMON | (syslog.LOG_CRIT + syslog.Priority(i)))
	if err != nil { // the machine has no such log; an agent's standard error is kept
		_, err = fmt.Fprintln(x.Err, line)
		return err
	}
	defer w.Close()
	_, err = w.Write([]byte(line))
	return err
}
