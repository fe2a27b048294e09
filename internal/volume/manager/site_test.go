package manager

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/fiber"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/replication"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/trust"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

func (s *rigSite) identity() *v1.SiteIdentity {
	if s.shared || s.config().Site != nil {
		return &v1.SiteIdentity{Name: s.name}
	}
	return &v1.SiteIdentity{Name: s.name, Addresses: []string{s.name}}
}

func (s *rigSite) invite() string {
	return s.do(&v1.InviteSiteRequest{Group: "data", Site: s.identity()}).(*v1.InviteSiteResponse).Token
}

func (s *rigSite) pairing(token string) *v1.PairSiteRequest {
	return &v1.PairSiteRequest{Group: "data", Site: s.identity(), Token: token}
}

func (s *rigSite) pair(other *rigSite) { s.do(s.pairing(other.invite())) }

func (s *rigSite) faults() (all string) {
	for _, info := range s.do(&v1.ListSitesRequest{Probe: true}).(*v1.ListSitesResponse).Sites {
		all += info.Fault
	}
	return all
}

func TestPairing(t *testing.T) {
	c := newCountry(t)
	c.diskSize = 8 * mib
	east, west, north := c.site("east", false, 1), c.site("west", false, 1), c.site("north", false, 1)
	for _, address := range []string{"a b", "east:0", "east:65535", "east:x", ":1", "[::1"} {
		west.refuses(&v1.InviteSiteRequest{Group: "data", Site: &v1.SiteIdentity{Addresses: []string{address}}},
			"not the address of a site")
	}
	west.refuses(&v1.InviteSiteRequest{Group: "data", Valid: durationpb.New(0)}, "at most a week")

	brief := &v1.InviteSiteRequest{Group: "data", Site: west.identity(), Valid: durationpb.New(time.Minute)}
	expired := west.do(brief).(*v1.InviteSiteResponse).Token
	if c.runFor(time.Minute+2*calls.LookEvery, nil); len(west.listening) > 0 {
		t.Error("a site without peers and tokens listens")
	}
	east.refuses(east.pairing(expired), "may have expired")
	token := west.invite()
	east.refuses(east.pairing(expired), "has expired")
	east.refuses(east.pairing(token[:len(token)-3]), "not a complete pairing token")
	west.refuses(west.pairing(token), "use it at the other site")
	east.refuses(&v1.PairSiteRequest{Group: "data", Site: &v1.SiteIdentity{Name: "west"}, Token: token}, "two sites")
	east.do(east.pairing(token[:20] + "\n " + token[20:]))
	north.refuses(north.pairing(token), "was used")
	west.refuses(&v1.InviteSiteRequest{Group: "data", Site: &v1.SiteIdentity{Name: "south"}}, "keeps that name")

	west.reboot()
	west.do(&v1.SetSiteRequest{Group: "data", Addresses: []string{"fe80::1", "west:8000"}, Listen: new(":8000")})
	if got := strings.Join(east.config().Site.Peers[0].Addresses, " "); got != "[fe80::1]:7949 west:8000" {
		t.Errorf("east has the addresses %s", got)
	}
	if faults := east.faults() + west.faults(); faults != "" {
		t.Error(faults)
	}

	west.cut = true
	if !strings.Contains(east.faults(), "site west does not answer") {
		t.Error(east.faults())
	}
	east.refuses(&v1.UnpairSiteRequest{Group: "data", Site: "west"}, "--force")
	west.cut = false
	east.do(&v1.UnpairSiteRequest{Group: "data", Site: "west"})
	if c.runFor(time.Second, nil); len(west.config().Site.Peers)+len(west.listening)+len(east.listening) > 0 {
		t.Errorf("after unpairing: %v", west.config().Site.Peers)
	}
}

