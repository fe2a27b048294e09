package vcs

import (
	"cmp"
	"fmt"
	"log/syslog"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/compat/tool"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func hastatus() tool.Command {
	return tool.Command{Name: "hastatus", Short: "Show the state of the cluster", Native: "status",
		Aliases: map[string]string{"-summary": "-sum", "-summ": "-sum"},
		Forms: []tool.Form{
			tool.NewForm("-sum", "status", tool.Shows(haSummary)),
			tool.NewForm("[-group GROUP]...", "top", haFollow),
		}}
}

func haSummary(x *tool.Call, v *tool.View) error {
	x.Printf("\n-- SYSTEM STATE\n-- %-20s %-20s %s\n", "System", "State", "Frozen")
	for _, n := range v.GetNodes() {
		x.Printf("A  %-20s %-20s %s", n.GetName(), haSystemState(n), haBool(n.GetFrozen()))
	}
	const groupRow, resourceRow = "%-15s %-20s %-10s %-15s %s", "%-15s %-20s %-20s %-20s %s"
	sections := map[string][]string{}
	add := func(letter, format string, args ...any) {
		sections[letter] = append(sections[letter], fmt.Sprintf(format, args...))
	}
	for _, g := range v.GetGroups() {
		for _, on := range g.GetNodes() {
			unsure := tool.Hold(g.GetHolds(), v1.HoldKind_HOLD_KIND_AUTO_DISABLED, on.GetNode()) != nil
			add("B", groupRow, g.GetName(), on.GetNode(), kit.Either(on.GetProbed(), "Y", "N"),
				kit.Either(unsure, "Y", "N"),
				haGroupState(v, g, on))
		}
		if g.GetFrozen() {
			add("C", "%s", g.GetName())
		}
	}
	for _, info := range v.Resources {
		r := info.GetResource()
		if r.Enabled != nil && !r.GetEnabled() {
			add("H", resourceRow, info.GetGroup(), r.GetType(), r.GetName(), "", "")
			continue
		}
		for _, on := range info.GetNodes() {
			if letter, istate := haSection(v, info, on.GetNode()); letter != "" {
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
			x.Printf("\n-- %s\n-- %s\n", s[1], strings.TrimSpace(s[2]))
		}
		for _, row := range sections[s[0]] {
			x.Printf("%s  %s", s[0], row)
		}
	}
	return nil
}

// haSection is the part of the summary in which a resource on a node appears, if any.
func haSection(v *tool.View, info *v1.ResourceInfo, node string) (letter, istate string) {
	sight := v.See(info, node)
	switch s := sight.Status; {
	case sight.Failed:
		return "D", ""
	case sight.Unsure,
		s.GetState() <= v1.ResourceState_RESOURCE_STATE_UNKNOWN && kit.IsMember(kit.ByName(v.GetNodes(), node)):
		return "E", ""
	case s.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE:
		return "F", "W_ONLINE"
	case s.GetActivity() == v1.ResourceActivity_RESOURCE_ACTIVITY_OFFLINE:
		return "G", "W_OFFLINE"
	}
	return "", ""
}

// haFollow prints all states, and then each change, until it is interrupted.
func haFollow(x *tool.Call) error {
	const row = "%-15s %-20s %-20s %s"
	var last map[[3]string]string
	err := x.Poll(0, "", func() (bool, error) {
		v, err := x.View()
		if err == nil {
			err = tool.AllThere("group", v.GetGroups(), x.Options["-group"]...)
		}
		if err != nil {
			return last == nil, err
		}
		if last == nil {
			last = map[[3]string]string{}
			x.Printf(row+"\n"+row, "group", "resource", "system", "message", strings.Repeat("-", 15),
				strings.Repeat("-", 20), strings.Repeat("-", 20), strings.Repeat("-", 20))
		}
		tell := func(group, resource, system, message string) {
			if key := [3]string{group, resource, system}; last[key] != message {
				last[key] = message
				x.Printf(row, group, resource, system, message)
			}
		}
		tell("", "", "", v.GetSource().GetNote())
		for _, n := range v.GetNodes() {
			tell("", "", n.GetName(), haSystemState(n))
		}
		for _, g := range v.GetGroups() {
			if !tool.Chosen(x.Options["-group"], g.GetName()) {
				continue
			}
			for _, on := range g.GetNodes() {
				tell(g.GetName(), "", on.GetNode(), haGroupState(v, g, on))
				for _, r := range v.ResourcesOf(g.GetName()) {
					tell("", r.GetResource().GetName(), on.GetNode(), haResourceState(v.See(r, on.GetNode())))
				}
			}
		}
		return false, nil
	})
	if x.Ctx.Err() != nil {
		return nil
	}
	return err
}

func halog() tool.Command {
	return tool.Command{Name: "halog", Short: "Write to the log, and show events", Native: "events",
		Forms: []tool.Form{
			tool.NewForm("-add MESSAGE [-sev SEVERITY] [-msgid NUMBER]", "events", haLog),
			tool.NewForm("-cache", "events", func(x *tool.Call) error { return x.Aloud("events --limit=250", nil) }),
		},
		Instead: map[string]string{"-info": "holdfast events shows the cluster's log, and journalctl the daemons'"}}
}

// SystemLog is a variable so that tests stay out of the machine's log.
var SystemLog = func(p syslog.Priority) (*syslog.Writer, error) { return syslog.New(p, "holdfast") }

// haLog writes to the system's log. The cluster's own events come only from the cluster.
func haLog(x *tool.Call) error {
	severity := cmp.Or(x.Value("-sev"), "N")
	i := slices.Index([]string{"C", "E", "W", "N", "I"}, severity)
	if i < 0 {
		return kit.Usage("-sev %s: use C, E, W, N or I", severity)
	}
	line := kit.Either(x.Has("-msgid"), x.Value("-msgid")+" ", "") + kit.OneLine(x.Operand(0))
	w, err := SystemLog(syslog.LOG_DAEMON | (syslog.LOG_CRIT + syslog.Priority(i)))
	if err != nil { // the machine has no such log; an agent's standard error is kept
		_, err = fmt.Fprintln(x.Err, line)
		return err
	}
	defer w.Close()
	_, err = w.Write([]byte(line))
	return err
}
