package state

import (
	"maps"
	"regexp"
	"strings"
	"unicode"

	pb "github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// CloneProtocol is the first protocol whose members all know node attributes and clones.
const CloneProtocol = 2

const (
	mostNodeAttributes = 1000
	maxAttributeValue  = 1 << 10
)

var attributeName = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.:#-]{0,254}$`)

// MayRun: a node is a member, or was detached. Only then it has attributes that end with a reboot.
func MayRun(s *pb.State, node string) bool {
	return MemberOf(s, node) != nil || len(DetachedOn(s, node)) > 0
}

func (a *applier) setNodeAttribute(c *pb.SetNodeAttribute) *Refused {
	node, name, value := c.GetNode(), c.GetName(), c.GetValue()
	switch by := a.c.GetProposer(); {
	case by != "" && MemberOf(a.s, by) == nil: // a lost leader must not mark its successor as out of date
		return refuse(CodeStale, "%s is not in the view", by)
	case node != "" && a.s.Nodes[node] == nil:
		return noNode(node)
	case !attributeName.MatchString(name):
		return refuse(CodeInvalid, "the name of a node attribute has 1 to 255 letters, digits, and _ . : # -")
	case len(value) > maxAttributeValue || strings.ContainsFunc(value, unicode.IsControl):
		return refuse(CodeInvalid, "the value of a node attribute is one line of at most %d bytes", maxAttributeValue)
	case c.GetUntilReboot() && node == "":
		return refuse(CodeInvalid, "an attribute of the whole cluster can't end with a reboot")
	case c.GetUntilReboot() && !MayRun(a.s, node):
		a.same = true // it would end before the node is back
		return nil
	}
	all := a.s.NodeAttributes[node]
	if all == nil {
		all = &pb.NodeAttributes{}
	}
	of := &all.Forever
	if c.GetUntilReboot() {
		of = &all.UntilReboot
	}
	was := (*of)[name]
	if was == "" && value != "" && len(all.Forever)+len(all.UntilReboot) >= mostNodeAttributes {
		return refuse(CodeConflict, "there are %d attributes already: remove some with holdfast node attribute clear",
			mostNodeAttributes)
	}
	if a.same = was == value; a.same {
		return nil
	}
	if delete(*of, name); value != "" {
		put(of, name, value)
	}
	put(&a.s.NodeAttributes, node, all)
	return nil
}

func put[V any](m *map[string]V, key string, value V) {
	if *m == nil {
		*m = map[string]V{}
	}
	(*m)[key] = value
}

// fitNodeAttributes forgets those of nodes that are not configured any more.
func (a *applier) fitNodeAttributes() {
	maps.DeleteFunc(a.s.NodeAttributes, func(node string, _ *pb.NodeAttributes) bool {
		return node != "" && a.s.Nodes[node] == nil
	})
}
