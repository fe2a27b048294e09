// Package trust has the rules by which a disk group knows other sites: keys, tokens and peers. It only reads and edits
// records. The manager decides on those edits, and makes the calls.
package trust

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/ports"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
	"github.com/holdfast-ha/holdfast/internal/volume/sitepb"
)

// mostNamed is how many replicas a refusal names.
const mostNamed = 8

func PeerInfo(c *recordpb.Group, p *recordpb.Peer) *v1.SiteInfo {
	return &v1.SiteInfo{
		Group: c.Name, Name: p.Name, Fingerprint: Fingerprint(p.Key), Addresses: p.Addresses, RemoteGroup: p.Group,
		Paired: p.Paired, Replicas: layout.SharedWith(c, p.Key),
	}
}

func NewPeer(card *sitepb.Card, key []byte, now time.Time) *recordpb.Peer {
	return &recordpb.Peer{
		Name: card.GetName(), Key: key, Addresses: card.GetAddresses(), Group: card.GetGroup(),
		Paired: timestamppb.New(now),
	}
}

// AddPeer to a site. It takes the place of one with its name or its key, unless a replica depends on that one.
func AddPeer(next *recordpb.Group, p *recordpb.Peer) error {
	namesake := layout.PeerNamed(next, p.Name)
	twin := layout.PeerWith(next, p.Key)
	for _, old := range []*recordpb.Peer{namesake, twin} {
		if shared := layout.SharedWith(next, old.GetKey()); namesake != twin && len(shared) > 0 {
			return calls.Refused.Errorf(
				"site %s is a member of replica %s with another name or key: remove it from there first, "+
					"or give the new site another name", old.Name, human.ShortList(shared, mostNamed))
		}
	}
	peers := slices.DeleteFunc(next.Site.Peers, func(x *recordpb.Peer) bool { return x == namesake || x == twin })
	next.Site.Peers = append(peers, proto.CloneOf(p))
	slices.SortFunc(next.Site.Peers, func(a, b *recordpb.Peer) int { return strings.Compare(a.Name, b.Name) })
	return nil
}

// DropPeer that shares no replica.
func DropPeer(next *recordpb.Group, p *recordpb.Peer) error {
	if shared := layout.SharedWith(next, p.Key); len(shared) > 0 {
		return calls.Refused.Errorf(
			"sites %s and %s share replica %s: holdfast replica delete %s/%s at its Primary ends that",
			next.Site.Name, p.Name, human.ShortList(shared, mostNamed), next.Name, shared[0])
	}
	next.Site.Peers = slices.DeleteFunc(next.Site.Peers, func(x *recordpb.Peer) bool { return x.Name == p.Name })
	ForgetKey(next.Site, p.Key)
	return nil
}

// PeerNamed so; "" stands for the only one.
func PeerNamed(c *recordpb.Group, name string) (*recordpb.Peer, error) {
	peers := c.Site.GetPeers()
	switch p := layout.PeerNamed(c, name); {
	case p != nil:
		return p, nil
	case name == "" && len(peers) == 1:
		return peers[0], nil
	case name == "" && len(peers) > 1:
		return nil, calls.Invalid.Errorf("group %s is paired with %d sites: name one", c.Name, len(peers))
	}
	return nil, calls.NotFound.Errorf("group %s is not paired with a site %q: holdfast replica pair %[1]s does that",
		c.Name, name)
}

// CardOf a group is how its site introduces itself.
func CardOf(c *recordpb.Group) *sitepb.Card {
	return &sitepb.Card{Name: c.Site.Name, Group: c.Name, Addresses: c.Site.Addresses}
}

// WithPorts completes addresses that people have given.
func WithPorts(addresses []string) (list []string) {
	for _, a := range addresses {
		host, port := layout.SplitAddress(a)
		a = fmt.Sprintf("%s:%d", host, cmp.Or(port, ports.Site))
		if !slices.Contains(list, a) {
			list = append(list, a)
		}
	}
	return list
}
