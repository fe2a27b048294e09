package restart

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	_ "github.com/holdfast-ha/holdfast/internal/dev/fixedseed"
	"github.com/holdfast-ha/holdfast/internal/node/upgrade"
)

// A room has three nodes and an arbiter that all need an upgrade. The command runs on n1, which has the only group.
type room struct {
	reports map[string]*upgrade.Report
	// trouble is what the next turn of a machine ends with, and refuses what its check does.
	trouble, refuses map[string]error
	// The status is not healthy, the arbiter does not answer, or a group can't leave the last node.
	sick, cutOff, stuck bool
	// holdsTurn is the node whose signal is up.
	holdsTurn string
	// turns lists the machines in the order in which they began.
	turns []string
	// afterTurn is called when one has succeeded.
	afterTurn func(name string)
}

var nodes = []string{"n1", "n2", "n3"}

func newRoom() *room {
	r := &room{trouble: map[string]error{}, refuses: map[string]error{}, afterTurn: func(string) {}}
	r.reports = map[string]*upgrade.Report{
		"arb1": {Version: "2", Arbiter: "instance", ArbiterClusters: 1, Outdated: []string{"arbiter"}},
	}
	for _, n := range nodes {
		r.reports[n] = &upgrade.Report{Version: "2", Node: n, Cluster: "c", NodeRuns: true, Outdated: []string{"guard"}}
	}
	return r
}

func (r *room) ask(_ context.Context, _, answer proto.Message) error {
	if !r.reports["n1"].NodeRuns {
		return errors.New("n1 does not answer")
	}
	switch m := answer.(type) {
	case *v1.StatusResponse:
		m.Nodes = []*v1.NodeInfo{{Name: "n1", Groups: []string{"db"}}, {Name: "n2"}, {Name: "n3"}}
		m.Health = v1.Health_HEALTH_HEALTHY
		if r.sick {
			m.Health, m.Verdict = v1.Health_HEALTH_DEGRADED, "degraded"
		}
	case *v1.TryPointResponse:
		m.Problem = human.Either(r.cutOff, "no answer", "")
	case *v1.ListSignalsResponse:
		up := &v1.SignalOnNode{Node: r.holdsTurn, State: v1.SignalState_SIGNAL_STATE_UP}
		m.Signals = []*v1.SignalInfo{{Name: upgradeSignal, Nodes: []*v1.SignalOnNode{up}}}
	case *v1.SimulateResponse:
		move := &v1.SimulatedGroup{Group: "db", Before: "n1", After: human.Either(r.stuck, "", "n2")}
		m.Steps = []*v1.SimulatedStep{{Step: "n1 stops", Moves: []*v1.SimulatedGroup{move}}}
	case *v1.ShowQuorumResponse:
		server := &v1.ArbiterPoint{Address: "[fd00::9]:7947", Instance: "instance"}
		arbiter := &v1.CoordinationPoint_Arbiter{Arbiter: server}
		disk := &v1.CoordinationPoint_LockDisk{LockDisk: &v1.LockDiskPoint{}}
		m.Points = []*v1.PointInfo{{Point: &v1.CoordinationPoint{Name: "arb1", Kind: arbiter}},
			{Point: &v1.CoordinationPoint{Name: "disk", Kind: disk}}}
	}
	return nil
}

func (r *room) report(_ context.Context, m upgrade.Machine) (upgrade.Report, error) {
	if r.reports[m.Name] == nil {
		return upgrade.Report{}, errors.New("can't log in")
	}
	return *r.reports[m.Name], nil
}

func (r *room) upgrade(_ context.Context, m upgrade.Machine, _ io.Writer, flags ...string) error {
	if slices.Contains(flags, "--check") {
		return r.refuses[m.Name]
	}
	r.turns = append(r.turns, m.Name)
	report, err := r.reports[m.Name], r.trouble[m.Name]
	delete(r.trouble, m.Name)
	report.Unfinished = err != nil
	if m.IsArbiter() {
		report.Arbiter = human.Either(err == nil, "instance", "")
	} else {
		report.NodeRuns = err == nil
	}
	if err == nil {
		r.holdsTurn = ""
		report.Outdated = nil
		r.afterTurn(m.Name)
	}
	return err
}

type noProgress struct{}

func (noProgress) Show(string) {}
func (noProgress) End()        {}

// run the command, and return all that it says.
func (r *room) run(o ClusterOptions) (string, error) {
	var out strings.Builder
	o.Version, o.Timeout = "2", time.Nanosecond
	session := admin.Session{Cluster: r.ask, Out: &out, Progress: noProgress{}}
	c := &clusterRun{Session: session, ClusterOptions: o, fleet: r, own: *r.reports["n1"]}
	err := c.steps(context.Background())
	if err != nil {
		f := failure.Of(err)
		fmt.Fprintln(&out, f.Code, f.Message, f.Faults)
	}
	return out.String(), err
}

