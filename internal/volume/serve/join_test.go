package serve

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/volume/block"
	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

// A client finds the exports of all loops on one address, and is served by the loop of its own.
func TestLoopsShareAnAddress(t *testing.T) {
	ca := newAuthority(t, ecdsaKey)
	cert, key := ca.sign(t, "server", false)
	ca.sign(t, "client", false)
	first := startServer(t, ring.Options{}, func(c Config) (*Server, error) {
		c.TLS = ForNBDPrograms(&tls.Config{
			Certificates: []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key}},
			ClientAuth:   tls.RequireAndVerifyClientCert, ClientCAs: ca.pool, MinVersion: tls.VersionTLS13,
		})
		return TLS("localhost:0", c)
	})
	loop := must(ring.Start(ring.Options{Memory: 16 << 20}))
	defer loop.Close()
	defer first.Close(context.Background())
	memory := &block.Memory{Loop: loop, Data: make([]byte, 8<<20)}
	exports := []*nbd.Export{{Name: "second", Device: memory}}
	first.Join(Config{Loop: loop, Exports: func() []*nbd.Export { return exports }})

	_, port, _ := net.SplitHostPort(first.Address())
	uri := func(name string) string {
		return "nbds://localhost:" + port + "/" + name + "?tls-certificates=" + ca.dir
	}
	// This asks for each export on one connection.
	list := run(t, "nbdinfo", "--list", "--no-content", uri(""))
	for _, want := range []string{`export="data"`, `export="second"`, "67108864", "8388608"} {
		if !strings.Contains(list, want) {
			t.Errorf("the list lacks %s:\n%s", want, list)
		}
	}
	source, data := random(t, len(memory.Data))
	run(t, "nbdcopy", "--flush", source, uri("second"))
	back := filepath.Join(t.TempDir(), "back")
	run(t, "nbdcopy", uri("second"), back)
	if !bytes.Equal(must(os.ReadFile(back)), data) {
		t.Error("other bytes come back")
	}
	if holes := run(t, "nbdinfo", "--map", uri("second")); !strings.Contains(holes, "8388608") {
		t.Errorf("the map: %s", holes)
	}
}
