package manager

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

const (
	usualInvitation   = time.Hour
	longestInvitation = 7 * 24 * time.Hour
	maxInvitations    = 32
)

type siteService struct{ *Manager }

func (s siteService) commands() []command {
	return []command{repeatable(s.List), once(s.Invite), once(s.Pair), once(s.Unpair), once(s.Set), once(s.RotateKey)}
}

// selectGroups returns the group that a request names, or all imported groups if it names none.
func (m *Manager) selectGroups(name string) ([]*group, error) {
	if name == "" {
		return m.imported(), nil
	}
	g, err := m.group(name)
	return []*group{g}, err
}

// mergeElsewhere adds what the other nodes say of their shared groups, as far as they answer.
func (m *Manager) mergeElsewhere(ctx context.Context, into proto.Message, about func(group string) proto.Message) {
	shared, _ := m.cluster.sharedGroups(ctx)
	for _, g := range shared {
		if to := m.cluster.otherMaster(g); to != nil && g.Config.Site != nil {
			if r, err := m.cluster.forward(ctx, to, about(g.Config.Name), peerTimeout); err == nil {
				proto.Merge(into, r)
			}
		}
	}
}

func (s siteService) List(ctx context.Context, q *v1.ListSitesRequest) (*v1.ListSitesResponse, error) {
	groups, err := s.selectGroups(q.Group)
	if err != nil {
		return nil, err
	}
	m := &v1.ListSitesResponse{}
	for _, g := range groups {
		c := g.Config()
		if c.Site == nil {
			continue
		}
		infos := map[*recordpb.Peer]*v1.SiteInfo{}
		m.Sites = append(m.Sites, g.siteInfo())
		for _, p := range c.Site.Peers {
			infos[p] = peerInfo(c, p)
			m.Sites = append(m.Sites, infos[p])
		}
		if q.Probe {
			fiber.Each(s.Scheduler, c.Site.Peers, atOnce, func(p *recordpb.Peer) {
				if err := g.greet(ctx, p, nil); err != nil {
					infos[p].Fault = err.Error()
				}
			})
		}
	}
	if q.Group == "" {
		s.mergeElsewhere(ctx, m, func(group string) proto.Message {
			return &v1.ListSitesRequest{Group: group, Probe: q.Probe}
		})
	}
	return m, nil
}

func (g *group) greet(ctx context.Context, p *recordpb.Peer, news *sitepb.Card) error {
	_, err := askSite[*sitepb.GreetResponse](ctx, g.m, g.Config().Site, p, &sitepb.GreetRequest{Site: news})
	return err
}

func (g *group) siteInfo() *v1.SiteInfo {
	c := g.Config()
	s := c.Site
	info := &v1.SiteInfo{
		Group: c.Name, Name: s.Name, Local: true, Fingerprint: fingerprint(publicKey(s)), Addresses: s.Addresses,
		Listen: layout.Listen(s), Replicas: layout.SharedWith(c, publicKey(s)),
		Invitations: int32(len(g.m.invitations(s))),
	}
	if err := g.replicas.listenErr; err != nil {
		info.Fault = "it does not listen: " + err.Error()
	}
	return info
}

func peerInfo(c *recordpb.Group, p *recordpb.Peer) *v1.SiteInfo {
	return &v1.SiteInfo{
		Group: c.Name, Name: p.Name, Fingerprint: fingerprint(p.Key), Addresses: p.Addresses, RemoteGroup: p.Group,
		Paired: p.Paired, Replicas: layout.SharedWith(c, p.Key),
	}
}

// withSite runs a command that may make a site of a group. become gives a copy of the records that site.
func (s siteService) withSite(
	name string, q *v1.SiteIdentity, f func(g *group, site *recordpb.Site, become func(*recordpb.Group)) error,
) error {
	g, err := s.group(name)
	if err != nil {
		return err
	}
	if s.Sites == nil {
		return errNoSites
	}
	defer s.Lock(&g.replicas.busy)()
	site, err := g.requestedSite(q)
	if err != nil {
		return err
	}
	return f(g, site, func(next *recordpb.Group) {
		was := next.Site // another site may have paired meanwhile
		next.Site = proto.CloneOf(site)
		next.Site.Peers, next.Site.Invitations = was.GetPeers(), s.invitations(was)
		next.Site.Replaced = was.GetReplaced()
	})
}

