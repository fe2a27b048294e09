package topcmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cli/clustercmd"
	"github.com/holdfast-ha/holdfast/internal/cli/groupcmd"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/top"
)

func (f *TopFacts) Picture(now time.Time) top.Picture {
	s := f.Status
	p := top.Picture{
		Title: fmt.Sprintf("%s  Cluster %s, view %d, as %s sees it", now.Format(time.TimeOnly), s.GetCluster(),
			s.GetEpoch(), s.GetSource().GetNode()),
		Verdict: s.GetVerdict(),
		Level:   topLevel(s.GetHealth() == v1.Health_HEALTH_FAILED, s.GetHealth() == v1.Health_HEALTH_DEGRADED),
		Panes: []top.Pane{f.nodePane(), f.linkPane(), f.groupPane(), f.resourcePane(), f.volumePane(), f.taskPane(),
			f.eventPane()},
	}
	if note := s.GetSource().GetNote(); note != "" {
		p.Verdict, p.Level = note, top.Failed
	}
	return p
}

func topLevel(failed, warning bool) top.Level {
	switch {
	case failed:
		return top.Failed
	case warning:
		return top.Warning
	}
	return top.Well
}

// topAction is a command with its words. Names have no blanks.
func topAction(key, label, format string, args ...any) top.Action {
	return top.Action{Key: key, Label: label, Command: strings.Fields(fmt.Sprintf(format, args...))}
}

func topFreeze(frozen bool, noun, name string) top.Action {
	if frozen {
		return topAction("u", "unfreeze", "%s unfreeze %s", noun, name)
	}
	return topAction("f", "freeze", "%s freeze %s", noun, name)
}

func (f *TopFacts) nodePane() top.Pane {
	p := top.Pane{Name: "Nodes", Head: []string{"NODE", "STATE", "LINKS", "GROUPS"}}
	for _, n := range f.Status.GetNodes() {
		name := n.GetName()
		lost := n.GetPhase() == v1.NodePhase_NODE_PHASE_FAULTED || kit.IsMember(n) && !kit.IsHeard(n)
		r := top.Row{ID: name, Explain: []string{"explain", "node", name},
			Level: topLevel(lost, clustercmd.NodeState(n) != "running" || !clustercmd.AllUp(n)),
			Cells: []string{name, clustercmd.NodeState(n) + kit.Either(n.GetLeader(), ", leader", ""),
				clustercmd.NodeLinks(n),
				strings.Join(n.GetGroups(), " ")},
			Actions: []top.Action{topFreeze(n.GetFrozen(), "node", name)}}
		if kit.IsMember(n) {
			r.Actions = append(r.Actions, topAction("e", "evacuate", "node freeze %s --evacuate", name),
				topAction("x", "stop", "node stop %s --evacuate", name))
		} else if n.GetWaitingForProof() != "" || n.GetDetaching() {
			confirm := topAction("D", "confirm down", "node confirm-down %s --yes", name)
			confirm.Word, confirm.Warning = name, "Check the machine first: it must have no power, or have been "+
				"restarted. If it is alive or only paused, two nodes will write the same data and destroy it."
			r.Actions = append(r.Actions, confirm)
		}
		p.Rows = append(p.Rows, r)
	}
	return p
}

func (f *TopFacts) linkPane() top.Pane {
	p := top.Pane{Name: "Links", Head: []string{"LINK", "TO", "STATE", "HEARD", "ROUND TRIP", "LOSS", "ADDRESS"},
		Quiet: true, Empty: "The cluster has one node."}
	for _, l := range f.Links.GetLinks() {
		if l.GetNode() == "" { // it counts packets that came from no member
			continue
		}
		roundTrip, loss := kit.Span(l.GetRoundTripP50()), fmt.Sprintf("%.1f %%", l.GetLossPercent())
		if !kit.LinkWorks(l.GetState()) { // the figures are from before it failed
			roundTrip, loss = "", ""
		}
		p.Rows = append(p.Rows, top.Row{ID: l.GetNode() + "/" + l.GetLink(), Explain: []string{"link", "list"},
			Level: topLevel(!kit.LinkWorks(l.GetState()), l.GetState() != v1.LinkState_LINK_STATE_UP),
			Cells: []string{l.GetLink(), l.GetNode(), kit.Word(l.GetState()), kit.Span(l.GetSinceHeard()),
				roundTrip, loss, l.GetPeerAddress()}})
	}
	return p
}

