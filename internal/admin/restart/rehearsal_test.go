package restart

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
)

// No autoStartList brings the parallel groups back to a node that joins.
const pairAndEach = `
kind: Cluster
name: shop
---
{kind: Node, name: n1, links: [{name: a, address: "192.0.2.1:7946"}]}
---
{kind: Node, name: n2, links: [{name: a, address: "192.0.2.2:7946"}]}
---
{kind: Node, name: n3, links: [{name: a, address: "192.0.2.3:7946"}]}
---
kind: Group
name: pair
systemList: [n1, n2]
resources: [{name: one, type: Process, attributes: {PathName: /bin/one}}]
---
kind: Group
name: each
parallel: true
systemList: [n1, n2, n3]
resources: [{name: all, type: Process, attributes: {PathName: /bin/all}}]
---
kind: Group
name: above
parallel: true
systemList: [n1, n2, n3]
dependsOn: [{group: each}]
resources: [{name: top, type: Process, attributes: {PathName: /bin/top}}]
`

// The real planner judges the turns.
func TestRehearsal(t *testing.T) {
	site := clitest.With(nil).SiteOf(t, []byte(pairAndEach), clitest.SomeTypes())
	site.Change(func(s *statepb.State, _ *api.Local) {
		apifake.Runs(s, "pair", "n2")
		apifake.Runs(s, "each", "n1", "n2", "n3")
		apifake.Runs(s, "above", "n1", "n2", "n3")
	})
	t.Setenv("HOLDFAST_API", site.Socket)
	client, err := (&kit.App{}).Dial()
	if err != nil {
		t.Fatal(err)
	}
	if why := rehearse(t.Context(), client.Ask, "n3", "n2", "n1"); len(why) > 0 {
		t.Errorf("an upgrade that stops nothing is refused: %q", why)
	}

	if err := operation.Tell(t.Context(), client.Ask, &v1.FreezeNodeRequest{Node: "n2"}); err != nil {
		t.Fatal(err)
	}
	why := strings.Join(rehearse(t.Context(), client.Ask, "n2"), "\n")
	if !strings.Contains(why, "group each would not start again") || !strings.Contains(why, "frozen") {
		t.Errorf("nothing starts on a frozen node, and the rehearsal says:\n%s", why)
	}
	why = strings.Join(rehearse(t.Context(), client.Ask, "n2", "n1"), "\n")
	if !strings.Contains(why, "group pair would stop") {
		t.Errorf("pair can't return to its frozen node, and the rehearsal says:\n%s", why)
	}
}
