package serve

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/volume/nbd"
	"github.com/holdfast-ha/holdfast/internal/volume/ring"
)

const size = 64 << 20

// start a loop with a disk, and what serves it.
func startServer(t *testing.T, o ring.Options, listen func(Config) (*Server, error)) *Server {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("io_uring needs more locked memory than an ordinary user may have")
	}
	o.Memory = 16 << 20
	loop, err := ring.Start(o)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "disk")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(path, size); err != nil {
		t.Fatal(err)
	}
	disk, err := loop.Open(context.Background(), path, ring.DiskOptions{})
	if err != nil {
		t.Fatal(err)
	}
	exports := []*nbd.Export{{Name: "data", Device: disk}, {Name: "look", Device: disk, ReadOnly: true}}
	s, err := listen(Config{Loop: loop, Exports: func() []*nbd.Export { return exports }, Log: slog.New(slog.NewTextHandler(io.Discard, nil))})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		s.Close(ctx)
		closed := make(chan struct{})
		_ = loop.Do(func() { disk.Close(func() { close(closed) }) })
		<-closed
		loop.Close()
	})
	return s
}

func unixServer(t *testing.T, o ring.Options) (*Server, string) {
	path := filepath.Join(t.TempDir(), "nbd")
	s := startServer(t, o, func(c Config) (*Server, error) { return Unix(path, c) })
	return s, path
}

func run(t *testing.T, name string, args ...string) string {
	t.Helper()
	if _, err := exec.LookPath(name); err != nil && os.Geteuid() != 0 {
		t.Skipf("%s is missing", name)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir = t.TempDir() // fio leaves files
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %s: %v\n%s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}

func random(t *testing.T, n int) (path string, data []byte) {
	data = make([]byte, n)
	_, _ = rand.Read(data)
	path = filepath.Join(t.TempDir(), "random")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path, data
}

// TestClients of the field: libnbd's, QEMU's, fio's.
func TestClients(t *testing.T) {
	for name, o := range map[string]ring.Options{"uring": {}, "plain": {Plain: true}} {
		t.Run(name, func(t *testing.T) {
			_, socket := unixServer(t, o)
			uri := "nbd+unix:///data?socket=" + socket
			if out := run(t, "nbdinfo", "--json", uri); !strings.Contains(out, `"can_multi_conn": true`) || !strings.Contains(out, `"export-size": 67108864`) {
				t.Errorf("nbdinfo:\n%s", out)
			}
			if out := run(t, "nbdinfo", "--list", "nbd+unix:///?socket="+socket); !strings.Contains(out, `"look"`) || !strings.Contains(out, `"data"`) {
				t.Errorf("nbdinfo --list:\n%s", out)
			}
			run(t, "nbdinfo", "--is", "read-only", "nbd+unix:///look?socket="+socket)

			source, data := random(t, size)
			run(t, "nbdcopy", "--flush", source, uri)
			back := filepath.Join(t.TempDir(), "back")
			run(t, "nbdcopy", "nbd+unix:///look?socket="+socket, back)
			if got, err := os.ReadFile(back); err != nil || !bytes.Equal(got, data) {
				t.Fatalf("nbdcopy brings back %d other bytes: %v", len(got), err)
			}
			run(t, "qemu-img", "compare", "-f", "raw", "-F", "raw", source, uri)

			out := run(t, "qemu-io", "-f", "raw", uri, "-c", "write -P 0x61 4096 1M", "-c", "write -z 8192 4096", "-c", "discard 65536 65536",
				"-c", "write -f -P 0x62 512 512", "-c", "aio_write -P 0x63 16384 4096", "-c", "aio_flush", "-c", "flush",
				"-c", "read -P 0x61 4096 4096", "-c", "read -P 0 8192 4096", "-c", "read -P 0x62 512 512", "-c", "read -P 0x63 16384 4096", "-c", "map")
			if strings.Contains(out, "failed") || strings.Contains(out, "error") {
				t.Errorf("qemu-io:\n%s", out)
			}
			// Several connections, their own part each, and all is read again.
			run(t, "fio", "--name=verify", "--ioengine=nbd", "--uri="+uri, "--rw=randwrite", "--bsrange=512-128k", "--bs_unaligned=0", "--blockalign=512",
				"--numjobs=3", "--size=16M", "--offset_increment=16M", "--iodepth=16", "--fsync=64", "--verify=crc32c", "--verify_state_save=0", "--verify_fatal=1", "--group_reporting")
			answers, err := os.ReadFile("testdata/answers.py")
			if err != nil {
				t.Fatal(err)
			}
			// With Debian's Python: only that one has the package.
			run(t, "env", "PATH=/usr/bin:/bin", "nbdsh", "-c", fmt.Sprintf("uri = %q", uri), "-c", string(answers))
		})
	}
}

// TestMove: clients do not notice that they are served by one server after the other, whatever they are just sending.
func TestMove(t *testing.T) {
	s, first := unixServer(t, ring.Options{})
	socket := first + "-now" // there is always somebody who listens
	if err := os.Rename(first, socket); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		run(t, "fio", "--name=verify", "--ioengine=nbd", "--uri=nbd+unix:///data?socket="+socket, "--rw=randwrite", "--bsrange=512-256k", "--bs_unaligned=0", "--blockalign=512",
			"--numjobs=2", "--size=24M", "--offset_increment=24M", "--iodepth=16", "--loops=3", "--verify=crc32c", "--verify_state_save=0", "--verify_fatal=1", "--group_reporting")
	}()
	moves := 0
	for clients := 0; ; {
		select {
		case <-ended:
			if moves < 10 {
				t.Errorf("clients were moved only %d times", moves)
			}
			return
		default:
		}
		if err := s.Loop.Call(func() { clients = s.Clients(s.Exports()[0]) }); err != nil {
			t.Fatal(err)
		}
		if clients == 0 || clients < 2 && moves == 0 { // gone, or not there yet: who negotiates is not moved
			time.Sleep(time.Millisecond)
			continue
		}
		next, err := Unix(first, s.Config)
		if err == nil {
			err = os.Rename(first, socket)
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { next.Close(context.Background()) })
		for _, p := range s.Part(context.Background()) {
			next.Adopt(p)
			moves++
		}
		s = next
	}
}

