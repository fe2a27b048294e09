package replication

import (
	"bytes"
	"context"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/trust"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

// Replacing a site's key after a theft (docs/design/keys.md).

const (
	// maxLaterKeys keeps the chain of keys within one TLS handshake.
	maxLaterKeys = 100
	// TellKeyEvery is the pause between greetings. They never end, since a site may return, or be restored.
	TellKeyEvery = time.Minute
	// tellKeyLimit is how long the command waits for the other sites.
	tellKeyLimit = 10 * time.Second
)

func (s siteService) RotateKey(ctx context.Context, q *v1.RotateSiteKeyRequest) (*v1.RotateSiteKeyResponse, error) {
	g, err := s.groups.Named(q.Group)
	if err != nil {
		return nil, err
	}
	if s.sites == nil {
		return nil, errNoSites
	}
	defer s.Lock(&g.busy)()
	seed := s.newSecret()
	err = g.Edit(ctx, records.ByCaller(ctx, "replica rotate-key"), false, func(next *recordpb.Group) error {
		switch {
		case next.Site == nil:
			return refused("group %s has no key: it was never paired with a site", next.Name)
		case len(next.Site.LaterKeys) >= maxLaterKeys:
			return refused("the key of group %s was replaced %d times, which is the limit", next.Name, maxLaterKeys)
		}
		next.Site.LaterKeys = append(next.Site.LaterKeys, seed)
		next.Site.Invitations = nil // a token may lie on a stolen machine
		return nil
	})
	if err != nil {
		return nil, err
	}
	site := g.Config().Site
	s.Announce("replica.key", "site %s has the new key %s", site.Name, trust.Fingerprint(trust.NewestKey(site)))
	_ = s.listenAsSites() // the group notes why it does not listen
	ctx, cancel := s.WithTimeout(ctx, tellKeyLimit)
	defer cancel()
	return &v1.RotateSiteKeyResponse{Untold: g.tellKey(ctx)}, nil
}

// keepTellingKey reaches the sites that were away, and those that come later.
func (g *Group) keepTellingKey() {
	news := func() int { return len(trust.SitesToTell(g.Config())) }
	calls.Keep(g.Life, g.m.Scheduler, TellKeyEvery, news, func() error {
		g.tellKey(g.Life)
		return nil
	})
}

// tellKey greets all sites, which learn the key from the handshake. It returns why some still accept an older one.
func (g *Group) tellKey(ctx context.Context) (untold []string) {
	c := g.Config()
	fiber.Each(g.m.Scheduler, trust.SitesToTell(c), calls.AtOnce, func(p *recordpb.Peer) {
		answer, err := askSite[*sitepb.GreetResponse](ctx, g.m, c.Site, p, &sitepb.GreetRequest{})
		switch {
		case err != nil:
			untold = append(untold, err.Error())
		case !bytes.Equal(answer.NewestKey, trust.NewestKey(c.Site)):
			untold = append(untold, "site "+p.Name+" runs an older release: upgrade it")
		}
	})
	slices.Sort(untold)
	return untold
}

// learnKey records the newest key that the caller has proved.
func (v siteCall) learnKey(ctx context.Context) error {
	newest := v.proved[len(v.proved)-1]
	if len(v.proved) == 1 || bytes.Equal(newest, replicapb.NewestKey(v.g.Config().Site.Replaced, v.key)) {
		return nil
	}
	why := records.ByCaller(ctx, "replica rotate-key")
	var isNews bool
	err := v.g.Edit(ctx, why, false, func(next *recordpb.Group) error {
		if err := trust.CheckKey(next, v.proved); err != nil { // another call may have come first
			return err
		}
		isNews = !bytes.Equal(newest, replicapb.NewestKey(next.Site.Replaced, v.key))
		trust.ForgetKey(next.Site, v.key)
		next.Site.Replaced = append(next.Site.Replaced, &replicapb.ReplacedKey{First: v.key, Newest: newest})
		return nil
	})
	if err == nil && isNews {
		v.g.m.Announce("replica.key", "%s has the new key %s", why.Actor, trust.Fingerprint(newest))
	}
	return err
}
