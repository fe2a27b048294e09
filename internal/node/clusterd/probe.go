//go:build linux

package clusterd

import (
	"context"

	"github.com/holdfast-ha/holdfast/internal/cluster/link"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer"
	"github.com/holdfast-ha/holdfast/internal/cluster/peer/peerpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// probe answers a machine that checks its network before it joins. The addresses that this node tries come from the
// invitation, never from the caller.
func (b *backend) probe(ctx context.Context, p *peerpb.Probe) *peerpb.ProbeReply {
	s, err := b.State(ctx)
	if err != nil {
		return &peerpb.ProbeReply{Refused: "this member has no state: " + err.Error()}
	}
	inv, refused := state.CheckEnroll(s, p.GetId(), p.GetSecret(), nil)
	if refused != nil {
		return &peerpb.ProbeReply{Refused: refused.Error()}
	}
	if b.n.wall().UnixMilli() > inv.GetExpiresMs() {
		return &peerpb.ProbeReply{Refused: "this token has expired; make a new one with holdfast node token"}
	}
	node := s.GetNodes()[inv.GetNode().GetName()]
	if node == nil {
		node = inv.GetNode()
	}
	reply := &peerpb.ProbeReply{Member: b.n.id.Node}
	for _, l := range node.GetLinks() {
		reply.Links = append(reply.Links, link.Endpoint(l.GetAddress()))
	}
	reply.Unreachable = peer.Knock(ctx, reply.Links, p.GetNonce())
	reply.TimeMs = b.n.wall().UnixMilli()
	return reply
}
