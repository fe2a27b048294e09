package link

import (
	"slices"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A Move says that one link of a node has another address than the configuration has. Nodes that have all moved at once
// need that to find each other; only then can they change the configuration.
type Move struct {
	Node string `json:"node"`
	From string `json:"from"`
	To   string `json:"to"`
	// Link is its name.
	Link string `json:"link"`
}

// Moves that a node knows. One ends when the configuration no longer has its old address.
type Moves []Move

func (m Move) indexIn(n *v1.Node) int {
	return slices.IndexFunc(n.GetLinks(), func(l *v1.Link) bool {
		return n.GetName() == m.Node && l.GetName() == m.Link && l.GetAddress() == m.From
	})
}

// Apply returns a node with the addresses that it has now. It does not change n.
func (moves Moves) Apply(n *v1.Node) *v1.Node {
	for _, m := range moves {
		if i := m.indexIn(n); i >= 0 {
			n = proto.CloneOf(n)
			n.Links[i].Address = m.To
		}
	}
	return n
}

// Pending says whether a configuration still lacks a move.
func (moves Moves) Pending(nodes map[string]*v1.Node) bool {
	return slices.ContainsFunc(moves, func(m Move) bool { return m.indexIn(nodes[m.Node]) >= 0 })
}
