package api

import (
	"regexp"
	"strings"
	"unicode/utf8"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// This file says in a few words why something is as it is: what a line of a list has room for.

// briefMost is how many characters a brief cause has at most.
const briefMost = 90

// brief is the nearest cause of an instance's state: the first resource that has a problem, and where. "": nothing is
// wrong.
func (l *look) brief(g *v1.Group, i *v1.InstanceInfo) string {
	if i.GetMessage() == "" {
		return ""
	}
	on := l.GetGroupStatus()[g.GetName()].GetNodes()
	for _, r := range g.GetResources() {
		var first string
		var nodes []string
		for _, n := range i.GetNodes() {
			st := on[n].GetResources()[r.GetName()]
			if problemOf(st) == "" || !state.Enabled(r) || i.GetNode() != "" && i.GetNode() != n {
				continue
			}
			why := briefProblem(st)
			if first == "" {
				first = why
			}
			if why == first {
				nodes = append(nodes, n)
			}
		}
		if len(nodes) > 0 {
			return r.GetName() + " on " + strings.Join(nodes, ", ") + ": " + first
		}
	}
	text, _, _ := strings.Cut(i.GetMessage(), "; ")
	for _, n := range i.GetNodes() {
		if where := " (on " + n + ")"; strings.HasSuffix(i.GetMessage(), where) { // a fault on a standby
			return shorten(strings.TrimSuffix(text, where)) + where
		}
		veto := state.Book(l.GetGroupStatus()[g.GetName()], state.InstanceAt(g, n)).GetVetoes()[n]
		if veto != "" && strings.Contains(text, veto) {
			return shorten(veto)
		}
	}
	return shorten(text)
}

// endedAfter matches a process that has ended by itself. Its last line usually names the cause, and would be the
// first thing that a narrow terminal cuts off.
var endedAfter = regexp.MustCompile(`^process \d+ (?:exited with status \d+|has ended); its last output: (.+)`)

// briefProblem of a resource that has one: what its agent has found, without what was being done.
func briefProblem(st *v1.ResourceStatus) string {
	switch {
	case st.GetAdminWait() != 0 && st.GetMessage() != "":
		return shorten(adminWait(st.GetAdminWait()) + ": " + st.GetMessage())
	case st.GetAdminWait() != 0, st.GetUnableToOffline(), st.GetMonitorUnsure():
		return shorten(problemOf(st))
	}
	text := st.GetMessage()
	for _, doing := range []string{"online failed: ", "online had no effect: "} {
		text = strings.TrimPrefix(text, doing)
	}
	if text == "" {
		return problemOf(st)
	}
	if m := endedAfter.FindStringSubmatch(text); m != nil {
		said, _, _ := strings.Cut(m[1], "; log: ")
		lines := strings.Split(said, "; ")
		return shorten(`ended after "` + lines[len(lines)-1] + `"`)
	}
	// An error, and what the monitor said of the same thing a moment later.
	if parts := strings.SplitN(text, ": ", 2); len(parts) == 2 && parts[0] == parts[1] {
		text = parts[0]
	}
	return shorten(text)
}

// shorten a text to its first words.
func shorten(text string) string {
	text, _, _ = strings.Cut(text, "; log: ")
	text = strings.Join(strings.Fields(text), " ")
	if utf8.RuneCountInString(text) <= briefMost {
		return text
	}
	cut := string([]rune(text)[:briefMost-1])
	if i := strings.LastIndexByte(cut, ' '); i > briefMost/2 {
		cut = cut[:i]
	}
	return strings.TrimRight(cut, " ,;:") + "…"
}

// stuck tells whether nothing brings a resource online that should be: its group is frozen, or it waits for a person.
func (l *look) stuck(g *v1.Group, st *v1.ResourceStatus) bool {
	frozen := g.GetFrozen() || l.GetGroupStatus()[g.GetName()].GetFreeze() != nil
	return st.GetAdminWait() != 0 || frozen && st.GetActivity() <= v1.ResourceActivity_RESOURCE_ACTIVITY_WAITING_ONLINE
}
