package cli

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/config"
	"github.com/holdfast-ha/holdfast/internal/group/catalog"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

func TestClusterInit(t *testing.T) {
	out := filepath.Join(t.TempDir(), "new")
	got := holdfast.Run(t, "cluster", "init", "-f", clusterFile, "--out", out)
	if !strings.HasPrefix(got, "made cluster shop, ") || !strings.HasSuffix(got, "exit 0\n") {
		t.Fatal(got)
	}
	for _, n := range []string{"n1", "n2", "n3"} {
		id, err := identity.Load(filepath.Join(out, n))
		if err != nil || id.Node != n {
			t.Errorf("%s: %v", n, err)
		}
	}
	got = holdfast.Run(t, "cluster", "init", "-f", clusterFile, "--out", out)
	if !strings.HasSuffix(got, "exit 2\n") || !strings.Contains(got, "nothing was changed") {
		t.Error(got)
	}
	bad := filepath.Join(t.TempDir(), "bad.yaml")
	if err := os.WriteFile(bad, []byte("kind: Cluster\nname: c\nspeed: 9\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	nowhere := filepath.Join(t.TempDir(), "nowhere")
	got = holdfast.Run(t, "cluster", "init", "-f", bad, "--out", nowhere)
	if !strings.Contains(got, bad+":3:1:") || !strings.Contains(got, "has 0 nodes") ||
		!strings.HasSuffix(got, "exit 2\n") {
		t.Error(got)
	}
	if _, err := os.Stat(nowhere); err == nil {
		t.Error("a bad configuration has made a directory")
	}
	overHTTPS(t, out)
}

// overHTTPS asks a node over TLS, with a client certificate of its cluster and
// with one of another.
func overHTTPS(t *testing.T, out string) {
	id, err := identity.Load(filepath.Join(out, "n1"))
	if err != nil {
		t.Fatal(err)
	}
	s := holdfast.NewSite(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := &http.Server{Handler: api.NewHandler(s.Node, api.Root), TLSConfig: id.ServerTLS(), ErrorLog: quiet()}
	go srv.ServeTLS(l, "", "")
	t.Cleanup(func() { srv.Close() })

	client := filepath.Join(t.TempDir(), "alice")
	got := holdfast.Run(t, "cluster", "client", "alice", "--authority", filepath.Join(out, "authority"), "--out",
		client)
	if !strings.HasSuffix(got, "exit 0\n") {
		t.Fatal(got)
	}
	url := "https://" + l.Addr().String()
	got = holdfast.Run(t, "--api", url, "--client-dir", client, "group", "list")
	if !strings.Contains(got, "web    online") {
		t.Error(got)
	}
	other := filepath.Join(t.TempDir(), "other")
	holdfast.Run(t, "cluster", "init", "-f", clusterFile, "--out", other)
	foreign := filepath.Join(t.TempDir(), "mallory")
	holdfast.Run(t, "cluster", "client", "mallory", "--authority", filepath.Join(other, "authority"), "--out", foreign)
	got = holdfast.Run(t, "--api", url, "--client-dir", foreign, "group", "list")
	if !strings.HasSuffix(got, "exit 7\n") {
		t.Errorf("with a certificate of another cluster:\n%s", got)
	}
	hangsUp, err := tls.Listen("tcp", "127.0.0.1:0", id.PeerTLS())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { hangsUp.Close() })
	go func() {
		for {
			c, err := hangsUp.Accept()
			if err != nil {
				return
			}
			_ = c.(*tls.Conn).Handshake()
			c.Close()
		}
	}()
	got = holdfast.Run(t, "--api", "https://"+hangsUp.Addr().String(), "--client-dir", client, "group", "list")
	if !strings.Contains(got, "it may refuse this certificate") {
		t.Errorf("with a certificate that was taken back:\n%s", got)
	}
}

func TestCompletion(t *testing.T) {
	s := holdfast.NewSite(t)
	for line, want := range map[string]string{
		"group online":          "db web",
		"node show":             "n1 n2 n3",
		"resource show":         "db-server web-nic web-ip web-server",
		"type show":             "IP NIC Process",
		"group switch web":      "",
		"group switch --to":     "n1 n2 n3",
		"events --severity":     "information warning error critical",
		"simulate --fail":       "n1 n2 n3",
		"resource list --group": "db web",
	} {
		args := append([]string{"__complete", "--api", s.Socket}, append(strings.Fields(line), "")...)
		got := strings.Fields(strings.Split(holdfast.Run(t, args...), ":4")[0])
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %q, want %q", line, got, want)
		}
	}
	if got := holdfast.Run(t, "completion", "bash"); !strings.Contains(got, "exit 0") {
		t.Error(got)
	}
}

// The examples of the manual are right.
func TestManualExamples(t *testing.T) {
	text, err := os.ReadFile("../../docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllSubmatch(text, -1)
	if len(blocks) < 3 {
		t.Fatalf("only %d examples", len(blocks))
	}
	var base = []byte(nil)
	for i, b := range blocks {
		docs := config.Parse(config.File{Name: fmt.Sprintf("example %d", i+1), Text: b[1]})
		var on = config.Parse(config.File{Name: "example 1", Text: base}).Configuration()
		if i == 0 {
			on, base = nil, b[1]
		}
		for _, f := range docs.Check(on, catalog.Types(), false, catalog.Check) {
			t.Error(f)
		}
	}
	timeline, err := os.ReadFile("../cluster/timers/testdata/timeline.txt")
	if err != nil {
		t.Fatal(err)
	}
	if first, _, _ := strings.Cut(string(timeline), "\n\npeerinact 300ms"); !strings.Contains(string(text), first) {
		t.Error("docs/reference/configuration.md does not show the timeline of internal/cluster/timers")
	}
}
