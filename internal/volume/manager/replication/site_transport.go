package replication

import (
	"crypto/ed25519"

	"github.com/holdfast-ha/holdfast/internal/volume/manager/calls"
)

// Sites carries the commands of package sitepb between sites. Both ends of a connection prove their site's key.
type Sites interface {
	// Listen as exactly these sites from now on. Several may have one address: a caller says whose key it expects.
	// Each call goes to [Manager.DoForSite], whatever the caller's key is. Listen returns for each site why it does not
	// listen, or nil. The manager repeats it every few seconds.
	Listen(sites []LocalSite) []error
	// Site is another site, called with the key of one here. A call goes to the first of the addresses (host:port) at
	// which somebody proves its keys. If nobody does, its error is of the kind [Unavailable]. Other errors keep the
	// kind and the words that the other manager gave them.
	Site(as LocalSite, to OtherSite) calls.Service
}

// A LocalSite is a disk group of this machine that is a site.
type LocalSite struct {
	// Key is its first, and Later has the seeds of those that have replaced it.
	Key   ed25519.PrivateKey
	Later [][]byte
	// Address is host:port. An empty host stands for all interfaces.
	Address string
}

// An OtherSite is one to call.
type OtherSite struct {
	// Key is its first. It must also prove Newest, unless that is nil.
	Key, Newest ed25519.PublicKey
	Addresses   []string
}
