package external

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

func newPromotedCopies(t *testing.T) *copies {
	c := newCopies(t)
	for _, p := range []programmed{c.n1, c.n2} {
		p.typ.Promotable, p.typ.GetOcf().PromoteAll = false, true
	}
	return c
}

// says tells the cluster something in the name of n2's copy.
func (c *copies) says(t *testing.T, what *statepb.TellClone) {
	c.mu.Lock()
	what.Group, what.Resource, what.Node, what.RaftId = "web", "app", "n2", state.MemberOf(c.s, "n2").GetRaftId()
	c.mu.Unlock()
	if err := c.Submit(t.Context(), &statepb.Command{Change: &statepb.Command_TellClone{TellClone: what}}); err != nil {
		t.Fatal(err)
	}
}

func (c *copies) promoted() bool {
	return strings.Contains(string(agenttest.Must(os.ReadFile(filepath.Join(c.dir, "calls")))), "n1 promote")
}

// M1 and M3.
func TestPromoteAllNeedsAScore(t *testing.T) {
	c := newPromotedCopies(t)
	for limit := 2 * time.Second; limit < 20*time.Second; limit *= 2 {
		r := c.n1.ask(agent.Call{Entry: agent.Online, Timeout: limit})
		if r.Err == "" || c.promoted() {
			t.Fatalf("UNSAFE: a start without a score gives %+v", r)
		}
		if !r.TimedOut { // else it may not have come as far as the wait for a score
			break
		}
	}
	if r := c.n1.ask(agent.Call{Entry: agent.Monitor}); r.State != v1.ResourceState_RESOURCE_STATE_FAULTED {
		t.Errorf("a copy that is not promoted is %+v", r)
	}
	c.score(t, "100", false)
	c.n1.must(agent.Online)
	if r := c.n1.ask(agent.Call{Entry: agent.Monitor}); r.State != agenttest.Online || !c.promoted() {
		t.Errorf("a promoted copy is %+v", r)
	}
}

// M2.
func TestPromoteAllWaitsForEarlierPromotions(t *testing.T) {
	c := newPromotedCopies(t)
	c.score(t, "100", false)
	c.says(t, &statepb.TellClone{What: &statepb.TellClone_Announce{Announce: state.StepPromote}})
	if r := c.n1.ask(agent.Call{Entry: agent.Online, Timeout: 2 * time.Second}); r.Err == "" || c.promoted() {
		t.Fatalf("UNSAFE: a start during the promotion of n2 gives %+v", r)
	}
	c.says(t, &statepb.TellClone{What: &statepb.TellClone_Role{Role: statepb.Copy_ROLE_STOPPED}})
	c.n1.must(agent.Online)
}

// PAF checks a successor only if it sees the old leader among those that are demoted.
func TestPAFSeesTheDemotionBeforeAPromotion(t *testing.T) {
	c := newCopies(t)
	c.s.Protocol = state.LeadProtocol
	c.n1.must(agent.Online)
	c.n2.must(agent.Online)
	call := agent.Call{Group: "web", Resource: "app", Definition: &v1.ResourceType{Promotable: true,
		Agent: &v1.ResourceType_Ocf{Ocf: &v1.OcfAgent{Agent: "pgsqlms"}}}}
	o := ocfAgentFor(c.n1.Host, call, localCopyOf(c.n1.Host, call))
	seesDemotion := func(ctx context.Context) bool {
		record, _ := o.local.current(ctx)
		env := o.notifyEnv(ctx, state.Step(record, state.StepPromote, "n1"))
		return slices.Contains(env, notifyVariable+"demote_uname=n2") &&
			slices.Contains(env, notifyVariable+"master_uname=n2")
	}
	c.n2.mustLead(agent.Online)
	if c.n2.mustLead(agent.Offline); !seesDemotion(t.Context()) {
		t.Error("UNSAFE: a switch looks like a failover")
	}
	if c.n1.mustLead(agent.Online); c.s.Clones["app"].GetDemoted() != "" {
		t.Error("UNSAFE: n2 still counts as the last leader")
	}
}
