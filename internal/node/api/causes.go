package api

import (
	"fmt"
	"slices"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// causes of a node's absence or of a lost quorum, each with its next step.
func (l *look) causes() (out []*v1.Condition) {
	add := func(code, node, message string) {
		out = append(out,
			&v1.Condition{Code: code, Severity: v1.Severity_SEVERITY_WARNING, Node: node, Message: message})
	}
	for _, c := range l.local.Conditions {
		if c.Node != "" {
			add(c.Code, c.Node, c.Message)
		}
	}
	for _, m := range l.GetView().GetMembers() {
		if p := state.PaceOf(l.State, m.GetNode()); state.Auto(l.State) && p.GetBeyond() {
			add("irregular", m.GetNode(), fmt.Sprintf("%s needs a longer peerinact than auto chooses: %s; "+
				"remove the cause, or use holdfast cluster set --peerinact", m.GetNode(), p.GetWhy()))
		}
	}
	if code, message := l.whyNoQuorum(); code != "" {
		add(code, l.local.Node, message)
	}
	return out
}

// whyNoQuorum names the members that this node misses for a quorum, and the next step. Empty: it misses none.
func (l *look) whyNoQuorum() (code, message string) {
	silent := l.silentMembers()
	switch {
	case l.local.Lease.Held || len(silent) == 0:
		return "", ""
	case l.outvoted():
		return "left-behind", fmt.Sprintf("the cluster went on without %s, which may lack newer data and "+
			"must not go on alone: start or reconnect %s. If that is lost for good, see holdfast cluster reseed --help",
			l.local.Node, human.List(silent))
	}
	return "no-quorum", fmt.Sprintf("%s has no quorum: start or reconnect %s", l.local.Node, human.List(silent))
}

// outvoted: this node has no lease, and the coordination points have sided against it.
func (l *look) outvoted() bool {
	return !l.local.Lease.Held && slices.ContainsFunc(l.local.Points, func(p PointStatus) bool { return p.Against })
}

func (l *look) silentMembers() (names []string) {
	for _, p := range l.local.Peers.GetPeers() {
		silent := p.GetState() == guardpb.LinkState_LINK_STATE_DOWN ||
			p.GetState() == guardpb.LinkState_LINK_STATE_CONNECTING
		if silent && p.GetNode() != l.local.Node && state.MemberOf(l.State, p.GetNode()) != nil {
			names = append(names, p.GetNode())
		}
	}
	return names
}
