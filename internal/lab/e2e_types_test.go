package lab

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/retry"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

func (s *site) applyText(node, text string) {
	s.t.Helper()
	file := filepath.Join(s.t.TempDir(), "groups.yaml")
	s.must(os.WriteFile(file, []byte(text), 0o600))
	s.cli(node, "apply", "-f", file)
}

// awaitResource waits until a resource has a state on a node, with these words in its message.
func (s *site) awaitResource(node, group, name string, state v1.ResourceState, words string) {
	s.t.Helper()
	for {
		out := s.cli(node, "resource", "show", name)
		for line := range strings.Lines(strings.ToUpper(out)) {
			if f := strings.Fields(line); len(f) > 1 && f[0] == strings.ToUpper(node) &&
				"RESOURCE_STATE_"+f[1] == state.String() && strings.Contains(line, strings.ToUpper(words)) {
				return
			}
		}
		if retry.Sleep(s.ctx, 100*time.Millisecond) != nil {
			testkit.TimedOut(s.t, "%s of %s is not %s on %s with %q:\n%s", name, group, state, node, words, out)
		}
	}
}

// The types that watch parts of the cluster follow the loss of those parts.
func TestClusterPartsAsResources(t *testing.T) {
	r := newReader(t, Options{Nodes: 2, Arbiters: 1})
	const online, faulted = v1.ResourceState_RESOURCE_STATE_ONLINE, v1.ResourceState_RESOURCE_STATE_FAULTED
	r.applyText("n1", `
kind: Group
name: parts
parallel: true
systemList: [n1, n2]
resources:
- {name: points, type: CoordPoint, critical: false, limits: {monitorInterval: 1s, offlineMonitorInterval: 1s}}
- {name: mail, type: NotifierMngr, critical: false, limits: {monitorInterval: 1s, offlineMonitorInterval: 1s}}
`)
	r.awaitResource("n1", "parts", "mail", faulted, "has no notifiers")
	r.must(r.AddPoints(r.ctx))
	r.awaitResource("n1", "parts", "points", online, "")
	_, err := r.Kill(r.Arbiters()[0])
	r.must(err)
	r.awaitResource("n1", "parts", "points", faulted, "")
	r.must(r.Start(r.Arbiters()[0]))
	r.awaitResource("n1", "parts", "points", online, "")
}

// The other cluster of a RemoteGroup is this one, reached as any other is: by TLS, with the certificate of a user.
func TestRemoteGroup(t *testing.T) {
	r := newReader(t, Options{Nodes: 2})
	const online, offline = v1.ResourceState_RESOURCE_STATE_ONLINE, v1.ResourceState_RESOURCE_STATE_OFFLINE
	r.cli("n1", "user", "add", "neighbour", "--role", "operator")
	r.cli("n1", "cluster", "client", "neighbour", "--authority", filepath.Join(r.Dir(), "authority"), "--out",
		r.home+"/key")
	r.applyText("n1", fmt.Sprintf(`
kind: Group
name: far
systemList: [n2]
resources: [{name: file, type: FileOnOff, attributes: {PathName: %[1]s/file}}]
---
kind: Group
name: near
systemList: [n1, n2]
autoFailOver: 0
resources:
- name: remote
  type: RemoteGroup
  attributes: {IpAddress: "%[2]s:1 %[2]s:7946", GroupName: far, CredentialsDir: %[1]s/key, ControlMode: OnOff}
  limits: {monitorInterval: 1s}
`, r.home, r.rec.Plan.Nodes[1].Ports[0].Address.Addr()))
	r.awaitProbed("n2", "far") // until n2 has heard of the resource, it can't show it
	r.awaitResource("n2", "far", "file", offline, "")
	for _, node := range r.Nodes() {
		r.awaitResource(node, "near", "remote", offline, "")
	}
	r.cli("n1", "group", "online", "near", "--node", "n1")
	r.awaitResource("n2", "far", "file", online, "")
	r.cli("n1", "group", "offline", "near")
	r.awaitResource("n2", "far", "file", offline, "")
	r.cli("n1", "group", "online", "near", "--node", "n1")
	r.cli("n1", "group", "offline", "far")
	r.awaitResource("n1", "near", "remote", v1.ResourceState_RESOURCE_STATE_FAULTED,
		"is not online in the other cluster")
}
