package serve

import (
	"crypto/tls"
	"slices"
)

// recordSizeLimit is an extension of TLS that GnuTLS always asks for, and neither OpenSSL nor Go does.
const recordSizeLimit = 28

// ForNBDPrograms makes a configuration for TLS 1.3 one that the NBD programs of others can use, too, whatever their
// keys are. They all use GnuTLS, of which version 3.7 finds no RSA certificate that it may show to a server that takes
// only what TLS 1.3 permits: signatures of the kind PSS. By TLS 1.2 it does.
func ForNBDPrograms(c *tls.Config) *tls.Config {
	older := c.Clone()
	older.MinVersion, older.MaxVersion = tls.VersionTLS12, tls.VersionTLS12
	older.CipherSuites = []uint16{
		tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
		tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,
		tls.TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256, tls.TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256,
	}
	c = c.Clone()
	c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if slices.Contains(hello.Extensions, recordSizeLimit) &&
			slices.Contains(hello.SupportedVersions, tls.VersionTLS12) {
			return older, nil
		}
		return nil, nil
	}
	return c
}
