package restart

import (
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
	"github.com/holdfast-ha/holdfast/internal/node/api"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/upgrade"
)

// No autoStartList brings "each" back to a node that joins.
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
`

// The real planner judges the turns.
func TestRehearsal(t *testing.T) {
	site := clitest.With(nil).SiteOf(t, []byte(pairAndEach), clitest.SomeTypes())
	site.Change(func(s *statepb.State, _ *api.Local) {
		apifake.Runs(s, "pair", "n2")
		apifake.Runs(s, "each", "n1", "n2", "n3")
	})
	t.Setenv("HOLDFAST_API", site.Socket)
	client, err := (&kit.App{}).Dial()
	if err != nil {
		t.Fatal(err)
	}
	c := &clusterRun{Session: admin.Session{Cluster: client.Ask}}
	turns := []upgrade.Machine{{Name: "n3"}, {Name: "n2"}, {Name: "n1"}, {Name: "arb1", Instance: "instance"}}
	if why := c.rehearse(t.Context(), turns); len(why) > 0 {
		t.Errorf("an upgrade that stops nothing is refused: %q", why)
	}

	if err := operation.Tell(t.Context(), client.Ask, &v1.FreezeNodeRequest{Node: "n2"}); err != nil {
		t.Fatal(err)
	}
	if why := c.rehearse(t.Context(), turns); len(why) != 1 || !strings.HasPrefix(why[0], "group pair would stop") {
		t.Errorf("pair can't return to its frozen node, and the rehearsal says %q", why)
	}
}
