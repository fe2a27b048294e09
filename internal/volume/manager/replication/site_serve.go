package replication

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/trust"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

// A siteCall is a call of another site to a group.
type siteCall struct {
	g *Group
	// key is the caller's first, and proved has all from that to its newest.
	key    []byte
	proved []ed25519.PublicKey
}

// DoForSite does a request of package sitepb, in the calling fiber. site is the key that this machine has proved, and
// proved has those of the other side, oldest first. The manager decides what they may do: V16.
func (m *Node) DoForSite(
	ctx context.Context, site ed25519.PublicKey, proved []ed25519.PublicKey, q proto.Message,
) (proto.Message, error) {
	i := slices.IndexFunc(m.groups.Imported(), func(g *Group) bool {
		return g.Config().Site != nil && g.Life.Err() == nil && trust.PublicKey(g.Config().Site).Equal(site)
	})
	if i < 0 {
		return nil, calls.Unavailable.Errorf("this machine does not have that site now")
	}
	caller := proved[0]
	v := siteCall{m.groups.Imported()[i], caller, proved}
	if err := trust.CheckKey(v.g.Config(), v.proved); err != nil {
		return nil, err
	}
	c, who := v.g.Config(), "another site"
	if p := layout.PeerWith(c, caller); p != nil {
		who = "site " + p.Name
	} else if _, pairs := q.(*sitepb.PairRequest); !pairs && len(layout.SharedWith(c, caller)) == 0 {
		return nil, ErrUnpaired
	}
	ctx = calls.WithRequest(ctx, calls.Request{Caller: calls.Caller{Name: who}, Until: m.Now() + calls.DefaultTimeout})
	for _, c := range []calls.Command{
		calls.Once(v.Pair), calls.Once(v.Unpair), calls.Once(v.Greet), calls.Once(v.Enlist), calls.Once(v.Membership),
		calls.Once(v.Review), calls.Once(v.Fit),
		calls.Once(v.Migrate), calls.Once(v.RehearseMigrate), calls.Once(v.Mounts), calls.Once(v.Promoted),
		calls.Once(v.OpenKeys),
		calls.Once(v.Resume), calls.Once(v.Digest),
	} {
		if c.Takes(q) {
			answer, err := c.Run(ctx, q)
			if err != nil {
				return nil, calls.ForCaller(err)
			}
			return answer, nil
		}
	}
	return nil, invalid("%s is not a command between sites", proto.MessageName(q))
}

// ErrUnpaired is the answer to a stranger.
var ErrUnpaired error = &calls.Error{
	Kind: calls.Refused, Tags: errtag.Unpaired,
	Message: "it is not paired with the caller: holdfast replica pair does that",
}

// peer that calls.
func (v siteCall) peer() (*recordpb.Peer, error) {
	if p := layout.PeerWith(v.g.Config(), v.key); p != nil {
		return p, nil
	}
	return nil, ErrUnpaired
}

// replica of which the caller is a member, and that member's name.
func (v siteCall) replica(id []byte) (r Replica, caller string, _ error) {
	r, ok := v.g.replicaWith(id)
	if ok {
		for _, m := range r.Config().Members {
			if bytes.Equal(m.Key, v.key) {
				return r, m.Name, nil
			}
		}
	}
	return r, "", notFound("it has no such replica with the caller")
}

func (v siteCall) Pair(ctx context.Context, q *sitepb.PairRequest) (*sitepb.PairResponse, error) {
	g := v.g
	p := trust.NewPeer(q.Site, v.key, g.m.Date())
	pair := func(next *recordpb.Group) error { return trust.Redeem(next, p, q.Secret, g.m.Date()) }
	if _, err := g.Draft(pair); err != nil { // a stranger holds up no change of the group
		return nil, err
	}
	if err := g.Edit(ctx, records.By("site "+p.Name, "replica pair "+p.Name), false, pair); err != nil {
		return nil, err
	}
	g.m.Announce("replica.paired", "site %s has paired with disk group %s; its key is %s",
		p.Name, g.Config().Name, trust.Fingerprint(p.Key))
	return &sitepb.PairResponse{Site: trust.CardOf(g.Config())}, nil
}

func (v siteCall) Unpair(ctx context.Context, _ *sitepb.UnpairRequest) (*sitepb.UnpairResponse, error) {
	p, err := v.peer()
	if err != nil {
		return nil, err
	}
	return &sitepb.UnpairResponse{}, v.g.Edit(ctx, records.ByCaller(ctx, "replica unpair "+p.Name), false,
		func(next *recordpb.Group) error { return trust.DropPeer(next, p) })
}

func (v siteCall) Greet(ctx context.Context, q *sitepb.GreetRequest) (*sitepb.GreetResponse, error) {
	if err := v.learnKey(ctx); err != nil {
		return nil, err
	}
	c := v.g.Config()
	m := &sitepb.GreetResponse{Site: trust.CardOf(c), NewestKey: replicapb.NewestKey(c.Site.Replaced, v.key)}
	if q.Site == nil {
		return m, nil
	}
	return m, v.g.Edit(ctx, records.ByCaller(ctx, "replica set-site"), false, func(next *recordpb.Group) error {
		p := layout.PeerWith(next, v.key)
		if p == nil {
			return ErrUnpaired
		}
		p.Addresses = q.Site.Addresses
		p.Group = q.Site.Group
		return nil
	})
}
