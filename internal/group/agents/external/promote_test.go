package external

import (
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// lead calls the Leader of a resource.
func (p programmed) lead(e agent.EntryPoint) agent.Result {
	p.T.Helper()
	led := &agent.Call{Group: "web", Resource: "app", Type: p.typ.GetName(), Definition: p.typ,
		Attributes: p.attributes}
	return p.Call(agent.Call{Group: "leader", Resource: "lead", Type: "Leader", Entry: e, Led: led,
		Attributes: map[string]string{"Resource": "app"}})
}

func (p programmed) wantRole(state v1.ResourceState, bid *v1.Bid) {
	p.T.Helper()
	if res := p.lead(agent.Monitor); res.State != state || !proto.Equal(res.Bid, bid) {
		p.T.Fatalf("want %s with %v: %+v", state, bid, res)
	}
}

func (p programmed) mustLead(e agent.EntryPoint) {
	p.T.Helper()
	if res := p.lead(e); res.Err != "" {
		p.T.Fatalf("%s: %+v", e, res)
	}
}

// The agent Stateful of the package runs unchanged.
func TestOCFPromotable(t *testing.T) {
	c := newMemoryCluster()
	p := imported(t, c.join(newRig(t, "cgroups"), "n1"), "Stateful",
		map[string]string{"state": filepath.Join(t.TempDir(), "state")})
	c.score(t, "5", false)
	stopped, fit := &v1.Bid{Refusal: "it does not run"}, &v1.Bid{Score: 5}
	p.wantRole(agenttest.Offline, stopped)
	if res := p.lead(agent.Online); !strings.Contains(res.Err, "Stateful promote: not running (7)") {
		t.Fatalf("%+v", res)
	}
	p.must(agent.Online)
	p.wantRole(agenttest.Offline, fit)
	p.mustLead(agent.Online)
	p.Reopen()
	p.wantRole(agenttest.Online, fit)
	p.want(agenttest.Online)
	p.mustLead(agent.Offline)
	p.wantRole(agenttest.Offline, fit)
	p.mustLead(agent.Online)
	p.mustLead(agent.Clean)
	p.wantRole(agenttest.Offline, fit)

	// Its stop refuses to end a leader, as after the end of a lease.
	p.mustLead(agent.Online)
	p.must(agent.Offline)
	p.wantRole(agenttest.Offline, stopped)
	p.mustLead(agent.Offline)
}

func TestOCFPromotionScores(t *testing.T) {
	c := newMemoryCluster()
	p := fakeOCF(t, c.join(newRig(t, "sessions"), "n1"), "exit 0")
	p.typ.Promotable = true
	p.wantRole(agenttest.Offline, &v1.Bid{Refusal: "its agent has set no promotion score"})
	c.score(t, "7", false)
	for said, want := range map[string]*v1.Bid{
		"":          {Score: 7},
		"1000":      {Score: 1000},
		"INFINITY":  {Score: ocfInfinity},
		"-INFINITY": {Score: -ocfInfinity, Refusal: `its agent has set the promotion score "-INFINITY"`},
		"high":      {Refusal: `its agent has set the promotion score "high"`},
	} {
		c.score(t, said, true)
		p.wantRole(agenttest.Offline, want)
	}
}

func TestScriptPromotable(t *testing.T) {
	file := filepath.Join(t.TempDir(), "role")
	p, _ := scripts(t, newRig(t, "cgroups"), map[string]string{
		"online": "echo follower position=7 >" + file, "offline": "true", "monitor": "exit 110",
		"clean": "echo stopped >" + file, "role": "echo a warning; cat " + file,
		"promote": "echo leader generation=2 score=-1 >" + file, "demote": "echo it hangs; exit 1",
	})
	p.typ.Promotable = true
	p.must(agent.Online)
	p.wantRole(agenttest.Offline, &v1.Bid{Position: 7})
	p.mustLead(agent.Online)
	p.wantRole(agenttest.Online, &v1.Bid{Generation: 2, Score: -1})
	if res := p.lead(agent.Offline); !strings.Contains(res.Err, "it hangs") {
		t.Fatalf("%+v", res)
	}
	p.mustLead(agent.Clean)
	p.wantRole(agenttest.Offline, &v1.Bid{Refusal: "it does not run"})
}

func FuzzParseRole(f *testing.F) {
	for _, line := range []string{"leader", "follower position=1 refusal=too old", "follower position=-1", "Leader",
		""} {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		r := parseRole(agent.Call{}, line)
		if (r.Err == "") != (r.Bid != nil) || r.State == agenttest.Online &&
			!strings.HasPrefix(strings.TrimSpace(line), "leader") {
			t.Fatalf("%q: %+v", line, r)
		}
	})
}
