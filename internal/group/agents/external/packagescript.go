package external

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

var packageScriptKind = host.Kind{
	Type: &v1.ResourceType{
		Name: "PackageScript", Operations: v1.Operations_OPERATIONS_ON_OFF, Bundled: true,
		SupportedActions: []string{"validate"},
		Description: "An external script of a package: called with start when the package is run and with stop when " +
			"it is halted, and with validate as an action. " +
			"It is online from a start that succeeded to a stop that succeeded; nothing else is looked at.",
		Attributes: []*v1.Attribute{
			{Name: "Script", Kind: attr.Path, Required: true,
				Description: "The script (external_script, external_pre_script). What its start leaves running " +
					"belongs to the resource, and is killed when it " +
					"goes offline."},
			{Name: "Environment", Kind: attr.Map,
				Description: "Variables, NAME=value, separated by blanks: PEV_ and what else it needs. SG_PACKAGE " +
					"and SG_NODE are added."},
			{Name: "NodeFailFast", Kind: attr.Boolean, Default: "false",
				Description: "The node is reset when start ends with status 2 or has no end, or when stop has none " +
					"(node_fail_fast_enabled)."},
			{Name: "AbortHalt", Kind: attr.Boolean, Default: "true",
				Description: "A stop that fails stops the halt of the package there until it succeeds " +
					"(halt_aborted). If false the halt goes on, as that of a " +
					"legacy package, and the package is not run elsewhere by itself."},
			host.InsideAttribute,
		},
		Limits: &v1.Limits{
			MonitorInterval: attr.Seconds(60), OfflineMonitorInterval: attr.Seconds(300),
			OnlineTimeout: attr.Seconds(300), OfflineTimeout: attr.Seconds(300),
			MonitorTimeout: attr.Seconds(300), CleanTimeout: attr.Seconds(300), OnlineWaitLimit: proto.Uint32(0),
		},
	},
	Notes: "Status 0 of start is success. Status 2, a signal or a script that cannot run rules out this node. " +
		"Any other status, or a timeout, rules out all nodes. After a failed start, the agent kills leftover " +
		"processes and does not call stop. If clusterd dies during a start, it calls stop afterwards. " +
		"run_script_timeout is OnlineTimeout, and halt_script_timeout is OfflineTimeout.",
	Run:   host.MayRunInside(runPackageScript),
	Drill: drillPackageScript,
}

// packageScript is a resource of type PackageScript.
type packageScript struct {
	host.Place
	script          string
	env             []string
	failFast, abort bool
}

func runPackageScript(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	env, err := attr.Variables(c.Attributes["Environment"])
	if err != nil {
		return host.Failed(err)
	}
	s := packageScript{
		Place: h.PlaceOf(c), script: c.Attributes["Script"],
		env:      append([]string{"SG_PACKAGE=" + c.Group, "SG_NODE=" + h.Node}, env...),
		failFast: c.Attributes["NodeFailFast"] == "true", abort: c.Attributes["AbortHalt"] != "false",
	}
	switch c.Entry {
	case agent.Monitor:
		return s.monitor(ctx)
	case agent.Online:
		return s.online(ctx)
	case agent.Offline:
		return s.offline(ctx)
	case agent.Clean:
		if s.abort && (c.CleanReason == agent.OfflineHung || c.CleanReason == agent.OfflineIneffective) {
			if !c.Forced {
				return s.offline(ctx)
			}
			part, cancel := host.Half(ctx)
			defer cancel()
			if r := s.offline(part); r.Err == "" {
				return r
			}
		}
		if err := s.End(ctx, nil); err != nil {
			return host.Failed(err)
		}
	case agent.Action:
		return s.action(ctx, c.Name)
	}
	return agent.Result{}
}

func (s packageScript) launch(what string) host.Launch {
	return host.Launch{Argv: []string{s.script, what}, Env: s.env, Service: what == "start"}
}

