package cli

import (
	"context"
	"fmt"
	"io"
	"log"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// holdfast has all commands. Tests that need those of only one package are in that package.
var holdfast = withMore()

// clusterFile is the configuration of the site that most tests use.
const clusterFile = "../dev/clitest/testdata/cluster.yaml"

func withMore(more ...*cobra.Command) clitest.Program {
	return func(ctx context.Context, s kit.Streams, args []string) int { return Main(ctx, s, args, more...) }
}

// troubled gives the cluster a link that is down, a fault, an operation and a frozen node.
func troubled(s *statepb.State, l *api.Local) {
	for _, p := range l.Peers.Peers {
		if p.GetNode() == "n3" {
			p.Links[0], p.State = guardpb.LinkState_LINK_STATE_DOWN, guardpb.LinkState_LINK_STATE_JEOPARDY
		}
	}
	var links []*guardpb.LinkStats
	for _, k := range l.Links {
		if k.GetNode() == "n3" && k.GetLink() == "net1" {
			k = &guardpb.LinkStats{Node: "n3", Link: "net1", State: guardpb.LinkState_LINK_STATE_DOWN, SinceHeard: durationpb.New(4200 * time.Millisecond), Forged: 3, Replayed: 1}
		}
		links = append(links, k)
	}
	l.Links = links
	s.Nodes["n2"].Frozen = true
	on := s.GroupStatus["db"].Nodes["n2"]
	on.Faulted = true
	on.Resources["db-server"] = &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Message: "process 812 was killed by signal 9", Restarts: 2, ChangedMs: 1_700_000_000_000,
		MonitorAverageMs: 120, MonitorLongestMs: 4500}
	on.Want = v1.Want_WANT_OFFLINE
	s.GroupStatus["db"].Instances[""].NoTarget = true
	s.Operations = append(s.Operations, &v1.Operation{Id: 7, Kind: v1.OperationKind_OPERATION_KIND_GROUP_SWITCH, Group: "web", Node: "n2",
		State: v1.OperationState_OPERATION_STATE_RUNNING, Message: "web is going offline on n1", StartedMs: 1_700_000_000_000})
	s.NextOperation = 7
	l.Conditions = []api.Condition{{Code: "no-realtime", Warning: true, Message: "heartbeats run without real-time priority: not permitted"}}
}

func TestReads(t *testing.T) {
	s := holdfast.NewSite(t)
	for _, c := range []string{
		"status", "cluster show", "node list", "node show n2", "link list", "group list", "group show web", "resource list", "resource list --group db",
		"resource show web-ip", "type list", "type show IP", "export", "events", "events --severity warning", "events --since #1",
	} {
		clitest.Golden(t, "well/"+strings.ReplaceAll(c, " ", "_"), "$ holdfast "+c+"\n"+s.Run(t, strings.Fields(c)...))
	}
	s.Change(troubled)
	for _, c := range []string{
		"status", "node list", "link list", "group list", "group show db", "resource show db-server", "operation show 7",
		"status -o json", "status -o yaml", "link list -o json", "group show db -o json", "node list -o json", "cluster show -o json",
		"resource list -o json", "type list -o json", "events -o json", "export -o json", "operation show 7 -o json",
	} {
		clitest.Golden(t, "troubled/"+strings.ReplaceAll(c, " ", "_"),
			"$ holdfast "+c+"\n"+s.Run(t, strings.Fields(c)...))
	}
	s.Change(func(_ *statepb.State, l *api.Local) {
		l.Leader, l.Lease = "", api.Lease{Reason: "n2 and n3 silent for 1.2s", Stopped: true}
	})
	for _, c := range []string{"status", "group list", "group online web", "group online web -o json"} {
		clitest.Golden(t, "noquorum/"+strings.ReplaceAll(c, " ", "_"),
			"$ holdfast "+c+"\n"+s.Run(t, strings.Fields(c)...))
	}
}

// C2: every machine output begins with its schema.
func TestSchemaFirst(t *testing.T) {
	s := holdfast.NewSite(t)
	for _, c := range []string{"status", "cluster show", "node list", "node show n1", "link list", "group list", "group show web", "resource list",
		"resource show web-ip", "type list", "type show IP", "events", "explain group web", "simulate --fail n1",
		"export", "diff -f " + clusterFile} {
		out := s.Run(t, append(strings.Fields(c), "-o", "json")...)
		if !strings.HasPrefix(out, "{\n  \"schema\": \"") || !strings.HasSuffix(out, "exit 0\n") {
			t.Errorf("%s -o json:\n%s", c, out)
		}
	}
}

func TestRefusalsAndMistakes(t *testing.T) {
	s := holdfast.NewSite(t)
	var b strings.Builder
	for _, c := range []string{
		"grup list", "group lst", "group online", "group list extra", "status -o xml", "status --nodes", "node silence n1", "node silence n1 --for 1h",
		"group online wep", "group switch web --to n9", "group switch web --to n3", "resource online web-nic", "resource show wep-ip", "node stop n7", "type show Ip",
		"operation show x", "operation show 99", "events --since yesterday", "events --severity bad", "simulate", "simulate --fail n9", "simulate --online web@n9",
		"cluster set", "cluster set --peerinact 100ms", "cluster set --heartbeat fast", "cluster set --heartbeat 500ms", "cluster set --seed-nodes many",
		"cluster set --peerinact 2s --base-revision 99", "apply", "apply -f testdata/none.yaml",
		"diff -f " + clusterFile + " -o table extra",
		"--api ftp://x status", "--api https://localhost:1 status", "--api /nowhere/api.sock status",
		"cluster init -f " + clusterFile,
	} {
		fmt.Fprintf(&b, "$ holdfast %s\n%s\n", c, s.Run(t, strings.Fields(c)...))
	}
	clitest.Golden(t, "refusals", b.String())
}

func TestChanges(t *testing.T) {
	s := holdfast.NewSite(t)
	var b strings.Builder
	do := func(c string) {
		fmt.Fprintf(&b, "$ holdfast %s\n%s\n", c, s.Run(t, strings.Fields(c)...))
	}
	do("node freeze n2")
	do("node unfreeze n2")
	do("group freeze web")
	do("group unfreeze web")
	do("group clear web")
	do("group clear web --on n1")
	do("group flush db")
	do("resource probe web-ip")
	do("resource clear web-ip --on n1")
	do("node silence n2 --for 20s")
	do("cluster set --peerinact 300ms --seed-nodes 3")
	do("cluster set --peerinact default")
	do("group switch web --to n2 --no-wait")
	do("group switch web --no-wait -o json")
	clitest.Golden(t, "changes", b.String())
	st, err := s.State(t.Context())
	if err != nil || len(st.GetOperations()) != 2 || st.GetCluster().GetSeedNodes() != 3 {
		t.Errorf("state afterwards: %v, %v", st.GetOperations(), err)
	}
}

func durationOf(d time.Duration) *durationpb.Duration { return durationpb.New(d) }

// quiet is a log for what is expected to go wrong.
func quiet() *log.Logger { return log.New(io.Discard, "", 0) }
