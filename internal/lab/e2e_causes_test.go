package lab

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// A firewall passes only one of the two protocols.
func TestFirewallIsNamed(t *testing.T) {
	s := newSite(t, Options{})
	blocked := s.other(s.steady())
	rule := func(verb, protocol string) {
		_, err := s.Output(s.ctx, blocked, "ip", "rule", verb, "ipproto", protocol, "dport", "7946", "blackhole")
		s.must(err)
	}
	rule("add", "tcp")
	_, _, err := s.KillProcesses(blocked, isDaemon("clusterd")) // sooner than its connections time out
	s.must(err)
	s.awaitCause(blocked, "pass TCP port 7946")
	rule("del", "tcp")
	rule("add", "udp")
	s.awaitCause(s.other(blocked), "pass UDP port 7946")
}

// awaitCause in quorum show, which fails until the daemon listens.
func (s *site) awaitCause(node, want string) {
	s.t.Helper()
	for {
		out, _ := s.Output(s.ctx, node, s.rec.Binary, "quorum", "show")
		if strings.Contains(string(out), want) {
			return
		}
		if retry.Sleep(s.ctx, 300*time.Millisecond) != nil {
			testkit.TimedOut(s.t, "%s does not say %q:\n%s", node, want, out)
		}
	}
}

// Of two nodes only the one that died first is started.
func TestNodeThatWasLeftBehindSaysSo(t *testing.T) {
	s := newPointSite(t, Options{Nodes: 2, Arbiters: 1})
	first := s.whole()
	last := s.other(first)
	at, err := s.Kill(first)
	s.must(err)
	s.outage(at, first)
	_, err = s.Kill(last)
	s.must(err)
	s.must(s.Start(first))
	s.awaitCause(first, "must not go on alone: start or reconnect "+last)
}

// A stopped node still has the service's address.
func TestLeftoverAddressIsNamed(t *testing.T) {
	s := newSite(t, Options{})
	s.cli("n1", "group", "offline", defaultGroup)
	s.cli("n1", "node", "stop", "n3")
	p, err := s.rec.Plan.node("n3")
	s.must(err)
	address := s.rec.Plan.service().Addr().String() + "/24"
	for hasProgram(p, isDaemon("guard")) { // it removes the address as it ends
		s.pause(20 * time.Millisecond)
	}
	_, err = s.Output(s.ctx, "n3", "ip", "address", "add", address, "dev", "eth0")
	s.must(err)
	s.cli("n1", "group", "online", defaultGroup, "--no-wait")
	s.awaitCLI("n1", "ip address del "+address+" dev CARD on "+p.Ports[0].Address.Addr().String(), "events")
}
