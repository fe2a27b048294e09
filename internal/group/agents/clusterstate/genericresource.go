package clusterstate

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var signalAttributes = []*v1.Attribute{
	{Name: "Signal", Kind: attr.Text, Required: true, Description: "Name of the signal (generic_resource_name)."},
	{Name: "UpCriteria", Kind: attr.Text,
		Description: "Which values of an extended signal are up: one of == != < > <= >= and a number from 1 to " +
			"2147483647, such as \">= 10\" (generic_resource_up_criteria). Empty: the " +
			"signal is simple, and says by itself whether it is up."},
	{Name: "UnknownIs", Kind: attr.Text, Default: "down", Words: []string{"down", "up", "unknown"},
		Description: "What it means that the signal was never set here or has expired. unknown: nothing is " +
			"concluded, and the state before that stays; a group that has not been online can't start anywhere then."},
	{Name: "MinimumDuration", Kind: attr.Duration, Default: "0s",
		Description: "How long a change must last before it counts, in both directions."},
	{Name: "Hysteresis", Kind: attr.Integer, Default: "0",
		Description: "By how much a value must miss UpCriteria of < > <= >= to be down once it was up."},
	{Name: "NodeFailFast", Kind: attr.Boolean, Default: "false",
		Description: "The node is reset when the package loses the signal (node_fail_fast_enabled)."},
}

var genericResourceKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "GenericResource", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		Description: "A signal from outside that is evaluated during the start of a package (during_package_start): " +
			"going online waits until the signal is up, and while it is online " +
			"the signal must stay up. Its loss is a fault after which this node is not used until an administrator " +
			"enables it. A change is noticed at once.",
		Attributes: signalAttributes,
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(10), OfflineMonitorInterval: attr.Seconds(60),
			OnlineTimeout: attr.Seconds(300), OfflineTimeout: attr.Seconds(30),
			MonitorTimeout: attr.Seconds(30), CleanTimeout: attr.Seconds(30), OnlineWaitLimit: proto.Uint32(0),
		},
	},
	Notes: "For generic_resource_evaluation_type during_package_start: let it require the service that sets the " +
		"signal.",
	Check: checkSignal,
	Run:   runGenericResource,
	Drill: drillGenericResource,
}

var persistentGenericResourceKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "PersistentGenericResource", Operations: v1.Operations_OPERATIONS_NONE, Bundled: true,
		Description: "A signal from outside that is evaluated before the start of a package (before_package_start): " +
			"the package runs only where the signal is up. " +
			"Its loss is a fault that passes when the signal is up again. A change is noticed at once.",
		Attributes: signalAttributes,
		Limits: &v1.Limits{MonitorInterval: attr.Seconds(10), OfflineMonitorInterval: attr.Seconds(10),
			MonitorTimeout: attr.Seconds(30)},
	},
	Notes: "For generic_resource_evaluation_type before_package_start.",
	Check: checkSignal,
	Run: func(_ context.Context, h *host.Host, c agent.Call) agent.Result {
		l, err := listenerOf(c.Attributes)
		if err != nil {
			return host.Failed(err)
		}
		if c.Entry != agent.Monitor {
			return agent.Result{}
		}
		return hear(h, c, l, v1.Verdict_VERDICT_UNSPECIFIED)
	},
}

func checkSignal(a map[string]string) []error {
	var errs []error
	c, err := parseCriteria(a["UpCriteria"])
	if err != nil {
		errs = append(errs, attr.FaultOf("UpCriteria", "%w", err))
	}
	switch margin, _ := strconv.ParseInt(a["Hysteresis"], 10, 64); {
	case margin < 0 || margin > math.MaxInt32:
		errs = append(errs, attr.FaultOf("Hysteresis", "%d is not between 0 and %d", margin, math.MaxInt32))
	case margin > 0 && err == nil && !c.ordered():
		errs = append(errs, attr.FaultOf("Hysteresis", "it needs UpCriteria with one of < > <= >="))
	}
	return errs
}

func listenerOf(a map[string]string) (listener, error) {
	if errs := checkSignal(a); len(errs) > 0 {
		return listener{}, errors.Join(errs...)
	}
	c, _ := parseCriteria(a["UpCriteria"])
	margin, _ := strconv.ParseInt(a["Hysteresis"], 10, 64)
	return listener{signal: a["Signal"], criteria: c, margin: margin,
		patience: attr.ParseDuration(a["MinimumDuration"])}, nil
}

// hear is a monitor; loss is the verdict on a signal that is not up.
func hear(h *host.Host, c agent.Call, l listener, loss v1.Verdict) agent.Result {
	is, _ := signalBoards.Of(h).listen(host.KeyOf(c), l, c.Watch)
	up, message := judge(is, c.Attributes)
	r := host.Found(up == opinionUp, c.Watch, message)
	switch up {
	case opinionUnknown:
		r.State = v1.ResourceState_RESOURCE_STATE_UNKNOWN
	case opinionDown:
		r.Verdict = loss
		if c.Attributes["NodeFailFast"] == "true" {
			r.Verdict = v1.Verdict_VERDICT_RESET
		}
	}
	return r
}

// judge an opinion by what unknown is to mean.
func judge(is opinion, a map[string]string) (opinion, string) {
	name := a["Signal"]
	switch is {
	case opinionUp:
		return opinionUp, ""
	case opinionDown:
		if a["UpCriteria"] != "" {
			return opinionDown, fmt.Sprintf("signal %s is not %s", name, a["UpCriteria"])
		}
		return opinionDown, fmt.Sprintf("signal %s is down", name)
	}
	message := fmt.Sprintf("signal %s is unknown on this node: it was never set, or has expired", name)
	switch a["UnknownIs"] {
	case "up":
		return opinionUp, message
	case "unknown":
		return opinionUnknown, message
	}
	return opinionDown, message
}

func runGenericResource(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	l, err := listenerOf(c.Attributes)
	if err != nil && (c.Entry == agent.Monitor || c.Entry == agent.Online) {
		return host.Failed(err)
	}
	err = nil
	p := h.Place(host.KeyOf(c))
	switch c.Entry {
	case agent.Monitor:
		if p.Record().Stage != host.Started {
			signalBoards.Of(h).forget(p.Key())
			return host.Found(false, false, "")
		}
		return hear(h, c, l, v1.Verdict_VERDICT_NOT_HERE)
	case agent.Online:
		for {
			is, changed := signalBoards.Of(h).listen(p.Key(), l, false)
			up, message := judge(is, c.Attributes)
			if up == opinionUp {
				break
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return host.Failed(errors.New(message))
			}
		}
		err = p.Save(host.Record{Stage: host.Started})
	case agent.Offline, agent.Clean:
		signalBoards.Of(h).forget(p.Key())
		err = p.ForgetRecord()
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{}
}

// drillGenericResource: the signal is judged when the package starts, and something that starts with it may set it.
func drillGenericResource(_ context.Context, a map[string]string, d *host.Findings) {
	if signal, known := signalBoards.Of(d.Host).now(a["Signal"]); known {
		d.OK("signal %s is %d here now", a["Signal"], signal.Value)
		return
	}
	d.OK("signal %s is not set here: the start would wait for it", a["Signal"])
}