func (s packageScript) monitor(ctx context.Context) agent.Result {
	switch s.Record().Stage {
	case host.Started:
		return host.Found(true, false, "")
	case host.HalfStarted:
		// Only one call at a time: whoever began that start is dead.
		if r := s.offline(ctx); r.Err != "" {
			return agent.Result{State: v1.ResourceState_RESOURCE_STATE_UNKNOWN,
				Message: "its start was interrupted, and can't be undone: " + r.Err}
		}
		return host.Found(false, false, "its start was interrupted, and was undone")
	}
	return host.Found(false, false, "")
}

func (s packageScript) online(ctx context.Context) agent.Result {
	switch s.Record().Stage {
	case host.Started:
		return agent.Result{}
	case host.HalfStarted:
		if r := s.offline(ctx); r.Err != "" {
			return r
		}
	}
	if err := errors.Join(s.Kill(ctx), s.Save(host.Record{Stage: host.HalfStarted})); err != nil {
		return host.Failed(err)
	}
	l := s.launch("start")
	o, err := s.Run(ctx, l)
	if err == nil && o.Status == 0 {
		r := host.Record{Stage: host.Started}
		members, err := s.Members()
		if len(members) > 0 {
			r.Session = members[0].Session
		}
		if err := errors.Join(err, s.Save(r)); err != nil {
			return host.Failed(err)
		}
		return agent.Result{}
	}
	var r agent.Result
	switch {
	case err == nil && (o.Status == 2 || o.Status < 0):
		r = agent.Result{Err: o.Failure(l).Error(), Verdict: s.verdict(o.Status == 2, v1.Verdict_VERDICT_NOT_HERE)}
	case err == nil:
		r = agent.Result{Err: o.Failure(l).Error(), Verdict: v1.Verdict_VERDICT_NOWHERE}
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		r = agent.Result{Err: err.Error(), Verdict: s.verdict(true, v1.Verdict_VERDICT_NEITHER)}
	case ctx.Err() != nil:
		return host.Failed(err) // cancelled: the next monitor undoes it
	default:
		r = agent.Result{Err: err.Error(), Verdict: v1.Verdict_VERDICT_NOT_HERE}
	}
	if err := s.ForgetRecord(); err != nil {
		r.Err += "; " + err.Error()
	}
	return r
}

// verdict is otherwise, or that the node is reset if it may be.
func (s packageScript) verdict(grave bool, otherwise v1.Verdict) v1.Verdict {
	if grave && s.failFast {
		return v1.Verdict_VERDICT_RESET
	}
	return otherwise
}

func (s packageScript) offline(ctx context.Context) agent.Result {
	if s.Record().Stage == "" {
		if err := s.End(ctx, nil); err != nil {
			return host.Failed(err)
		}
		return agent.Result{}
	}
	verdict := v1.Verdict_VERDICT_NOWHERE
	if s.abort {
		verdict = v1.Verdict_VERDICT_HALT_ABORTED
	}
	l := s.launch("stop")
	o, err := s.RunCall(ctx, "stop", l)
	switch {
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return agent.Result{Err: fmt.Sprintf("%s stop did not end in time", s.script),
			Verdict: s.verdict(true, verdict)}
	case ctx.Err() != nil:
		return host.Failed(ctx.Err())
	case err == nil && o.Status != 0:
		err = o.Failure(l)
	}
	if err != nil {
		return agent.Result{Err: err.Error(), Verdict: verdict}
	}
	if err := s.End(ctx, nil); err != nil {
		return host.Failed(err)
	}
	return agent.Result{}
}

func (s packageScript) action(ctx context.Context, name string) agent.Result {
	if name != "validate" {
		return host.Failed(fmt.Errorf("PackageScript has no action %q; its only one is validate", name))
	}
	l := s.launch("validate")
	o, err := s.RunCall(ctx, "validate", l)
	if err == nil && o.Status != 0 {
		err = o.Failure(l)
	}
	if err != nil {
		return host.Failed(err)
	}
	return agent.Result{Output: o.Output}
}

func drillPackageScript(_ context.Context, a map[string]string, d *host.Findings) {
	d.Runs("Script", host.InvocationOf([]string{a["Script"]}, a))
}
