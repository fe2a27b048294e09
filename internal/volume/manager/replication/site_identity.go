package replication

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/trust"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	// replicaLevel is the level of disk groups that has sites and replicas.
	replicaLevel = 2
	// siteTimeout is how long another site may take for a command.
	siteTimeout = 30 * time.Second
)

// LocalSiteOf a group's records.
func LocalSiteOf(s *recordpb.Site) LocalSite {
	return LocalSite{Key: trust.PrivateKey(s), Later: s.LaterKeys, Address: layout.Listen(s)}
}

func (m *Node) newSecret() []byte { return append(m.FreshID(), m.FreshID()...) }

// requestedSite returns the group's site as a request wants it, which may be a new one.
func (g *Group) requestedSite(q *v1.SiteIdentity) (*recordpb.Site, error) {
	c := g.Config()
	if err := records.NeedLevel(c, replicaLevel, "replication"); err != nil {
		return nil, err
	}
	if s := c.Site; s != nil && len(s.Peers)+len(layout.ReplicaLogs(c)) > 0 {
		if q.GetName() != "" && q.GetName() != s.Name {
			return nil, refused("other sites know group %s as site %s, so it keeps that name", c.Name, s.Name)
		}
		if len(q.GetAddresses()) > 0 && !slices.Equal(trust.WithPorts(q.Addresses), s.Addresses) ||
			q.GetListen() != "" && q.GetListen() != s.Listen {
			return nil, refused("site %s has other addresses: holdfast replica set-site %s changes them, and tells "+
				"its peers", s.Name, c.Name)
		}
		return proto.CloneOf(s), nil
	}
	s := proto.CloneOf(c.Site)
	if s == nil {
		s = &recordpb.Site{Name: g.m.HostName, Key: g.m.newSecret(), Addresses: trust.WithPorts(g.hosts())}
	}
	s.Name, s.Listen = cmp.Or(q.GetName(), s.Name), cmp.Or(q.GetListen(), s.Listen)
	if len(q.GetAddresses()) > 0 {
		s.Addresses = trust.WithPorts(q.Addresses)
	}
	return s, nil
}

// hosts that may have the group.
func (g *Group) hosts() (hosts []string) {
	if !g.Shared() {
		return []string{g.m.HostName}
	}
	for _, node := range g.m.Cluster.View().GetMembers() {
		for _, address := range node.Addresses {
			host, _ := layout.SplitAddress(address)
			hosts = append(hosts, host)
		}
	}
	return hosts[:min(len(hosts), layout.MaxAddresses)]
}

// Run listens for other sites until the manager ends. The port is closed while there is none.
func (m *Node) Run() {
	news := func() (n [2]uint64) {
		for _, g := range m.groups.Imported() {
			if c := g.Config(); c.Site != nil {
				n[0], n[1] = n[0]+1, n[1]+c.Generation
			}
		}
		return n
	}
	calls.Keep(m.Life, m.Scheduler, calls.LookEvery, news, m.listenAsSites)
}

// listenAsSites notes in each group why it does not listen. An address may be about to come, or to be given up.
func (m *Node) listenAsSites() error {
	defer m.Lock(&m.listening)()
	var groups []*Group
	var sites []LocalSite
	for _, g := range m.groups.Imported() {
		c := g.Config()
		if len(c.Site.GetPeers())+len(trust.Invitations(c.Site, m.Date()))+len(layout.ReplicaLogs(c)) == 0 {
			g.listenErr = nil
			continue
		}
		groups = append(groups, g)
		sites = append(sites, LocalSiteOf(c.Site))
	}
	faults := m.sites.Listen(sites)
	for i, err := range faults {
		groups[i].listenErr = m.WarnOnce(err, "a site does not listen", "group", groups[i].Config().Name)
	}
	return errors.Join(faults...)
}

// errUnreachable is the cause of errors about sites that were not reached.
var errUnreachable = errors.New("does not answer")

// askSite something as the site `as`.
func askSite[R proto.Message](
	ctx context.Context, m *Node, as *recordpb.Site, to *recordpb.Peer, q proto.Message,
) (none R, _ error) {
	if m.sites == nil {
		return none, errNoSites
	}
	ctx, cancel := m.WithTimeout(ctx, siteTimeout)
	defer cancel()
	other := OtherSite{Key: to.Key, Newest: replicapb.NewestKey(as.Replaced, to.Key), Addresses: to.Addresses}
	r, err := calls.Ask[R](ctx, m.sites.Site(LocalSiteOf(as), other), q)
	switch {
	case err == nil:
		return r, nil
	case calls.KindOf(err) == calls.Unavailable || ctx.Err() != nil:
		text := fmt.Sprintf("site %s %v (%s)", to.Name, errUnreachable, sanitize(err.Error()))
		return none, unreachable{&calls.Error{Kind: calls.Refused, Tags: errtag.SiteAway, Message: text}}
	}
	return none, &calls.Error{
		Kind: calls.Refused, Tags: errtag.Of(err), Message: "site " + to.Name + ": " + sanitize(err.Error()),
	}
}

var errNoSites = refused("this volume manager can't reach other sites")

// unreachable marks the error about a site that was not reached.
type unreachable struct{ error }

func (s unreachable) Unwrap() []error { return []error{s.error, errUnreachable} }

// sanitize makes a text from another site fit for a terminal.
func sanitize(text string) string {
	return printable.Line(text[:min(len(text), 4*records.MaxAnnotation)])
}
