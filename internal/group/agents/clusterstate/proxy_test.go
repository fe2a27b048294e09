package clusterstate

import (
	"context"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/dev/agenttest"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

func TestProxy(t *testing.T) {
	r := newRig(t, "sessions")
	a := map[string]string{"TargetGroup": "net", "TargetResName": "nic"}
	monitor := func(attributes map[string]string, watch bool) agent.Result {
		return r.Call(agent.Call{Type: "Proxy", Entry: agent.Monitor, Attributes: attributes, Watch: watch})
	}
	if res := monitor(a, true); res.Err == "" {
		t.Errorf("without anybody who knows: %+v", res)
	}
	states := map[host.Target]v1.ResourceState{}
	r.Host.Look = func(_ context.Context, t host.Target) (v1.ResourceState, error) { return states[t], nil }
	here, there := host.Target{Group: "net", Resource: "nic", Node: "n1"},
		host.Target{Group: "net", Resource: "nic", Node: "n2"}
	for state, want := range map[v1.ResourceState]v1.ResourceState{
		agenttest.Online: agenttest.Online, agenttest.Offline: agenttest.Offline,
		v1.ResourceState_RESOURCE_STATE_FAULTED: agenttest.Offline,
		v1.ResourceState_RESOURCE_STATE_UNKNOWN: v1.ResourceState_RESOURCE_STATE_UNKNOWN,
		0:                                       v1.ResourceState_RESOURCE_STATE_UNKNOWN,
	} {
		states[here] = state
		if res := monitor(a, false); res.State != want || res.Watched || res.Err != "" {
			t.Errorf("%s: %+v", state, res)
		}
	}
	if res := monitor(map[string]string{"TargetGroup": "web", "TargetResName": "nic"},
		false); !strings.Contains(res.Err, "same group") {
		t.Errorf("%+v", res)
	}
	// Only what a proxy looks at is looked up, and only its changes are told.
	states[here], states[there] = agenttest.Offline, agenttest.Online
	a["TargetSysName"] = "n2"
	asked := 0
	look := func(t host.Target) v1.ResourceState { asked++; return states[t] }
	StatesChanged(r.Host, look)
	if res := monitor(a, true); res.State != agenttest.Online || !res.Watched {
		t.Errorf("%+v", res)
	}
	StatesChanged(r.Host, look)
	r.Notice()
	StatesChanged(r.Host, look)
	states[there] = v1.ResourceState_RESOURCE_STATE_FAULTED
	StatesChanged(r.Host, look)
	if n := r.Notice(); n.Resource != "app" || asked != 3 {
		t.Errorf("%+v after %d questions", n, asked)
	}
	r.Do("Proxy", agent.Close, a)
	StatesChanged(r.Host, look)
	if asked != 3 {
		t.Error("it is still looked at")
	}
}
