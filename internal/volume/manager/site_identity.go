package manager

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

const (
	// replicaLevel is the level of disk groups that has sites and replicas.
	replicaLevel = 2
	// siteTimeout is how long another site may take for a command.
	siteTimeout = 30 * time.Second

	tokenPrefix = "hfsite1."
	tokenSum    = 4 // bytes that tell a token which was copied wrongly
)

func privateKey(s *recordpb.Site) ed25519.PrivateKey { return ed25519.NewKeyFromSeed(s.Key) }
func publicKey(s *recordpb.Site) ed25519.PublicKey   { return privateKey(s).Public().(ed25519.PublicKey) }

func localSite(s *recordpb.Site) LocalSite {
	return LocalSite{Key: privateKey(s), Later: s.LaterKeys, Address: layout.Listen(s)}
}

func digest(b []byte) []byte {
	sum := sha256.Sum256(b)
	return sum[:]
}

func fingerprint(key []byte) string {
	return "SHA256:" + base64.RawStdEncoding.EncodeToString(digest(key))
}

func (m *Manager) newSecret() []byte { return append(m.newID(), m.newID()...) }

func encodeToken(t *sitepb.Token) string {
	b, _ := proto.Marshal(t) // its strings were checked
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(append(b, digest(b)[:tokenSum]...))
}

func decodeToken(text string) (*sitepb.Token, error) {
	text, ours := strings.CutPrefix(strings.Join(strings.Fields(text), ""), tokenPrefix)
	b, err := base64.RawURLEncoding.DecodeString(text)
	t, end := &sitepb.Token{}, len(b)-tokenSum
	if !ours || err != nil || end < 0 || !bytes.Equal(digest(b[:end])[:tokenSum], b[end:]) ||
		proto.Unmarshal(b[:end], t) != nil || t.Site == nil {
		return nil, invalid("that is not a complete pairing token: copy all that holdfast replica pair has " +
			"printed at the other site")
	}
	return t, nil
}

func cardOf(c *recordpb.Group) *sitepb.Card {
	return &sitepb.Card{Name: c.Site.Name, Group: c.Name, Addresses: c.Site.Addresses}
}

// withPorts completes addresses that people have given.
func withPorts(addresses []string) (list []string) {
	for _, a := range addresses {
		host, port := layout.SplitAddress(a)
		a = fmt.Sprintf("%s:%d", host, cmp.Or(port, SitePort))
		if !slices.Contains(list, a) {
			list = append(list, a)
		}
	}
	return list
}

// requestedSite returns the group's site as a request wants it, which may be a new one.
func (g *group) requestedSite(q *v1.SiteIdentity) (*recordpb.Site, error) {
	c := g.Config()
	if err := needLevel(c, replicaLevel, "replication"); err != nil {
		return nil, err
	}
	if s := c.Site; s != nil && len(s.Peers)+len(layout.ReplicaLogs(c)) > 0 {
		if q.GetName() != "" && q.GetName() != s.Name {
			return nil, refused("other sites know group %s as site %s, so it keeps that name", c.Name, s.Name)
		}
		if len(q.GetAddresses()) > 0 && !slices.Equal(withPorts(q.Addresses), s.Addresses) ||
			q.GetListen() != "" && q.GetListen() != s.Listen {
			return nil, refused("site %s has other addresses: holdfast replica set-site %s changes them, and tells "+
				"its peers", s.Name, c.Name)
		}
		return proto.CloneOf(s), nil
	}
	s := proto.CloneOf(c.Site)
	if s == nil {
		s = &recordpb.Site{Name: g.m.Host.Name, Key: g.m.newSecret(), Addresses: withPorts(g.hosts())}
	}
	s.Name, s.Listen = cmp.Or(q.GetName(), s.Name), cmp.Or(q.GetListen(), s.Listen)
	if len(q.GetAddresses()) > 0 {
		s.Addresses = withPorts(q.Addresses)
	}
	return s, nil
}

// hosts that may have the group.
func (g *group) hosts() (hosts []string) {
	if !g.Shared() {
		return []string{g.m.Host.Name}
	}
	for _, node := range g.m.cluster.view.GetMembers() {
		for _, address := range node.Addresses {
			host, _ := layout.SplitAddress(address)
			hosts = append(hosts, host)
		}
	}
	return hosts[:min(len(hosts), layout.MaxAddresses)]
}

// invitations of a site that have not expired.
func (m *Manager) invitations(s *recordpb.Site) []*recordpb.Invitation {
	return slices.DeleteFunc(slices.Clone(s.GetInvitations()), func(i *recordpb.Invitation) bool {
		return !m.Date().Before(i.Expires.AsTime())
	})
}

// keepListening as those sites that somebody may call. The port is closed while there is none.
func (m *Manager) keepListening() {
	news := func() (n [2]uint64) {
		for _, g := range m.groups {
			if c := g.Config(); c.Site != nil {
				n[0], n[1] = n[0]+1, n[1]+c.Generation
			}
		}
		return n
	}
	keep(m.life, m, lookEvery, news, m.listenAsSites)
}

// listenAsSites notes in each group why it does not listen. An address may be about to come, or to be given up.
func (m *Manager) listenAsSites() error {
	defer m.Lock(&m.sites.listening)()
	var groups []*group
	var sites []LocalSite
	for _, g := range m.groups {
		c := g.Config()
		if len(c.Site.GetPeers())+len(m.invitations(c.Site))+len(layout.ReplicaLogs(c)) == 0 {
			g.replicas.listenErr = nil
			continue
		}
		groups = append(groups, g)
		sites = append(sites, localSite(c.Site))
	}
	faults := m.Sites.Listen(sites)
	for i, err := range faults {
		groups[i].replicas.listenErr = m.warnOnce(err, "a site does not listen", "group", groups[i].Config().Name)
	}
	return errors.Join(faults...)
}

// errUnreachable is the cause of errors about sites that were not reached.
var errUnreachable = errors.New("does not answer")

// askSite something as the site `as`.
func askSite[R proto.Message](
	ctx context.Context, m *Manager, as *recordpb.Site, to *recordpb.Peer, q proto.Message,
) (none R, _ error) {
	if m.Sites == nil {
		return none, errNoSites
	}
	ctx, cancel := m.WithTimeout(ctx, siteTimeout)
	defer cancel()
	other := OtherSite{Key: to.Key, Newest: replicapb.NewestKey(as.Replaced, to.Key), Addresses: to.Addresses}
	r, err := ask[R](ctx, m.Sites.Site(localSite(as), other), q)
	switch {
	case err == nil:
		return r, nil
	case KindOf(err) == Unavailable || ctx.Err() != nil:
		return none, unreachable{refused("site %s %v (%s)", to.Name, errUnreachable, sanitize(err.Error()))}
	}
	return none, refused("site %s: %s", to.Name, sanitize(err.Error()))
}

var errNoSites = refused("this volume manager can't reach other sites")

// unreachable marks the error about a site that was not reached.
type unreachable struct{ error }

func (s unreachable) Unwrap() []error { return []error{s.error, errUnreachable} }

// sanitize makes a text from another site fit for a terminal.
func sanitize(text string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r >= 0x7f && r < 0xa0 {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text[:min(len(text), 4*maxAnnotation)], ""))
}
