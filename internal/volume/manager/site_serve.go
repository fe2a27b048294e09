package manager

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/subtle"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

// A siteCall is a call of another site to a group.
type siteCall struct {
	g *group
	// key is the caller's first, and proved has all from that to its newest.
	key    []byte
	proved []ed25519.PublicKey
}

// DoForSite does a request of package sitepb, in the calling fiber. site is the key that this machine has proved, and
// proved has those of the other side, oldest first. The manager decides what they may do: V16.
func (m *Manager) DoForSite(
	ctx context.Context, site ed25519.PublicKey, proved []ed25519.PublicKey, q proto.Message,
) (proto.Message, error) {
	i := slices.IndexFunc(m.groups, func(g *group) bool {
		return g.Config().Site != nil && g.life.Err() == nil && publicKey(g.Config().Site).Equal(site)
	})
	if i < 0 {
		return nil, Unavailable.Errorf("this machine does not have that site now")
	}
	caller := proved[0]
	v := siteCall{m.groups[i], caller, proved}
	if err := v.checkKey(v.g.Config()); err != nil {
		return nil, err
	}
	c, who := v.g.Config(), "another site"
	if p := layout.PeerWith(c, caller); p != nil {
		who = "site " + p.Name
	} else if _, pairs := q.(*sitepb.PairRequest); !pairs && len(layout.SharedWith(c, caller)) == 0 {
		return nil, errUnpaired
	}
	ctx = context.WithValue(ctx, requestKey{}, request{Caller{Name: who}, m.Now() + defaultTimeout})
	for _, c := range []command{
		once(v.Pair), once(v.Unpair), once(v.Greet), once(v.Enlist), once(v.Membership), once(v.Review), once(v.Fit),
		once(v.Migrate), once(v.RehearseMigrate), once(v.Mounts), once(v.Promoted), once(v.Resume), once(v.Digest),
	} {
		if c.takes(q) {
			answer, err := c.run(ctx, q)
			if err != nil {
				return nil, forCaller(err)
			}
			return answer, nil
		}
	}
	return nil, invalid("%s is not a command between sites", proto.MessageName(q))
}

var errUnpaired = refused("it is not paired with the caller: holdfast replica pair does that")

// peer that calls.
func (v siteCall) peer() (*recordpb.Peer, error) {
	if p := layout.PeerWith(v.g.Config(), v.key); p != nil {
		return p, nil
	}
	return nil, errUnpaired
}

// replica of which the caller is a member, and that member's name.
func (v siteCall) replica(id []byte) (r replica, caller string, _ error) {
	r, ok := v.g.replicaWith(id)
	if ok {
		for _, m := range r.config().Members {
			if bytes.Equal(m.Key, v.key) {
				return r, m.Name, nil
			}
		}
	}
	return r, "", notFound("it has no such replica with the caller")
}

func (v siteCall) Pair(ctx context.Context, q *sitepb.PairRequest) (*sitepb.PairResponse, error) {
	g, hash := v.g, digest(q.Secret)
	p := g.m.newPeer(q.Site, v.key)
	pair := func(next *recordpb.Group) error {
		valid := g.m.invitations(next.Site)
		i := slices.IndexFunc(valid, func(i *recordpb.Invitation) bool {
			return subtle.ConstantTimeCompare(i.Hash, hash) == 1
		})
		if i < 0 {
			return refused("the token has expired, or was used: holdfast replica pair there makes a new one")
		}
		next.Site.Invitations = slices.Delete(valid, i, i+1)
		return addPeer(next, p)
	}
	if _, err := g.draft(pair); err != nil { // a stranger holds up no change of the group
		return nil, err
	}
	if err := g.edit(ctx, cause{"site " + p.Name, "replica pair " + p.Name}, false, pair); err != nil {
		return nil, err
	}
	g.m.announce("replica.paired", "site %s has paired with disk group %s; its key is %s",
		p.Name, g.Config().Name, fingerprint(p.Key))
	return &sitepb.PairResponse{Site: cardOf(g.Config())}, nil
}

func (v siteCall) Unpair(ctx context.Context, _ *sitepb.UnpairRequest) (*sitepb.UnpairResponse, error) {
	p, err := v.peer()
	if err != nil {
		return nil, err
	}
	return &sitepb.UnpairResponse{}, v.g.edit(ctx, byCaller(ctx, "replica unpair "+p.Name), false,
		func(next *recordpb.Group) error { return dropPeer(next, p) })
}

func (v siteCall) Greet(ctx context.Context, q *sitepb.GreetRequest) (*sitepb.GreetResponse, error) {
	if err := v.learnKey(ctx); err != nil {
		return nil, err
	}
	c := v.g.Config()
	m := &sitepb.GreetResponse{Site: cardOf(c), NewestKey: replicapb.NewestKey(c.Site.Replaced, v.key)}
	if q.Site == nil {
		return m, nil
	}
	return m, v.g.edit(ctx, byCaller(ctx, "replica set-site"), false, func(next *recordpb.Group) error {
		p := layout.PeerWith(next, v.key)
		if p == nil {
			return errUnpaired
		}
		p.Addresses = q.Site.Addresses
		p.Group = q.Site.Group
		return nil
	})
}