// TestHostile clients cost their own connection only: S2.
func TestHostile(t *testing.T) {
	s, socket := unixServer(t, ring.Options{})
	hello := []byte("\x00\x00\x00\x03IHAVEOPT\x00\x00\x00\x01\x00\x00\x00\x04data")
	write := []byte("\x25\x60\x95\x13\x00\x00\x00\x01cookie12\x00\x00\x00\x00\x00\x00\x00\x00\x01\x00\x00\x00") // 16 MiB
	for _, bytes := range [][]byte{
		nil, []byte("GET / HTTP/1.1\r\nHost: x\r\n\r\n"), hello[:7], hello,
		append(append([]byte{}, hello...), write...),
		append(append(append([]byte{}, hello...), write...), make([]byte, 5<<20)...),
	} {
		for range 3 {
			c, err := net.Dial("unix", socket)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = c.Write(bytes)
			_ = c.Close()
		}
	}
	hanging, err := net.Dial("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer hanging.Close()
	run(t, "qemu-io", "-f", "raw", "nbd+unix:///data?socket="+socket, "-c", "write -P 1 0 64k", "-c", "read -P 1 0 64k", "-c", "read -P 0 64k 1M")
	for clients := -1; clients != 1; time.Sleep(time.Millisecond) { // the hanging one
		if err := s.Loop.Call(func() { clients = s.Clients(nil) }); err != nil {
			t.Fatal(err)
		}
	}
}

func TestSocket(t *testing.T) {
	_, socket := unixServer(t, ring.Options{})
	if info, err := os.Stat(socket); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the socket has mode %v: %v", info.Mode(), err)
	}
	loop, err := ring.Start(ring.Options{Memory: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer loop.Close()
	if _, err := Unix(socket, Config{Loop: loop}); err == nil {
		t.Error("a socket that is served was taken over")
	}
	file, _ := random(t, 10)
	if _, err := Unix(file, Config{Loop: loop}); err == nil {
		t.Error("a file was taken for a socket")
	}
	stale := filepath.Join(t.TempDir(), "stale")
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: stale})
	if err != nil {
		t.Fatal(err)
	}
	l.SetUnlinkOnClose(false)
	_ = l.Close()
	s, err := Unix(stale, Config{Loop: loop})
	if err != nil {
		t.Fatalf("where a server has died: %v", err)
	}
	s.Close(context.Background())
	if _, err := os.Stat(stale); !os.IsNotExist(err) {
		t.Errorf("a closed server leaves its socket: %v", err)
	}
}

// authority signs certificates into files as libnbd wants them.
type authority struct {
	dir    string
	cert   *x509.Certificate
	key    crypto.Signer
	pool   *x509.CertPool
	newKey func() (crypto.Signer, error)
}

func ecdsaKey() (crypto.Signer, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) }
func rsaKey() (crypto.Signer, error)   { return rsa.GenerateKey(rand.Reader, 2048) }

