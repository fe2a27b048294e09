package api

import (
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/node/health"
)

// This file says in a few words why something is as it is: what a line of a list has room for.

// briefMost is how many characters a brief cause has at most.
const briefMost = 90

// brief is the nearest cause of an instance's state: the first resource that has a problem, and where. "": nothing is
// wrong. where names the node whose message the instance has, if any.
func (l *look) brief(g *v1.Group, i *v1.InstanceInfo, where string) string {
	if i.GetMessage() == "" {
		return ""
	}
	on := l.GetGroupStatus()[g.GetName()].GetNodes()
	for _, r := range g.GetResources() {
		var first string
		var nodes []string
		for _, n := range i.GetNodes() {
			st := on[n].GetResources()[r.GetName()]
			if health.ProblemOf(st) == "" || !state.Enabled(r) || i.GetNode() != "" && i.GetNode() != n {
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
	if where != "" { // a fault on a standby
		return shorten(text) + where
	}
	b := state.Book(l.GetGroupStatus()[g.GetName()], i.GetInstance())
	for _, n := range i.GetNodes() {
		if veto := b.GetVetoes()[n]; veto != "" && b.GetNoTarget() {
			return shorten(veto)
		}
	}
	return shorten(text)
}

// briefProblem of a resource that has one: what its agent has found, without what was being done.
func briefProblem(st *v1.ResourceStatus) string {
	cause, lastLine := state.PartsOf(st)
	switch {
	case st.GetAdminWait() != 0 && cause != "":
		return shorten(health.AdminWait(st.GetAdminWait()) + ": " + cause)
	case cause == "", st.GetUnableToOffline(), st.GetMonitorUnsure():
		bare := proto.CloneOf(st)
		bare.Message = cause
		return shorten(health.ProblemOf(bare))
	case lastLine != "": // it usually names the cause, and would be the first thing that a narrow terminal cuts off
		return shorten(`ended after "` + lastLine + `"`)
	}
	return shorten(cause)
}

// shorten a text to its first words.
func shorten(text string) string {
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
