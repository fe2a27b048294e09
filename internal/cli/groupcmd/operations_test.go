package groupcmd

import (
	"fmt"
	"strings"
	"testing"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
	"github.com/holdfast-ha/holdfast/internal/dev/clitest"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

func TestGroupOperations(t *testing.T) {
	r := holdfast.NewWide(t).Record(t)
	r.Do("group switch shop --any --dry-run", "group switch shop --to n2 --any", "group switch watch --to n1",
		"group offline db --propagate --dry-run", "group offline shop --force --no-wait", "group online shop --node n9",
		"group online shop --node n2 --propagate --no-wait -o json", "package run db --node n3 --no-wait",
		"package halt cache --node n3 --no-wait", "package disable db",
		"package disable db --node n2 --node n3 --reason audit",
		"package show db", "package enable db --node n3", "package enable db -o yaml", "operation list")
	r.Golden("groupops")
}

func TestSignals(t *testing.T) {
	r := holdfast.NewWide(t).Record(t)
	r.Do("signal list", "signal set disk up --ttl 30s", "signal set disk down --node n2", "signal set slots 12",
		"signal list", "signal list disk", "signal list dusk", "signal set disk 3 --node n3", "signal set disk maybe",
		"signal set disk 0", "signal set slots 4294967296", `signal set "two words" up`, "signal set disk up --ttl 1ms",
		"signal clear disk --node n3", "signal clear disk --node n2", "signal clear slots", "signal clear slots",
		"signal list -o json")
	r.Site.Now += 31_000
	r.Do("signal list")
	r.Golden("signals")
}

// An agent that answers actions at once.
func answering(s *clitest.Site, answer func(op *v1.Operation) (failed bool, message string)) {
	s.Submitted = func(c *statepb.Command) {
		if c.GetOperate().GetOperation().GetKind() != v1.OperationKind_OPERATION_KIND_RESOURCE_ACTION {
			return
		}
		s.Change(func(st *statepb.State, _ *api.Local) {
			op := st.Operations[len(st.Operations)-1]
			failed, message := answer(op)
			op.State, op.Message, op.EndedMs = v1.OperationState_OPERATION_STATE_DONE, message, op.GetStartedMs()+5
			if failed {
				op.State = v1.OperationState_OPERATION_STATE_FAILED
			}
		})
	}
}

func TestActions(t *testing.T) {
	r := holdfast.NewWide(t).Record(t)
	answering(r.Site, func(op *v1.Operation) (bool, string) {
		return strings.Join(op.GetArguments(), " ") == "bad",
			fmt.Sprintf("ran %s of %s on %s with %q", op.GetAction(), op.GetResource(), op.GetNode(), op.GetArguments())
	})
	r.Do("resource action shop-server checkpoint", "resource action shop-server checkpoint bad",
		"resource action shop-server checkpoint --node n2 -- -v full", "resource action shop-server checkpoints",
		"resource action shop-ip checkpoint", "resource action watch-server checkpoint", "resource action shop-server",
		"resource info shop-server")
	r.Change("the agent has told something", func(st *statepb.State) {
		st.GroupStatus["shop"].Nodes["n1"].Resources["shop-server"].Info = map[string]string{"connections": "12",
			"version": "1.27"}
		st.GroupStatus["shop"].Nodes["n1"].Resources["shop-server"].Confidence = 80
	})
	r.Do("resource info shop-server", "resource info shop-server --node n2", "resource info shop-server --node n9",
		"resource list --group shop", "type show Process")
	r.Golden("actions")
}

func TestDrill(t *testing.T) {
	r := holdfast.NewWide(t).Record(t)
	answering(r.Site, func(op *v1.Operation) (bool, string) {
		if op.GetNode() == "n3" && op.GetAction() == "drill" {
			return true, "/usr/sbin/nginx is not there"
		}
		return false, "/usr/sbin/nginx is there"
	})
	r.Do("group drill shop --node n2", "group drill shop --node n3", "group drill shop", "group drill shop --node n9",
		"group drill shop --node n2 --timeout 1h", "group drill db --node n1")
	r.Site.Submitted = nil // nobody answers
	r.Do("group drill shop --node n2 --timeout 1s -o json")
	r.Golden("drill")
}

func TestExplanations(t *testing.T) {
	r := holdfast.NewWide(t).Record(t)
	r.Do("explain group shop", "explain resource shop-server", "explain node n1", "explain node n3")
	r.Change("shop-server faults on n1", func(st *statepb.State) {
		on := st.GroupStatus["shop"].Nodes["n1"]
		on.Faulted = true
		on.Resources["shop-server"] = &v1.ResourceStatus{State: v1.ResourceState_RESOURCE_STATE_FAULTED,
			Message: "process 812 was killed by signal 9", Restarts: 2, ChangedMs: r.Site.Now}
		on.Want = v1.Want_WANT_OFFLINE
		to := st.GroupStatus["shop"].Nodes["n2"]
		to.Want = v1.Want_WANT_ONLINE
		to.Resources["shop-ip"].Activity = v1.ResourceActivity_RESOURCE_ACTIVITY_ONLINE
		st.Events = []*v1.Event{
			{Number: 1, TimeMs: r.Site.Now - 300, Code: "node.load", Node: "n3", Severity: v1.Severity_SEVERITY_WARNING,
				Message: "n3 is loaded"},
			{Number: 2, TimeMs: r.Site.Now - 200, Code: "resource.restarted", Group: "shop", Resource: "shop-server",
				Node: "n1", Severity: v1.Severity_SEVERITY_WARNING, Message: "shop-server was restarted on n1"},
			{Number: 3, TimeMs: r.Site.Now, Code: "resource.faulted", Group: "shop", Resource: "shop-server",
				Node: "n1", Severity: v1.Severity_SEVERITY_ERROR, Message: "shop-server is faulted on n1"},
			{Number: 4, TimeMs: r.Site.Now + 10, Code: "group.faulted", Group: "shop", Node: "n1",
				Severity: v1.Severity_SEVERITY_ERROR, Message: "shop is faulted on n1", Decision: 3},
			{Number: 5, TimeMs: r.Site.Now + 10, Code: "audit.done", Severity: v1.Severity_SEVERITY_INFORMATION,
				Message: "root from n1: GroupService/Clear group web"},
		}
		st.NextEvent = 5
		st.Decisions = append(st.Decisions, &v1.Decision{Number: 3, TimeMs: r.Site.Now + 10, Group: "shop", Node: "n2",
			Action: "online shop on n2",
			Reasons: []string{"shop-server faulted on n1",
				"n2 is the node with the most capacity left of those that can run it: 50 of cpu 90 left"},
			Inputs:     []string{"failOverPolicy load", "n2: 50 of cpu 90 left"},
			Rejections: []*v1.Rejection{{Node: "n3", Reason: "n3 is frozen: holdfast node unfreeze n3"}}})
	})
	r.Do("explain resource shop-server", "explain resource shop-server --node n3", "explain resource shop-ip --node n2",
		"explain event 3", "explain event 4", "explain event #2", "explain event 5", "explain event 1",
		"explain event 99", "explain event x",
		"explain event 3 -o json", "explain node n1 -o json", "explain resource shop-server --node n1 -o yaml")
	r.Change("db-server is half sure on n2, and was taken offline on purpose on n3", func(st *statepb.State) {
		st.GroupStatus["db"].Nodes["n2"].Resources["db-server"].Confidence = 60
		st.GroupStatus["db"].Nodes["n3"].Resources["db-server"].Intentional = true
	})
	r.Do("explain resource db-server")
	r.Change("shop-ip goes offline on n1, which shop-server forbids; db-server is disabled", func(st *statepb.State) {
		apifake.Runs(st, "shop", "n1")
		on := st.GroupStatus["shop"].Nodes["n1"]
		on.ResourceWants = map[string]v1.Want{"shop-ip": v1.Want_WANT_OFFLINE}
		no := false
		st.Groups["db"].Resources[0].Enabled = &no
	})
	r.Do("explain resource shop-ip --node n1", "explain resource db-server --node n2", "explain resource nothing",
		"explain node n9")
	r.Golden("explanations")
}