func (s siteService) Invite(ctx context.Context, q *v1.InviteSiteRequest) (*v1.InviteSiteResponse, error) {
	valid := usualInvitation
	if q.Valid != nil {
		valid = q.Valid.AsDuration()
	}
	if valid <= 0 || valid > longestInvitation {
		return nil, invalid("a token must be valid for more than 0 seconds and at most a week")
	}
	m := &v1.InviteSiteResponse{Expires: timestamppb.New(s.Date().Add(valid))}
	secret := s.newSecret()
	return m, s.withSite(q.Group, q.Site, func(g *group, site *recordpb.Site, become func(*recordpb.Group)) error {
		why := byCaller(ctx, "replica pair: a token is made")
		before := g.Config().Site
		err := g.edit(ctx, why, false, func(next *recordpb.Group) error {
			become(next)
			all := append(next.Site.Invitations, &recordpb.Invitation{Hash: digest(secret), Expires: m.Expires})
			next.Site.Invitations = all[max(len(all)-maxInvitations, 0):]
			return nil
		})
		if err != nil {
			return err
		}
		_ = s.listenAsSites()
		if g.replicas.listenErr != nil {
			deaf := refused("nobody could use a token, because site %s can't listen: %v; free the port, or give "+
				"the site an address with another one", site.Name, g.replicas.listenErr)
			return errors.Join(deaf, g.edit(ctx, cause{why.actor, progress}, false, func(next *recordpb.Group) error {
				next.Site = proto.CloneOf(before)
				return nil
			}))
		}
		m.Token = encodeToken(&sitepb.Token{Site: cardOf(g.Config()), Key: publicKey(site), Secret: secret})
		m.Site = g.siteInfo()
		return nil
	})
}

// Pair records the other site last. If that fails, a new token repairs it: see addPeer.
func (s siteService) Pair(ctx context.Context, q *v1.PairSiteRequest) (*v1.PairSiteResponse, error) {
	token, err := decodeToken(q.Token)
	if err != nil {
		return nil, err
	}
	m := &v1.PairSiteResponse{}
	peer := s.newPeer(token.Site, token.Key)
	return m, s.withSite(q.Group, q.Site, func(g *group, site *recordpb.Site, become func(*recordpb.Group)) error {
		if bytes.Equal(publicKey(site), peer.Key) {
			return invalid("this group created the token: use it at the other site")
		}
		pair := func(next *recordpb.Group) error {
			become(next)
			return addPeer(next, peer)
		}
		if _, err := g.draft(pair); err != nil {
			return err
		}
		card := &sitepb.Card{Name: site.Name, Group: g.Config().Name, Addresses: site.Addresses}
		_, err := askSite[*sitepb.PairResponse](ctx, s.Manager, site, peer,
			&sitepb.PairRequest{Secret: token.Secret, Site: card})
		if errors.Is(err, errUnreachable) {
			return fmt.Errorf("%w: the token may have expired, or its address is not reached from here; holdfast "+
				"replica pair at that site makes a new one", err)
		}
		if err == nil {
			err = g.edit(ctx, byCaller(ctx, "replica pair "+peer.Name), false, pair)
		}
		if err == nil {
			_ = s.listenAsSites()
			m.Local, m.Remote = g.siteInfo(), peerInfo(g.Config(), peer)
		}
		return err
	})
}

func (m *Manager) newPeer(card *sitepb.Card, key []byte) *recordpb.Peer {
	return &recordpb.Peer{
		Name: card.GetName(), Key: key, Addresses: card.GetAddresses(), Group: card.GetGroup(),
		Paired: timestamppb.New(m.Date()),
	}
}

// addPeer to a site. It takes the place of one with its name or its key, unless a replica depends on that one.
func addPeer(next *recordpb.Group, p *recordpb.Peer) error {
	namesake := layout.PeerNamed(next, p.Name)
	twin := layout.PeerWith(next, p.Key)
	for _, old := range []*recordpb.Peer{namesake, twin} {
		if shared := layout.SharedWith(next, old.GetKey()); namesake != twin && len(shared) > 0 {
			return refused("site %s is a member of replica %s with another name or key: remove it from there first, "+
				"or give the new site another name", old.Name, shortList(shared))
		}
	}
	peers := slices.DeleteFunc(next.Site.Peers, func(x *recordpb.Peer) bool { return x == namesake || x == twin })
	next.Site.Peers = append(peers, proto.CloneOf(p))
	slices.SortFunc(next.Site.Peers, func(a, b *recordpb.Peer) int { return strings.Compare(a.Name, b.Name) })
	return nil
}