func newAuthority(t testing.TB, newKey func() (crypto.Signer, error)) *authority {
	a := &authority{dir: t.TempDir(), pool: x509.NewCertPool(), newKey: newKey}
	a.cert, a.key = a.sign(t, "ca", true)
	a.pool.AddCert(a.cert)
	return a
}

func (a *authority) sign(t testing.TB, name string, ca bool) (*x509.Certificate, crypto.Signer) {
	t.Helper()
	key, err := a.newKey()
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
		IsCA: ca, BasicConstraintsValid: true, DNSNames: []string{"localhost"},
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}
	parent, signer := template, key
	if ca {
		template.KeyUsage, template.ExtKeyUsage = x509.KeyUsageCertSign, nil
	} else {
		parent, signer = a.cert, a.key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	if err != nil {
		t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	for file, block := range map[string]*pem.Block{name + "-cert.pem": {Type: "CERTIFICATE", Bytes: der}, name + "-key.pem": {Type: "PRIVATE KEY", Bytes: private}} {
		if err := os.WriteFile(filepath.Join(a.dir, file), pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return cert, key
}

// TestTLS: who has a certificate is served over TCP, who has none learns nothing: S1.
func TestTLS(t *testing.T) {
	if _, err := TLS("localhost:0", Config{TLS: &tls.Config{}}); err == nil {
		t.Fatal("a listener that asks for no certificates was made")
	}
	for name, newKey := range map[string]func() (crypto.Signer, error){"ECDSA": ecdsaKey, "RSA": rsaKey} {
		t.Run(name, func(t *testing.T) { overTLS(t, newKey) })
	}
}

// starttls is the beginning of a client: its flags, and the option to begin with TLS.
var starttls = []byte("\x00\x00\x00\x03IHAVEOPT\x00\x00\x00\x05\x00\x00\x00\x00")

func overTLS(t *testing.T, newKey func() (crypto.Signer, error)) {
	ca := newAuthority(t, newKey)
	cert, key := ca.sign(t, "server", false)
	ca.sign(t, "client", false)
	s := startServer(t, ring.Options{}, func(c Config) (*Server, error) {
		c.TLS = ForNBDPrograms(&tls.Config{
			Certificates: []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key}},
			ClientAuth:   tls.RequireAndVerifyClientCert, ClientCAs: ca.pool, MinVersion: tls.VersionTLS13,
		})
		return TLS("localhost:0", c)
	})
	_, port, _ := net.SplitHostPort(s.Address())
	uri := "nbds://localhost:" + port + "/data?tls-certificates=" + ca.dir
	source, data := random(t, size)
	run(t, "nbdcopy", "--flush", source, uri)
	back := filepath.Join(t.TempDir(), "back")
	run(t, "nbdcopy", uri, back)
	if got, err := os.ReadFile(back); err != nil || !bytes.Equal(got, data) {
		t.Fatalf("%d other bytes come back: %v", len(got), err)
	}

	run(t, "nbdinfo", uri)
	run(t, "qemu-img", "info", "--object", "tls-creds-x509,id=t,endpoint=client,dir="+ca.dir, "--image-opts",
		"driver=nbd,server.type=inet,server.host=localhost,server.port="+port+",export=data,tls-creds=t")

	// Who can speak TLS 1.3 otherwise does.
	clientCert, clientKey := ca.sign(t, "other", false)
	plain, err := net.Dial("tcp", s.Address())
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	if _, err := plain.Write(starttls); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadFull(plain, make([]byte, 18+20)); err != nil {
		t.Fatal(err)
	}
	c := tls.Client(plain, &tls.Config{ServerName: "localhost", RootCAs: ca.pool,
		Certificates: []tls.Certificate{{Certificate: [][]byte{clientCert.Raw}, PrivateKey: clientKey}}})
	if err := c.Handshake(); err != nil || c.ConnectionState().Version != tls.VersionTLS13 {
		t.Errorf("a client of another kind has version %x: %v", c.ConnectionState().Version, err)
	}

	stranger := newAuthority(t, newKey)
	stranger.sign(t, "client", false)
	for name, uri := range map[string]string{
		"without TLS":              "nbd://localhost:" + port + "/data",
		"with a stranger's papers": "nbds://localhost:" + port + "/data?tls-certificates=" + stranger.dir,
	} {
		if out, err := exec.Command("nbdinfo", uri).CombinedOutput(); err == nil {
			t.Errorf("%s a client gets in:\n%s", name, out)
		}
	}
}