// TestReplacedSiteKey: a site that was away learns of it by itself.
func TestReplacedSiteKey(t *testing.T) {
	c, east, west := twoSites(t)
	east.replicate(&v1.NewSecondary{})
	greet := func(keys []ed25519.PublicKey) (err error) {
		site := trust.PublicKey(west.config().Site)
		west.inFiber(func() { _, err = west.m.DoForSite(context.Background(), site, keys, &sitepb.GreetRequest{}) })
		return err
	}
	for _, away := range []bool{false, true} {
		stolen := keysOf(replication.LocalSiteOf(east.config().Site))
		west.cut = away
		answer := east.do(&v1.RotateSiteKeyRequest{Group: "data"}).(*v1.RotateSiteKeyResponse)
		if (len(answer.Untold) > 0) != away {
			t.Errorf("away: %v, untold: %q", away, answer.Untold)
		}
		if west.cut = false; away {
			c.runFor(2*replication.TellKeyEvery, nil)
		}
		if greet(stolen) == nil || greet(append(stolen, make([]byte, ed25519.PublicKeySize))) == nil {
			t.Errorf("away: %v, and the thief is let in", away)
		}
		if err := greet(keysOf(replication.LocalSiteOf(east.config().Site))); err != nil {
			t.Error(err)
		}
	}
}

func TestNewSiteKeyIsAnnouncedOnce(t *testing.T) {
	_, east, west := twoSites(t)
	keys := append(keysOf(replication.LocalSiteOf(east.config().Site)), make([]byte, ed25519.PublicKeySize))
	site := trust.PublicKey(west.config().Site)
	west.events = nil
	west.inFiber(func() {
		fiber.Each(west.m.Scheduler, []*sitepb.GreetRequest{{}, {}}, calls.AtOnce, func(q *sitepb.GreetRequest) {
			if _, err := west.m.DoForSite(context.Background(), site, keys, q); err != nil {
				t.Error(err)
			}
		})
	})
	if len(west.events) != 1 {
		t.Errorf("events: %v", west.events)
	}
}

// TestSitesReachOnlyWhatTheyShare: V16.
func TestSitesReachOnlyWhatTheyShare(t *testing.T) {
	c, east, west := twoSites(t)
	north := c.site("north", false, 1)
	north.pair(west)
	east.replicate(&v1.NewSecondary{})
	config := west.replica().Config()
	call := func(key ed25519.PublicKey, q proto.Message) (err error) {
		before := west.config()
		keys := []ed25519.PublicKey{key}
		west.inFiber(func() { _, err = west.m.DoForSite(context.Background(), trust.PublicKey(before.Site), keys, q) })
		if !proto.Equal(before, west.config()) {
			t.Errorf("%T has changed the records", q)
		}
		return err
	}
	stranger := make([]byte, ed25519.PublicKeySize)
	gone := &sitepb.MembershipResponse{Standing: sitepb.Standing_STANDING_STRANGER, Term: 9}
	about := []proto.Message{
		&sitepb.FitRequest{Config: config}, &sitepb.MigrateRequest{Replica: config.Id},
		&sitepb.ResumeRequest{Replica: config.Id}, &sitepb.DigestRequest{Replica: config.Id},
		&sitepb.EnlistRequest{Config: config}, &sitepb.EnlistRequest{}, &sitepb.PairRequest{},
		&v1.DeleteVolumeRequest{Volume: "data/db"},
	}
	for _, q := range about {
		if call(stranger, q) == nil || call(trust.PublicKey(north.config().Site), q) == nil {
			t.Errorf("%T was taken", q)
		}
	}
	review := &sitepb.ReviewRequest{Replica: config.Id, Membership: gone}
	for _, q := range []proto.Message{
		&sitepb.GreetRequest{}, &sitepb.UnpairRequest{}, &sitepb.MembershipRequest{}, review,
	} {
		if call(stranger, q) != replication.ErrUnpaired {
			t.Errorf("%T of a stranger was taken", q)
		}
	}
	_ = call(trust.PublicKey(north.config().Site), review)

	shown := []proto.Message{
		east.iodState(), east.do(&v1.ListSitesRequest{}), east.do(&v1.ListReplicasRequest{}),
		east.do(&v1.ShowDiskGroupRequest{Name: "data", Trees: true}),
	}
	for _, m := range shown {
		if b, _ := proto.Marshal(m); len(b) == 0 || bytes.Contains(b, east.config().Site.Key) {
			t.Errorf("%T is empty, or has the private key", m)
		}
	}
}
