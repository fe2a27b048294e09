package layout

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/volume/recordpb"
)

// Bounds of a site.
const (
	MaxPeers     = 128
	MaxAddresses = 64
)

// hostPattern takes names and IPv4 addresses, and IPv6 addresses in brackets.
var hostPattern = regexp.MustCompile(`^([A-Za-z0-9_][A-Za-z0-9_.-]{0,252}|\[[0-9A-Fa-f:.]{2,45}(%[\w.-]{1,15})?\])$`)

// SplitAddress of the form HOST:PORT. The port is 0 if there is none. An IPv6 host keeps its brackets, or gets them.
func SplitAddress(address string) (host string, port int) {
	i := strings.LastIndexByte(address, ':')
	switch {
	case i < 0 || strings.HasSuffix(address, "]"):
		return address, 0
	case strings.Count(address, ":") > 1 && !strings.HasPrefix(address, "["):
		return "[" + address + "]", 0
	}
	if port, err := strconv.Atoi(address[i+1:]); err == nil && port > 0 {
		return address[:i], port
	}
	return address, 0
}

// Shifted are addresses with ports that are higher by some number.
func Shifted(addresses []string, by int) (list []string) {
	for _, a := range addresses {
		host, port := SplitAddress(a)
		list = append(list, fmt.Sprintf("%s:%d", host, port+by))
	}
	return list
}

// Listen is the address on which a site takes commands.
func Listen(s *recordpb.Site) string {
	if s.Listen != "" {
		return s.Listen
	}
	_, port := SplitAddress(s.Addresses[0])
	return fmt.Sprintf(":%d", port)
}

// PeerWith a public key; nil: there is none.
func PeerWith(g *recordpb.Group, key []byte) *recordpb.Peer {
	for _, p := range g.Site.GetPeers() {
		if bytes.Equal(p.Key, key) {
			return p
		}
	}
	return nil
}

// PeerNamed so; nil: there is none.
func PeerNamed(g *recordpb.Group, name string) *recordpb.Peer {
	for _, p := range g.Site.GetPeers() {
		if p.Name == name {
			return p
		}
	}
	return nil
}

// SharedWith are the names of the replicas that have a member with a key.
func SharedWith(g *recordpb.Group, key []byte) (names []string) {
	for _, log := range ReplicaLogs(g) {
		for _, m := range log.Replica.Config.Members {
			if bytes.Equal(m.Key, key) {
				names = append(names, log.Replica.Config.Name)
			}
		}
	}
	return names
}

func (c *checker) site() {
	s := c.group.Site
	if s == nil {
		return
	}
	const highest = 65534 // data takes the next port
	c.contact(s.Name, s.Key, s.Addresses, highest)
	if host, port := SplitAddress(s.Listen); s.Listen != "" &&
		(port == 0 || port > highest || host != "" && !hostPattern.MatchString(host)) {
		c.errorf("%q is not an address to listen on: write HOST:PORT or :PORT, with a port below 65535", s.Listen)
	}
	if len(s.Peers) > MaxPeers {
		c.errorf("site %s has %d peers, which is the limit: unpair one", s.Name, MaxPeers)
	}
	names := []string{s.Name}
	for _, p := range s.Peers {
		c.contact(p.Name, p.Key, p.Addresses, highest)
		c.say(CheckName("group", p.Group))
		if slices.Contains(names, p.Name) {
			c.errorf("two sites are named %s: give one of them another name", p.Name)
		}
		names = append(names, p.Name)
	}
}

// contact checks what it takes to reach a site.
func (c *checker) contact(name string, key []byte, addresses []string, highestPort int) {
	if err := CheckName("site", name); err != nil {
		c.say(err)
		return
	}
	if len(key) != ed25519.PublicKeySize { // a seed is as long
		c.errorf("site %s has no key", name)
	}
	if len(addresses) == 0 || len(addresses) > MaxAddresses {
		c.errorf("site %s has %d addresses, and needs 1 to %d", name, len(addresses), MaxAddresses)
		return
	}
	for _, a := range addresses {
		if host, port := SplitAddress(a); port == 0 || port > highestPort || !hostPattern.MatchString(host) {
			c.errorf("%q is not the address of a site: write HOST or HOST:PORT, with a port below 65535", a)
		}
	}
}