func (f *TopFacts) groupPane() top.Pane {
	p := top.Pane{Name: "Groups", Head: []string{"GROUP", "STATE", "NODE", "NOTE"}, Empty: "No group is configured."}
	for _, g := range f.Status.GetGroups() {
		online := g.GetState() == v1.GroupState_GROUP_STATE_ONLINE
		atRest := g.GetHeldOffline() ||
			g.GetState() == v1.GroupState_GROUP_STATE_OFFLINE && g.GetBrief() == "" && g.GetMessage() == ""
		moving := g.GetOperation() != 0 || g.GetState() == v1.GroupState_GROUP_STATE_STARTING ||
			g.GetState() == v1.GroupState_GROUP_STATE_STOPPING
		// The cluster's verdict says whether anything is down that should run.
		failed := !online && !atRest && !moving && f.Status.GetHealth() == v1.Health_HEALTH_FAILED
		p.Rows = append(p.Rows, top.Row{ID: g.GetName(), Explain: []string{"explain", "group", g.GetName()},
			Level: topLevel(failed, !online && !atRest || moving || len(g.GetHolds()) > 0),
			Cells: []string{g.GetName(), kit.Word(g.GetState()), strings.Join(g.GetActiveOn(), " "),
				groupcmd.GroupNote(g, kit.Brief(g.GetMessage(), g.GetBrief()))},
			Actions: f.groupActions(g)})
	}
	return p
}

// groupActions are those that make sense for a group as it is, so that their keys fit on one line.
func (f *TopFacts) groupActions(g *v1.GroupInfo) (actions []top.Action) {
	name := g.GetName()
	if g.GetFrozen() {
		return []top.Action{topFreeze(true, "group", name)}
	}
	elsewhere := func(a top.Action, flag string) top.Action {
		a.Choices = []top.Choice{{Label: "let the cluster choose"}}
		for _, on := range g.GetNodes() {
			if kit.IsMember(kit.ByName(f.Status.GetNodes(), on.GetNode())) &&
				!slices.Contains(g.GetActiveOn(), on.GetNode()) {
				a.Choices = append(a.Choices,
					top.Choice{Label: strings.TrimSpace(on.GetNode() + "  " + groupcmd.PlaceNote(on)),
						Words: []string{flag, on.GetNode()}})
			}
		}
		return a
	}
	if len(g.GetActiveOn()) > 0 && g.GetKind() != v1.GroupKind_GROUP_KIND_PARALLEL {
		actions = append(actions, elsewhere(topAction("s", "switch", "group switch %s", name), "--to"))
	}
	if g.GetState() != v1.GroupState_GROUP_STATE_ONLINE || kit.Several(g) {
		actions = append(actions, elsewhere(topAction("o", "online", "group online %s", name), "--node"))
	}
	actions = append(actions, topAction("x", "offline", "group offline %s", name), topFreeze(false, "group", name))
	if g.GetState() == v1.GroupState_GROUP_STATE_STARTING || g.GetState() == v1.GroupState_GROUP_STATE_STOPPING {
		actions = append(actions, topAction("F", "flush", "group flush %s", name))
	}
	for _, h := range g.GetHolds() {
		var lift top.Action
		switch h.GetKind() {
		case v1.HoldKind_HOLD_KIND_FAULTED:
			lift = topAction("c", "clear", "group clear %s", name)
		case v1.HoldKind_HOLD_KIND_ADMIN_WAIT:
			lift = topAction("w", "end wait", "group clear-admin-wait %s", name)
		case v1.HoldKind_HOLD_KIND_DISABLED:
			lift = topAction("e", "enable", "group enable %s", name)
		case v1.HoldKind_HOLD_KIND_SWITCHING_OFF:
			lift = topAction("a", "switching on", "group switching on %s", name)
		case v1.HoldKind_HOLD_KIND_AUTO_DISABLED:
			lift = topAction("A", "autoenable", "group autoenable %s --node %s", name, h.GetNode())
			lift.Word, lift.Warning = h.GetNode(), "Check the node first. If the group does run there, it will "+
				"run twice and may destroy its data."
		}
		if lift.Key != "" && !slices.ContainsFunc(actions, func(a top.Action) bool { return a.Key == lift.Key }) {
			actions = append(actions, lift)
		}
	}
	return actions
}

