//go:build machines

package installtest

import (
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const systemPage = "upgrade-system.md"

func TestUpgradeOfDebian(t *testing.T) {
	s := newSite(t, debian12)
	s.patience = 10 * time.Minute
	s.follow("install.md", "Install", "Two nodes and an arbiter")
	s.relax()
	s.follow(firstService, "Make the database")
	password := regexp.MustCompile(`postgresql://shop:(\w+)@`).FindStringSubmatch(strings.Join(s.clipboard, " "))[1]
	s.n3.run("umask 077; echo '*:*:shop:shop:" + password + "' >.pgpass")
	load := s.startLoad()

	s.n2.upgradeDebian()
	s.follow(systemPage, "Bring it back")
	load.goesOn()

	t.Log("while the systems differ, the new one takes over from a node that loses its power")
	s.n1.await("holdfast status", "healthy: …")
	s.n1.do(&step{command: "poweroff -f --no-sync"})
	load.goesOn()
	s.n1.powerOn()
	s.n2.await("holdfast status", "healthy: …")

	t.Log("the second node has the service when its turn comes")
	s.n2.run("holdfast group switch shop --to n1")
	s.n1.upgradeDebian()
	s.n1.run("systemctl enable --now holdfast")
	s.n1.await("holdfast status", "healthy: …")
	load.goesOn()

	t.Log("the database follows")
	s.n1.run("holdfast service upgrade shop --to 17 --yes; holdfast service test shop")
	s.n3.await(psql+"-c 'SHOW server_version'", "17.…")
	load.verify()

	t.Log("the arbiter comes last, and breaks a tie afterwards")
	s.n3.useMirror()
	s.n3.run("sed -i s/bookworm/trixie/g /etc/apt/sources.list; apt-get update; apt-get -y full-upgrade")
	s.n3.do(&step{command: "reboot"})
	s.n3.powerOn()
	s.n1.await("holdfast status", "healthy: …")
	s.n2.do(&step{command: "poweroff -f --no-sync"})
	s.n3.await(psql + "-c 'INSERT INTO ledger DEFAULT VALUES'")
}

// upgradeDebian types on this node what the page types on n2, and removes what apt thinks is no longer needed.
func (m *machine) upgradeDebian() {
	m.useMirror()
	for _, step := range steps(m.t, systemPage, "The first node") {
		step.command = strings.ReplaceAll(step.command, "n2", m.name)
		m.do(step)
	}
	m.powerOn()
	m.run("apt-get -y autoremove; . /etc/os-release; echo $VERSION_ID", "13")
}

// useMirror lets apt reach the host's mirror of Debian, through a port of the machine itself. That lasts until the
// machine goes down.
func (m *machine) useMirror() {
	const find = `apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Label: Debian' | head -1`
	mirror, err := url.Parse(onHost(m.t, find))
	check(m.t, err)
	port := m.listen()
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(mirror) }}
	server := &http.Server{Handler: proxy}
	go func() { _ = server.Serve(port) }()
	m.t.Cleanup(func() { _ = server.Close() })
	m.run("echo deb http://" + port.Addr().String() + " bookworm main >/etc/apt/sources.list")
}

// listen on the machine's loopback. The thread returns to the host's network, and must live on: a machine dies with
// the thread that has booted it.
func (m *machine) listen() net.Listener {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	own, err := os.Open("/proc/thread-self/ns/net")
	check(m.t, err)
	defer own.Close()
	network, err := os.Open(filepath.Join("/proc", m.hardware.(*namespaces).pid(), "ns/net"))
	check(m.t, err)
	defer network.Close()
	check(m.t, unix.Setns(int(network.Fd()), unix.CLONE_NEWNET))
	port, err := net.Listen("tcp", "127.0.0.1:0")
	check(m.t, unix.Setns(int(own.Fd()), unix.CLONE_NEWNET))
	check(m.t, err)
	return port
}
