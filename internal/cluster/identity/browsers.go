package identity

import (
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
)

// FileConsole is a certificate with its chain and key that an administrator has put into the state directory. Clients
// that ask for one of its names get it.
const FileConsole = "console.pem"

// SharedKey is the same on all nodes, with or without the authority's key. It is another one for each purpose, and
// after each change of the authority or of the heartbeat key.
func (id *Identity) SharedKey(purpose string) ([]byte, error) {
	key, err := loadKey(id.Dir, FileSecret)
	if err != nil {
		return nil, err
	}
	return hkdf.Key(sha256.New, key.Secret, Fingerprint(id.AuthorityCertificate()), "holdfast "+purpose, sha256.Size)
}

// ConsoleEndsMs is the end of [FileConsole] in Unix milliseconds; 0: this node has none that it could show.
func (id *Identity) ConsoleEndsMs() int64 {
	path := filepath.Join(id.Dir, FileConsole)
	c, err := tls.LoadX509KeyPair(path, path)
	if err != nil {
		return 0
	}
	return c.Leaf.NotAfter.UnixMilli()
}

// BrowserTLS returns a function that makes the configuration for one client of the API that may be a browser. Such a
// client need not show a certificate, and wants the address that it has dialled in the server's.
func (id *Identity) BrowserTLS() func(*tls.ClientHelloInfo) *tls.Config {
	var mu sync.Mutex
	var of *x509.Certificate
	var made map[string]tls.Certificate
	certificate := func(h *tls.ClientHelloInfo) tls.Certificate {
		if path := filepath.Join(id.Dir, FileConsole); h.ServerName != "" {
			if c, err := tls.LoadX509KeyPair(path, path); err == nil && c.Leaf.VerifyHostname(h.ServerName) == nil {
				return c
			}
		}
		own := id.own()
		local, ok := h.Conn.LocalAddr().(*net.TCPAddr)
		if !ok {
			return own
		}
		mu.Lock()
		defer mu.Unlock()
		if of != own.Leaf {
			of, made = own.Leaf, map[string]tls.Certificate{}
		}
		if c, ok := made[local.IP.String()]; ok {
			return c
		}
		c, err := id.withAddress(own, local.IP)
		if err != nil {
			return own // it serves all but browsers
		}
		made[local.IP.String()] = c
		return c
	}
	return func(h *tls.ClientHelloInfo) *tls.Config {
		cfg := id.peerTLS(func() tls.Certificate { return certificate(h) })
		// With the authorities named, a browser asks its user only if it has a certificate of this cluster.
		cfg.ClientAuth, cfg.ClientCAs = tls.RequestClientCert, id.pool()
		return cfg
	}
}

var hostName = regexp.MustCompile(`^[a-zA-Z0-9-]+(\.[a-zA-Z0-9-]+)*$`)

// withAddress is the node's certificate again, with its key, signer and time, and also with the machine's names and
// one address. It has the same bytes after a restart, since browsers remember exceptions by them.
func (id *Identity) withAddress(own tls.Certificate, ip net.IP) (tls.Certificate, error) {
	a, err := id.Authority()
	if err != nil {
		return own, err
	}
	leaf := own.Leaf
	if err := leaf.CheckSignatureFrom(a.cert); err != nil {
		return own, err
	}
	host, _ := os.Hostname()
	names := slices.DeleteFunc(slices.Compact([]string{id.Node, host}), func(n string) bool {
		return !hostName.MatchString(n)
	})
	serial := sha256.Sum256(fmt.Append(nil, leaf.SerialNumber, ip, names))
	der, err := x509.CreateCertificate(nil, &x509.Certificate{ // without a random source ECDSA follows RFC 6979
		SerialNumber: new(big.Int).SetBytes(serial[:15]), NotBefore: leaf.NotBefore, NotAfter: leaf.NotAfter,
		RawSubject: leaf.RawSubject, URIs: leaf.URIs, KeyUsage: leaf.KeyUsage, ExtKeyUsage: leaf.ExtKeyUsage,
		DNSNames: names, IPAddresses: []net.IP{ip},
	}, a.cert, leaf.PublicKey, a.key)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: own.PrivateKey}, err
}
