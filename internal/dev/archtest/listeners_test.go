package archtest

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// listeners has each file of the product that accepts callers from the network, and the test that shows it wrong
// credentials. In brackets stands why it needs none.
var listeners = map[string]string{
	"cluster/arbiter/arbiterd/conn.go":   "TestRevokedNode",
	"cluster/arbiter/arbiterd/looks.go":  "TestRevokedNode",
	"cluster/arbiter/arbiterd/server.go": "TestWhoMayAsk",
	"cluster/peer/incoming.go":           "TestListenersJudgeAlike",
	"cluster/peer/socket.go":             "TestListenersJudgeAlike",
	"node/dlmd/formerport.go":            "TestRevokedPeer",
	"node/dlmd/peers.go":                 "TestRevokedPeer",
	"node/fsd/server.go":                 "TestListenersJudgeAlike",
	"node/sitenet/sitenet.go":            "TestReplacedKeyIsRefused",
	"node/vold/peers.go":                 "TestListenersJudgeAlike",
	"node/vold/sites.go":                 "TestReplacedSiteKey",
	"volume/serve/negotiate.go":          "TestListenersJudgeAlike",
	"volume/serve/server.go":             "TestListenersJudgeAlike",
	"volume/sitelink/listen.go":          "TestChainsOfKeys",
	"volume/sitelink/ports.go":           "TestChainsOfKeys",

	"cli/clustercmd/monitoring.go":          "(metrics are public, and on loopback unless a person says otherwise)",
	"cluster/arbiter/arbiterbench/bench.go": "(it looks for a free port)",
	"group/agents/network/probe.go":         "(it says ok to a load balancer, and to everybody else)",
	"group/agents/server/apache.go":         "(it looks for a free port)",
	"guest/virt/hostdevices.go":             "(it looks for a free port)",
	"group/host/drillport.go":               "(it looks for a free port)",
	"node/setup/preflight.go":               "(it tries the ports before there is a cluster)",
}

var listens = regexp.MustCompile(
	`net\.Listen(Packet|TCP|UDP|Config)\b|net\.Listen\(([^"]|"tcp)|ListenAndServe|tls\.(Server|Listen|NewListener)\b`)

func TestListenersAreTested(t *testing.T) {
	all := sources(t)
	found := 0
	for _, s := range all {
		if s.test || within(s.dir(), "internal/lab") || within(s.dir(), "internal/dev") || !listens.Match(s.raw) {
			continue
		}
		found++
		test := listeners[strings.TrimPrefix(s.path, "internal/")]
		hasIt := func(s *source) bool { return s.test && bytes.Contains(s.raw, []byte("\nfunc "+test+"(t ")) }
		if !strings.HasPrefix(test, "(") && (test == "" || !slices.ContainsFunc(all, hasIt)) {
			t.Errorf("%s listens: have identity.Judge and identity.Gate guard it, add it to the doors of "+
				"TestListenersJudgeAlike, and name that test here", s.path)
		}
	}
	if found != len(listeners) {
		t.Errorf("%d files listen, and %d are listed", found, len(listeners))
	}
}