// dropPeer that shares no replica.
func dropPeer(next *recordpb.Group, p *recordpb.Peer) error {
	if shared := layout.SharedWith(next, p.Key); len(shared) > 0 {
		return refused("sites %s and %s share replica %s: holdfast replica delete %s/%s at its Primary ends that",
			next.Site.Name, p.Name, shortList(shared), next.Name, shared[0])
	}
	next.Site.Peers = slices.DeleteFunc(next.Site.Peers, func(x *recordpb.Peer) bool { return x.Name == p.Name })
	forgetKey(next.Site, p.Key)
	return nil
}

// peerNamed so; "" stands for the only one.
func peerNamed(c *recordpb.Group, name string) (*recordpb.Peer, error) {
	peers := c.Site.GetPeers()
	switch p := layout.PeerNamed(c, name); {
	case p != nil:
		return p, nil
	case name == "" && len(peers) == 1:
		return peers[0], nil
	case name == "" && len(peers) > 1:
		return nil, invalid("group %s is paired with %d sites: name one", c.Name, len(peers))
	}
	return nil, notFound("group %s is not paired with a site %q: holdfast replica pair %[1]s does that", c.Name, name)
}

func (s siteService) Unpair(ctx context.Context, q *v1.UnpairSiteRequest) (*v1.UnpairSiteResponse, error) {
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	defer s.Lock(&g.replicas.busy)()
	p, err := peerNamed(g.Config(), q.Site)
	if err != nil {
		return nil, err
	}
	m := &v1.UnpairSiteResponse{}
	drop := func(next *recordpb.Group) error { return dropPeer(next, p) }
	if _, err := g.draft(drop); err != nil {
		return nil, err
	}
	_, err = askSite[*sitepb.UnpairResponse](ctx, s.Manager, g.Config().Site, p, &sitepb.UnpairRequest{})
	switch {
	case err != nil && !q.Force:
		return nil, fmt.Errorf("%w; --force ends the trust at this site alone", err)
	case err != nil:
		m.Notes = []string{fmt.Sprintf("%v; run holdfast replica unpair %s %s --force there, too", err,
			p.Group, g.Config().Site.Name)}
	}
	return m, g.edit(ctx, byCaller(ctx, "replica unpair "+p.Name), false, drop)
}

func (s siteService) Set(ctx context.Context, q *v1.SetSiteRequest) (*v1.SetSiteResponse, error) {
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	defer s.Lock(&g.replicas.busy)()
	own := g.Config().Site != nil && (q.Site == "" || q.Site == g.Config().Site.Name)
	var peer *recordpb.Peer
	why := byCaller(ctx, strings.TrimSpace("replica set-site "+q.Site))
	err = g.edit(ctx, why, false, func(next *recordpb.Group) error {
		var addresses *[]string
		if own {
			addresses = &next.Site.Addresses
		} else if peer, err = peerNamed(next, q.Site); err != nil {
			return err
		} else if addresses = &peer.Addresses; q.Listen != nil {
			return invalid("only site %s itself can set where it listens", peer.Name)
		}
		if len(q.Addresses) > 0 {
			*addresses = withPorts(q.Addresses)
		}
		if q.Listen != nil {
			next.Site.Listen = *q.Listen
		}
		return nil
	})
	switch {
	case err != nil:
		return nil, err
	case !own:
		return &v1.SetSiteResponse{Site: peerInfo(g.Config(), peer)}, nil
	case s.Sites != nil:
		_ = s.listenAsSites()
	}
	c := g.Config()
	m := &v1.SetSiteResponse{Site: g.siteInfo()}
	if len(q.Addresses) > 0 {
		fiber.Each(s.Scheduler, c.Site.Peers, atOnce, func(p *recordpb.Peer) {
			if err := g.greet(ctx, p, cardOf(c)); err != nil {
				m.Notes = append(m.Notes, fmt.Sprintf("%v; repeat this later, or give it the addresses there", err))
			}
		})
	}
	return m, nil
}
