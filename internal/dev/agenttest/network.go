package agenttest

import (
	"errors"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// InNetwork runs the calling test in a child process with a network namespace of its own, which has eth0, a link to the
// peer's eth0 in a second namespace. It returns true in the child.
func InNetwork(t *testing.T) bool {
	t.Helper()
	return InNamespaces(t, syscall.CLONE_NEWNET)
}

// InNamespaces runs the calling test in a child process with namespaces of its own. It returns true in the child.
func InNamespaces(t *testing.T, flags uintptr) bool {
	t.Helper()
	const inside = "HOLDFAST_TEST_INSIDE"
	if os.Getenv(inside) == t.Name() {
		return true
	}
	if os.Geteuid() != 0 {
		t.Skip("namespaces need root")
	}
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"-test.run=^" + t.Name() + "$", "-test.v"}
	cmd := exec.CommandContext(t.Context(), exe, args...)
	cmd.Env = append(os.Environ(), inside+"="+t.Name())
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: flags, Pdeathsig: syscall.SIGKILL}
	runtime.LockOSThread() // Pdeathsig is about the thread
	defer runtime.UnlockOSThread()
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: "+t.Name()) {
		t.Fatalf("%v\n%s", err, out)
	}
	return false
}

// Peer is the machine at the other end of eth0.
type Peer struct {
	T   *testing.T
	Ns  netns.NsHandle
	Nl  *netlink.Handle
	Far netlink.Link
	Fd  int
}

func NewPeer(t *testing.T) *Peer {
	t.Helper()
	runtime.LockOSThread()
	own := Must(netns.Get())
	other := Must(netns.New())
	if err := netns.Set(own); err != nil {
		t.Fatal(err)
	}
	runtime.UnlockOSThread()
	p := &Peer{T: t, Ns: other, Nl: Must(netlink.NewHandleAt(other))}
	veth := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "eth0"}, PeerName: "eth0",
		PeerNamespace: netlink.NsFd(other)}
	if err := netlink.LinkAdd(veth); err != nil {
		t.Fatal(err)
	}
	p.Far = Must(p.Nl.LinkByName("eth0"))
	p.Set(true)
	if err := netlink.LinkSetUp(Must(netlink.LinkByName("eth0"))); err != nil {
		t.Fatal(err)
	}
	p.Within(func() {
		const allProtocols = unix.ETH_P_ALL << 8 // in the network's byte order
		p.Fd = Must(unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, allProtocols))
	})
	Until(t, "both ends have a carrier", func() bool {
		near := Must(netlink.LinkByName("eth0")).Attrs().RawFlags
		far := Must(p.Nl.LinkByName("eth0")).Attrs().RawFlags
		return near&far&unix.IFF_RUNNING != 0
	})
	return p
}

func (p *Peer) Within(do func()) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	own := Must(netns.Get())
	defer own.Close()
	if err := netns.Set(p.Ns); err != nil {
		p.T.Fatal(err)
	}
	do()
	if err := netns.Set(own); err != nil {
		p.T.Fatal(err)
	}
}

func (p *Peer) Set(up bool) {
	p.T.Helper()
	err := p.Nl.LinkSetDown(p.Far)
	if up {
		err = p.Nl.LinkSetUp(p.Far)
	}
	if err != nil {
		p.T.Fatal(err)
	}
}

// Frame waits for the next frame from the other side that is wanted.
func (p *Peer) Frame(wanted func(b []byte) bool) []byte {
	p.T.Helper()
	end := time.Now().Add(time.Minute)
	for time.Now().Before(end) {
		buf := make([]byte, 2048)
		n, _, err := unix.Recvfrom(p.Fd, buf, 0)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			p.T.Fatal(err)
		}
		if wanted(buf[:n]) {
			return buf[:n]
		}
	}
	p.T.Fatal("no such frame came")
	return nil
}
