package planner

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// bigCluster has 64 nodes and 1,000 groups of 20 resources, online, each with
// a system list of so many nodes. Then a node is lost and proven to have stopped.
func bigCluster(tb testing.TB, listed int) *statepb.State {
	cfg := &v1.Configuration{Cluster: &v1.Cluster{Name: "big"}, Types: []*v1.ResourceType{
		{Name: "any", Operations: v1.Operations_OPERATIONS_ON_OFF}, {Name: "nic", Operations: v1.Operations_OPERATIONS_NONE},
	}}
	for i := range 64 {
		cfg.Nodes = append(cfg.Nodes, &v1.Node{Name: fmt.Sprintf("n%02d", i)})
	}
	for i := range 1000 {
		g := &v1.Group{Name: fmt.Sprintf("g%03d", i)}
		for j := range listed {
			g.SystemList = append(g.SystemList, cfg.Nodes[(i+j)%64].Name)
		}
		g.AutoStartList = g.SystemList
		for j := range 20 {
			r := &v1.Resource{Name: fmt.Sprintf("r%02d", j), Type: "any"}
			if j == 0 {
				r.Type = "nic"
			} else {
				r.Requires = []string{fmt.Sprintf("r%02d", j-1)}
			}
			g.Resources = append(g.Resources, r)
		}
		cfg.Groups = append(cfg.Groups, g)
	}
	s, err := state.Initial(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	settle(s, Env{Seeded: true})
	state.Refit(s)
	m := simulation{s: s}
	if why := m.fail([]string{"n07"}); why != "" {
		tb.Fatal(why)
	}
	return s
}

// lists are how many nodes each group may run on, in the benchmarks.
var lists = []int{4, 64}

// BenchmarkPlanNodeFailure: the plan of a big cluster after one of its nodes
// was lost. The budget is 100 ms and 300 MiB.
func BenchmarkPlanNodeFailure(b *testing.B) {
	onBigClusters(b, func(b *testing.B, s *statepb.State) {
		for b.Loop() {
			if p, _ := Plan(s, Env{Seeded: true}); len(p.GetOrders()) == 0 {
				b.Fatal("nothing was ordered")
			}
		}
	})
}

// BenchmarkPlanDeaths: everything on one node has died at once, in 50 groups of 100 resources that are not critical.
func BenchmarkPlanDeaths(b *testing.B) {
	cfg := &v1.Configuration{Cluster: &v1.Cluster{Name: "dead"}, Nodes: []*v1.Node{{Name: "n1"}, {Name: "n2"}}}
	cfg.Types = []*v1.ResourceType{{Name: "any", Operations: v1.Operations_OPERATIONS_ON_OFF}}
	for i := range 50 {
		g := &v1.Group{Name: fmt.Sprintf("g%02d", i), SystemList: []string{"n1"}, AutoStartList: []string{"n1"}}
		for j := range 100 {
			g.Resources = append(g.Resources, &v1.Resource{Name: fmt.Sprintf("r%02d", j), Type: "any", Critical: proto.Bool(false)})
		}
		cfg.Groups = append(cfg.Groups, g)
	}
	s, err := state.Initial(cfg)
	if err != nil {
		b.Fatal(err)
	}
	settle(s, Env{Seeded: true})
	for _, gs := range s.GetGroupStatus() {
		for _, st := range gs.GetNodes()["n1"].GetResources() {
			st.State = v1.ResourceState_RESOURCE_STATE_FAULTED
		}
	}
	b.ReportAllocs()
	for b.Loop() {
		if p, _ := Plan(s, Env{Seeded: true}); len(p.GetOrders()) == 0 {
			b.Fatal("nothing was ordered")
		}
	}
}

// BenchmarkApply: a command of no consequence, as each node of a big cluster applies thousands of.
func BenchmarkApply(b *testing.B) {
	onBigClusters(b, func(b *testing.B, s *statepb.State) {
		for b.Loop() {
			state.Apply(s, &statepb.Command{Format: 1, Change: &statepb.Command_Note{Note: &statepb.Note{}}})
		}
	})
}

// BenchmarkSimulateNodeFailure is what holdfast simulate --fail takes of a node that is asked.
func BenchmarkSimulateNodeFailure(b *testing.B) {
	onBigClusters(b, func(b *testing.B, s *statepb.State) {
		for b.Loop() {
			r := Simulate(s, Env{Seeded: true}, &v1.SimulateRequest{Steps: []*v1.SimulateStep{
				{Step: &v1.SimulateStep_FailNodes{FailNodes: &v1.NodeNames{Nodes: []string{"n09"}}}}}})
			if len(r.GetSteps()[0].GetMoves()) == 0 {
				b.Fatal("nothing would move")
			}
		}
	})
}

func onBigClusters(b *testing.B, run func(*testing.B, *statepb.State)) {
	for _, listed := range lists {
		b.Run(fmt.Sprintf("list=%d", listed), func(b *testing.B) {
			s := bigCluster(b, listed)
			runtime.GC()
			var m runtime.MemStats
			runtime.ReadMemStats(&m)
			b.ReportAllocs()
			before := cpu(b)
			run(b, s)
			b.ReportMetric((cpu(b)-before).Seconds()*1000/float64(b.N), "cpu-ms/op") // other than the time, nearly the same on a busy machine
			b.ReportMetric(float64(m.HeapAlloc>>20), "MiB-state")
		})
	}
}

// cpu is what this process has used of the processors.
func cpu(b *testing.B) time.Duration {
	var u unix.Rusage
	if err := unix.Getrusage(unix.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