// resourcePane has a row for each node where a resource is not simply offline, or else one row.
func (f *TopFacts) resourcePane() top.Pane {
	p := top.Pane{Name: "Resources", Head: []string{"RESOURCE", "GROUP", "NODE", "STATE", "NOTE"}, Quiet: true,
		Empty: "No resource is configured."}
	for _, r := range f.Resources.GetResources() {
		name, before := r.GetResource().GetName(), len(p.Rows)
		explain := []string{"explain", "resource", name}
		for _, on := range r.GetNodes() {
			s, node := on.GetStatus(), on.GetNode()
			state := groupcmd.ResourceState(s)
			if state == "offline" && on.GetWant() != v1.Want_WANT_ONLINE || state == "unknown" {
				continue
			}
			row := top.Row{ID: name + "@" + node, Explain: explain,
				Level: topLevel(kit.IsFaulted(s) || s.GetUnableToOffline() || s.GetAdminWait() != 0, state != "online"),
				Cells: []string{name, r.GetGroup(), node, state, s.GetMessage()}}
			for _, a := range [][2]string{{"o", "online"}, {"x", "offline"}, {"c", "clear"}, {"p", "probe"}} {
				row.Actions = append(row.Actions, topAction(a[0], a[1], "resource %s %s --node %s", a[1], name, node))
			}
			p.Rows = append(p.Rows, row)
		}
		if len(p.Rows) == before {
			known := slices.ContainsFunc(r.GetNodes(), func(on *v1.ResourceOnNode) bool {
				return on.GetStatus().GetState() == v1.ResourceState_RESOURCE_STATE_OFFLINE
			})
			p.Rows = append(p.Rows, top.Row{ID: name, Explain: explain,
				Cells: []string{name, r.GetGroup(), "", kit.Either(known, "offline", "unknown"), ""}})
		}
	}
	return p
}

func (f *TopFacts) volumePane() top.Pane {
	p := top.Pane{Name: "Volumes", Head: []string{"VOLUME", "STATE", "SIZE", "LAYOUT", "NOTE"},
		Empty: "No disk group with volumes is imported."}
	if f.noVolumes != nil {
		p.Empty = f.noVolumes.Error()
	}
	for _, v := range f.Volumes.GetVolumes() {
		if v.GetRole() == states.VolumeLog && len(v.GetConditions()) == 0 {
			continue
		}
		name, stopped := v.GetGroup()+"/"+v.GetName(), v.GetState() == v1.VolumeState_VOLUME_STATE_STOPPED
		r := top.Row{ID: name, Explain: []string{"volume", "show", name},
			Level: topLevel(kit.IsDisabled(v) && !stopped, len(v.GetConditions()) > 0),
			Cells: []string{name, kit.Word(v.GetState()), kit.Size(v.GetSize()), v.GetLayout(),
				strings.Join(v.GetConditions(), "; ")}}
		if stopped {
			r.Actions = []top.Action{topAction("o", "start", "volume start %s", name)}
		}
		p.Rows = append(p.Rows, r)
	}
	return p
}

// taskPane has the cluster's operations, and the copies of volumes.
func (f *TopFacts) taskPane() top.Pane {
	p := top.Pane{Name: "Tasks", Head: []string{"TASK", "DONE", "NOTE"}, Empty: "Nothing is under way."}
	for _, o := range f.Status.GetOperations() {
		id := fmt.Sprint(o.GetId())
		p.Rows = append(p.Rows, top.Row{ID: id, Explain: []string{"operation", "show", id},
			Cells: []string{kit.OperationName(o), "", o.GetMessage()}})
	}
	for _, t := range f.Tasks.GetTasks() {
		note, action := "of "+kit.Size(t.GetTotal()), topAction("p", "pause", "task pause %s", t.GetId())
		if t.GetPaused() {
			note, action = "paused", topAction("o", "resume", "task resume %s", t.GetId())
		} else if t.GetRate() > 0 {
			note += fmt.Sprintf(", %s/s, %s left", kit.Size(t.GetRate()), kit.Span(t.GetLeft()))
		}
		p.Rows = append(p.Rows, top.Row{ID: t.GetId(), Explain: []string{"volume", "show", t.GetVolume()},
			Level: topLevel(false, t.GetPaused()), Cells: []string{t.GetId(), kit.Percent(t), note},
			Actions: []top.Action{action}})
	}
	return p
}

func (f *TopFacts) eventPane() top.Pane {
	p := top.Pane{Name: "Events", Head: []string{"TIME", "EVENT"}, Ordered: true, Empty: "Nothing has happened yet."}
	for _, e := range slices.Backward(f.Events.GetEvents()) {
		number := fmt.Sprint(e.GetNumber())
		p.Rows = append(p.Rows, top.Row{ID: number, Explain: []string{"explain", "event", number},
			Level: topLevel(e.GetSeverity() >= v1.Severity_SEVERITY_ERROR,
				e.GetSeverity() == v1.Severity_SEVERITY_WARNING),
			Cells: []string{time.UnixMilli(e.GetTimeMs()).Format("Jan _2 15:04:05"), e.GetMessage()}})
	}
	return p
}
