package replication

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/trust"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

const (
	usualInvitation   = time.Hour
	longestInvitation = 7 * 24 * time.Hour
	maxInvitations    = 32
)

type siteService struct{ *Node }

func (s siteService) commands() []calls.Command {
	return []calls.Command{calls.Repeatable(s.List), calls.Once(s.Invite), calls.Once(s.Pair), calls.Once(s.Unpair),
		calls.Once(s.Set), calls.Once(s.RotateKey)}
}

// selectGroups returns the group that a request names, or all imported groups if it names none.
func (m *Node) selectGroups(name string) ([]*Group, error) {
	if name == "" {
		return m.groups.Imported(), nil
	}
	g, err := m.groups.Named(name)
	return []*Group{g}, err
}

// mergeElsewhere adds what the other nodes say of their shared groups, as far as they answer.
func (m *Node) mergeElsewhere(ctx context.Context, into proto.Message, about func(group string) proto.Message) {
	shared, _ := m.Cluster.SharedGroups(ctx)
	for _, g := range shared {
		if to := m.Cluster.OtherMaster(g); to != nil && g.Config.Site != nil {
			if r, err := m.Cluster.Forward(ctx, to, about(g.Config.Name), calls.PeerTimeout); err == nil {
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
			infos[p] = trust.PeerInfo(c, p)
			m.Sites = append(m.Sites, infos[p])
		}
		if q.Probe {
			fiber.Each(s.Scheduler, c.Site.Peers, calls.AtOnce, func(p *recordpb.Peer) {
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

func (g *Group) greet(ctx context.Context, p *recordpb.Peer, news *sitepb.Card) error {
	_, err := askSite[*sitepb.GreetResponse](ctx, g.m, g.Config().Site, p, &sitepb.GreetRequest{Site: news})
	return err
}

func (g *Group) siteInfo() *v1.SiteInfo {
	c := g.Config()
	s := c.Site
	info := &v1.SiteInfo{
		Group: c.Name, Name: s.Name, Local: true, Fingerprint: trust.Fingerprint(trust.PublicKey(s)),
		Addresses: s.Addresses,
		Listen:    layout.Listen(s), Replicas: layout.SharedWith(c, trust.PublicKey(s)),
		Invitations: int32(len(trust.Invitations(s, g.m.Date()))),
	}
	if err := g.listenErr; err != nil {
		info.Fault = "it does not listen: " + err.Error()
	}
	return info
}

// withSite runs a command that may make a site of a group. become gives a copy of the records that site.
func (s siteService) withSite(
	name string, q *v1.SiteIdentity, f func(g *Group, site *recordpb.Site, become func(*recordpb.Group)) error,
) error {
	g, err := s.groups.Named(name)
	if err != nil {
		return err
	}
	if s.sites == nil {
		return errNoSites
	}
	defer s.Lock(&g.busy)()
	site, err := g.requestedSite(q)
	if err != nil {
		return err
	}
	return f(g, site, func(next *recordpb.Group) {
		was := next.Site // another site may have paired meanwhile
		next.Site = proto.CloneOf(site)
		next.Site.Peers, next.Site.Invitations = was.GetPeers(), trust.Invitations(was, s.Date())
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
	return m, s.withSite(q.Group, q.Site, func(g *Group, site *recordpb.Site, become func(*recordpb.Group)) error {
		why := records.ByCaller(ctx, "replica pair: a token is made")
		before := g.Config().Site
		err := g.Edit(ctx, why, false, func(next *recordpb.Group) error {
			become(next)
			all := append(next.Site.Invitations, &recordpb.Invitation{Hash: trust.Digest(secret), Expires: m.Expires})
			next.Site.Invitations = all[max(len(all)-maxInvitations, 0):]
			return nil
		})
		if err != nil {
			return err
		}
		_ = s.listenAsSites()
		if g.listenErr != nil {
			deaf := refused("nobody could use a token, because site %s can't listen: %v; free the port, or give "+
				"the site an address with another one", site.Name, g.listenErr)
			progress := records.By(why.Actor, records.Progress)
			return errors.Join(deaf, g.Edit(ctx, progress, false, func(next *recordpb.Group) error {
				next.Site = proto.CloneOf(before)
				return nil
			}))
		}
		m.Token = trust.EncodeToken(&sitepb.Token{Site: trust.CardOf(g.Config()), Key: trust.PublicKey(site),
			Secret: secret})
		m.Site = g.siteInfo()
		return nil
	})
}

// Pair records the other site last. If that fails, a new token repairs it: see addPeer.
func (s siteService) Pair(ctx context.Context, q *v1.PairSiteRequest) (*v1.PairSiteResponse, error) {
	token, err := trust.DecodeToken(q.Token)
	if err != nil {
		return nil, err
	}
	m := &v1.PairSiteResponse{}
	peer := trust.NewPeer(token.Site, token.Key, s.Date())
	return m, s.withSite(q.Group, q.Site, func(g *Group, site *recordpb.Site, become func(*recordpb.Group)) error {
		if bytes.Equal(trust.PublicKey(site), peer.Key) {
			return invalid("this group created the token: use it at the other site")
		}
		pair := func(next *recordpb.Group) error {
			become(next)
			return trust.AddPeer(next, peer)
		}
		if _, err := g.Draft(pair); err != nil {
			return err
		}
		card := &sitepb.Card{Name: site.Name, Group: g.Config().Name, Addresses: site.Addresses}
		_, err := askSite[*sitepb.PairResponse](ctx, s.Node, site, peer,
			&sitepb.PairRequest{Secret: token.Secret, Site: card})
		if errors.Is(err, errUnreachable) {
			return fmt.Errorf("%w: the token may have expired, or its address is not reached from here; holdfast "+
				"replica pair at that site makes a new one", err)
		}
		if err == nil {
			err = g.Edit(ctx, records.ByCaller(ctx, "replica pair "+peer.Name), false, pair)
		}
		if err == nil {
			_ = s.listenAsSites()
			m.Local, m.Remote = g.siteInfo(), trust.PeerInfo(g.Config(), peer)
		}
		return err
	})
}

func (s siteService) Unpair(ctx context.Context, q *v1.UnpairSiteRequest) (*v1.UnpairSiteResponse, error) {
	g, err := s.groups.Named(q.Group)
	if err != nil {
		return nil, err
	}
	defer s.Lock(&g.busy)()
	p, err := trust.PeerNamed(g.Config(), q.Site)
	if err != nil {
		return nil, err
	}
	m := &v1.UnpairSiteResponse{}
	drop := func(next *recordpb.Group) error { return trust.DropPeer(next, p) }
	if _, err := g.Draft(drop); err != nil {
		return nil, err
	}
	_, err = askSite[*sitepb.UnpairResponse](ctx, s.Node, g.Config().Site, p, &sitepb.UnpairRequest{})
	switch {
	case err != nil && !q.Force:
		return nil, fmt.Errorf("%w; --force ends the trust at this site alone", err)
	case err != nil:
		m.Notes = []string{fmt.Sprintf("%v; run holdfast replica unpair %s %s --force there, too", err,
			p.Group, g.Config().Site.Name)}
	}
	return m, g.Edit(ctx, records.ByCaller(ctx, "replica unpair "+p.Name), false, drop)
}

func (s siteService) Set(ctx context.Context, q *v1.SetSiteRequest) (*v1.SetSiteResponse, error) {
	g, err := s.groups.Named(q.Group)
	if err != nil {
		return nil, err
	}
	defer s.Lock(&g.busy)()
	own := g.Config().Site != nil && (q.Site == "" || q.Site == g.Config().Site.Name)
	var peer *recordpb.Peer
	why := records.ByCaller(ctx, strings.TrimSpace("replica set-site "+q.Site))
	err = g.Edit(ctx, why, false, func(next *recordpb.Group) error {
		var addresses *[]string
		if own {
			addresses = &next.Site.Addresses
		} else if peer, err = trust.PeerNamed(next, q.Site); err != nil {
			return err
		} else if addresses = &peer.Addresses; q.Listen != nil {
			return invalid("only site %s itself can set where it listens", peer.Name)
		}
		if len(q.Addresses) > 0 {
			*addresses = trust.WithPorts(q.Addresses)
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
		return &v1.SetSiteResponse{Site: trust.PeerInfo(g.Config(), peer)}, nil
	case s.sites != nil:
		_ = s.listenAsSites()
	}
	c := g.Config()
	m := &v1.SetSiteResponse{Site: g.siteInfo()}
	if len(q.Addresses) > 0 {
		fiber.Each(s.Scheduler, c.Site.Peers, calls.AtOnce, func(p *recordpb.Peer) {
			if err := g.greet(ctx, p, trust.CardOf(c)); err != nil {
				m.Notes = append(m.Notes, fmt.Sprintf("%v; repeat this later, or give it the addresses there", err))
			}
		})
	}
	return m, nil
}