func TestWholeCluster(t *testing.T) {
	failed := errors.New("it has failed")
	for _, c := range []struct {
		name    string
		prepare func(*room, *ClusterOptions)
		turns   string
		says    string
		fails   bool
	}{
		{"idle nodes first, and the arbiter last", func(*room, *ClusterOptions) {},
			"n2 n3 n1 arb1", "n1, n2, n3 and arb1 run 2\n", false},
		{"a check", func(_ *room, o *ClusterOptions) { o.Check = true }, "", "nothing was changed", false},
		{"a failure", func(r *room, _ *ClusterOptions) { r.trouble["n3"] = failed },
			"n2 n3", "stopped at n3: it has failed; not begun: n1, arb1", true},
		{"a lost connection", func(r *room, _ *ClusterOptions) { r.trouble["n2"] = errCutOff },
			"n2", errcode.Unknown, true},
		{"the last node could not leave", func(r *room, _ *ClusterOptions) { r.refuses["n1"] = failed },
			"", "n1: it has failed", true},
		{"no login", func(r *room, _ *ClusterOptions) { delete(r.reports, "arb1") }, "", "arb1: can't log in", true},
		{"another package", func(r *room, _ *ClusterOptions) { r.reports["n3"].Version = "3" },
			"", "n3 has 3 installed", true},
		{"a namesake", func(r *room, _ *ClusterOptions) { r.reports["n3"].Cluster = "other" },
			"", "not that node of this cluster", true},
		{"another arbiter", func(r *room, _ *ClusterOptions) { r.reports["arb1"].Arbiter = "other" },
			"", "arb1 does not run", true},
		{"a stopped node", func(r *room, _ *ClusterOptions) { r.reports["n2"].NodeRuns = false },
			"", "n2 is stopped", true},
		{"another upgrade", func(r *room, _ *ClusterOptions) { r.reports["n2"].Busy = true }, "", "wait for it", true},
		{"a shared arbiter", func(r *room, _ *ClusterOptions) { r.reports["arb1"].ArbiterClusters = 2 },
			"", "--skip arb1", true},
		{"a skipped arbiter", func(r *room, o *ClusterOptions) {
			delete(r.reports, "arb1")
			o.Skip = []string{"arb1"}
		}, "n2 n3 n1", "run 2; skipped: arb1", false},
		{"a mistyped name", func(_ *room, o *ClusterOptions) { o.Skip = []string{"arb"} }, "", errcode.NotFound, true},
		{"the cluster needs its arbiter", func(r *room, _ *ClusterOptions) {
			r.afterTurn = func(name string) { r.sick = name == "n1" }
		}, "n2 n3 n1", "stopped at arb1", true},
		{"the cluster does not get its arbiter back", func(r *room, _ *ClusterOptions) {
			r.afterTurn = func(name string) { r.sick = name == "arb1" }
		}, "n2 n3 n1 arb1", "degraded", true},
		{"the status has not yet noticed that", func(r *room, _ *ClusterOptions) {
			r.afterTurn = func(name string) { r.cutOff = name == "arb1" }
		}, "n2 n3 n1 arb1", "can't use the point arb1: no answer", true},
		{"another node has lost the arbiter", func(r *room, _ *ClusterOptions) {
			r.reports["n3"].Trouble = []string{"can't use it"}
		}, "", "n3 can't use it", true},
		{"a later turn would stop a group", func(r *room, _ *ClusterOptions) { r.stuck = true },
			"", "group db would stop when n1 stops", true},
		{"a reboot has upgraded a node in its turn", func(r *room, _ *ClusterOptions) {
			r.reports["n3"].Outdated, r.holdsTurn = nil, "n3"
		}, "n3 n2 n1 arb1", "run 2", false},
		{"this node is in its turn", func(r *room, _ *ClusterOptions) {
			r.reports["n1"].Busy, r.reports["n1"].NodeRuns = true, false
		}, "", "an upgrade runs on this machine", true},
		{"a package is installed meanwhile", func(r *room, _ *ClusterOptions) {
			r.afterTurn = func(string) { r.reports["n2"].Outdated = []string{"guard"} }
		}, "n2 n3 n1 arb1", "n2 still needs an upgrade", true},
	} {
		r, o := newRoom(), ClusterOptions{}
		c.prepare(r, &o)
		said, err := r.run(o)
		turns := strings.Join(r.turns, " ")
		if turns != c.turns || (err != nil) != c.fails || !strings.Contains(said, c.says) {
			t.Errorf("%s: the turns are %q, and the command says:\n%s", c.name, turns, said)
		}
	}
}

// Whichever machines fail, repeating the command ends the upgrade. No machine begins while another one is down.
func TestRepeatingEndsTheUpgrade(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := newRoom()
		failing := rapid.SliceOfDistinct(rapid.SampledFrom(append(nodes, "arb1")), rapid.ID).Draw(t, "failing")
		for _, name := range failing {
			r.trouble[name] = errors.New("it has failed")
		}
		for range failing {
			if _, err := r.run(ClusterOptions{}); err == nil {
				t.Fatalf("a failure went unnoticed in %v", r.turns)
			}
		}
		if said, err := r.run(ClusterOptions{}); err != nil {
			t.Fatal(said)
		}
		if order := slices.Compact(slices.Clone(r.turns)); !slices.Equal(order, []string{"n2", "n3", "n1", "arb1"}) {
			t.Fatalf("the turns were %v", r.turns)
		}
		before := len(r.turns)
		if said, err := r.run(ClusterOptions{}); err != nil || len(r.turns) > before {
			t.Fatalf("one more run has done something: %s", said)
		}
	})
}
