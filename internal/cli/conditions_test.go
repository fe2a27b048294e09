package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

func TestConditionsAndPromises(t *testing.T) {
	s := holdfast.NewSite(t)
	var b strings.Builder
	do := func(line string) { fmt.Fprintf(&b, "$ holdfast %s\n%s\n", line, s.Run(t, strings.Fields(line)...)) }
	s.Change(troubled)
	do("condition acknowledge link-down")
	s.Change(func(st *statepb.State, _ *api.Local) { st.Protocol = state.HealthProtocol })
	do("condition acknowledge link")
	do("condition acknowledge link-down --for 9999h")
	do("condition acknowledge link-down --reason ordered")
	do("status --promises")
	do("status --check")
	do("condition acknowledge link-down/net1/n3 --for 0")
	do("condition list")
	testkit.Golden(t, "testdata/conditions.golden", b.String())
}
