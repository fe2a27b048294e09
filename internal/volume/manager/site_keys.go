package manager

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

// Replacing a site's key after a theft (docs/design/keys.md).

const (
	// maxLaterKeys keeps the chain of keys within one TLS handshake.
	maxLaterKeys = 100
	// tellKeyEvery is the pause between greetings. They never end, since a site may return, or be restored.
	tellKeyEvery = time.Minute
	// tellKeyLimit is how long the command waits for the other sites.
	tellKeyLimit = 10 * time.Second
)

func newestKey(s *recordpb.Site) ed25519.PublicKey {
	return ed25519.NewKeyFromSeed(s.LaterKeys[len(s.LaterKeys)-1]).Public().(ed25519.PublicKey)
}

func (s siteService) RotateKey(ctx context.Context, q *v1.RotateSiteKeyRequest) (*v1.RotateSiteKeyResponse, error) {
	g, err := s.group(q.Group)
	if err != nil {
		return nil, err
	}
	if s.Sites == nil {
		return nil, errNoSites
	}
	defer s.Lock(&g.replicas.busy)()
	seed := s.newSecret()
	err = g.edit(ctx, byCaller(ctx, "replica rotate-key"), false, func(next *recordpb.Group) error {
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
	s.announce("replica.key", "site %s has the new key %s", site.Name, fingerprint(newestKey(site)))
	_ = s.listenAsSites() // the group notes why it does not listen
	ctx, cancel := s.WithTimeout(ctx, tellKeyLimit)
	defer cancel()
	return &v1.RotateSiteKeyResponse{Untold: g.tellKey(ctx)}, nil
}

// keepTellingKey reaches the sites that were away, and those that come later.
func (g *group) keepTellingKey() {
	news := func() int { return len(sitesToTell(g.Config())) }
	keep(g.life, g.m, tellKeyEvery, news, func() error {
		g.tellKey(g.life)
		return nil
	})
}

// tellKey greets all sites, which learn the key from the handshake. It returns why some still accept an older one.
func (g *group) tellKey(ctx context.Context) (untold []string) {
	c := g.Config()
	fiber.Each(g.m.Scheduler, sitesToTell(c), atOnce, func(p *recordpb.Peer) {
		answer, err := askSite[*sitepb.GreetResponse](ctx, g.m, c.Site, p, &sitepb.GreetRequest{})
		switch {
		case err != nil:
			untold = append(untold, err.Error())
		case !bytes.Equal(answer.NewestKey, newestKey(c.Site)):
			untold = append(untold, "site "+p.Name+" runs an older release: upgrade it")
		}
	})
	slices.Sort(untold)
	return untold
}

// sitesToTell are all that trust a site which has replaced its key. Two Secondaries do so without being paired.
func sitesToTell(c *recordpb.Group) []*recordpb.Peer {
	if len(c.Site.GetLaterKeys()) == 0 {
		return nil
	}
	all := slices.Clone(c.Site.Peers)
	for _, log := range layout.ReplicaLogs(c) {
		for _, m := range log.Replica.Config.Members {
			listed := slices.ContainsFunc(all, func(p *recordpb.Peer) bool { return bytes.Equal(p.Key, m.Key) })
			if !listed && m.Name != c.Site.Name {
				all = append(all, &recordpb.Peer{Name: m.Name, Key: m.Key, Addresses: layout.Shifted(m.Addresses, -1)})
			}
		}
	}
	return all
}

// checkKey refuses a caller that has only keys which were replaced.
func (v siteCall) checkKey(c *recordpb.Group) error {
	known := replicapb.NewestKey(c.Site.Replaced, v.key)
	isKnown := func(key ed25519.PublicKey) bool { return bytes.Equal(key, known) }
	if known != nil && !slices.ContainsFunc(v.proved, isKnown) {
		return refused("the caller's key was replaced by %s", fingerprint(known))
	}
	return nil
}

// learnKey records the newest key that the caller has proved.
func (v siteCall) learnKey(ctx context.Context) error {
	newest := v.proved[len(v.proved)-1]
	if len(v.proved) == 1 || bytes.Equal(newest, replicapb.NewestKey(v.g.Config().Site.Replaced, v.key)) {
		return nil
	}
	why := byCaller(ctx, "replica rotate-key")
	var isNews bool
	err := v.g.edit(ctx, why, false, func(next *recordpb.Group) error {
		if err := v.checkKey(next); err != nil { // another call may have come first
			return err
		}
		isNews = !bytes.Equal(newest, replicapb.NewestKey(next.Site.Replaced, v.key))
		forgetKey(next.Site, v.key)
		next.Site.Replaced = append(next.Site.Replaced, &replicapb.ReplacedKey{First: v.key, Newest: newest})
		return nil
	})
	if err == nil && isNews {
		v.g.m.announce("replica.key", "%s has the new key %s", why.actor, fingerprint(newest))
	}
	return err
}

func forgetKey(s *recordpb.Site, first []byte) {
	s.Replaced = slices.DeleteFunc(s.Replaced, func(r *replicapb.ReplacedKey) bool {
		return bytes.Equal(r.First, first)
	})
}
