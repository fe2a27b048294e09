package external

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

const (
	// ocfState is the directory that is emptied by a reboot and in which agents keep what runs.
	ocfState = "/run/resource-agents"
	// ocfReason precedes the reason of a failure in what an agent prints.
	ocfReason = "ocf-exit-reason:"
	// ocfCheckLevel is the attribute that says how deep a deep monitor goes.
	ocfCheckLevel = "OCF_CHECK_LEVEL"
)

// Exit statuses of OCF agents.
const (
	ocfSuccess          = 0
	ocfGeneric          = 1
	ocfArguments        = 2
	ocfUnimplemented    = 3
	ocfPermission       = 4
	ocfNotInstalled     = 5
	ocfNotConfigured    = 6
	ocfNotRunning       = 7
	ocfPromoted         = 8
	ocfFailedPromoted   = 9
	ocfDegraded         = 190
	ocfDegradedPromoted = 191
)

var ocfWords = map[int]string{
	ocfSuccess: "success", ocfGeneric: "error", ocfArguments: "parameters not valid on this node",
	ocfUnimplemented: "not implemented",
	ocfPermission:    "not permitted", ocfNotInstalled: "not installed", ocfNotConfigured: "not configured",
	ocfNotRunning: "not running",
	ocfPromoted:   "running promoted", ocfFailedPromoted: "failed while promoted", ocfDegraded: "degraded",
	ocfDegradedPromoted: "degraded while promoted",
}

// ocfVerdict is what a failure means beyond itself: hard errors bar the node, fatal ones all nodes.
func ocfVerdict(status int) v1.Verdict {
	switch status {
	case ocfArguments, ocfUnimplemented, ocfPermission, ocfNotInstalled:
		return v1.Verdict_VERDICT_NOT_HERE
	case ocfNotConfigured:
		return v1.Verdict_VERDICT_NOWHERE
	}
	return v1.Verdict_VERDICT_UNSPECIFIED
}

// ocfAgent carries out calls by a resource agent of the Open Cluster Framework.
type ocfAgent struct {
	adapter
	program string
	// local is nil unless the resource is promotable.
	local *localCopy
}

func ocfAgentFor(h *host.Host, c agent.Call, cl *localCopy) ocfAgent {
	def := c.Definition.GetOcf()
	return ocfAgent{program: filepath.Join(h.OCFRoot, "resource.d", def.GetProvider(), def.GetAgent()), local: cl,
		adapter: adapter{Place: h.Place(host.KeyOf(c)), call: c}}
}

func runOCF(ctx context.Context, h *host.Host, c agent.Call) agent.Result {
	def := c.Definition.GetOcf()
	if !plainFile(def.GetProvider()) || !plainFile(def.GetAgent()) {
		return host.Failed(fmt.Errorf("type %s: provider %q and agent %q are not plain names", c.Type,
			def.GetProvider(),
			def.GetAgent()))
	}
	o := ocfAgentFor(h, c, localCopyOf(h, c))
	switch c.Entry {
	case agent.Monitor:
		return o.monitor(ctx)
	case agent.Online:
		if def.GetPromoteAll() {
			return o.startPromoted(ctx)
		}
		return o.start(ctx, "start")
	case agent.Offline:
		return o.offline(ctx)
	case agent.Clean:
		return o.clean(ctx)
	case agent.Migrate:
		return o.migrate(ctx)
	case agent.Receive:
		return o.start(ctx, "migrate_from")
	case agent.Promote, agent.Demote:
		return o.changeRole(ctx, c.Entry.String())
	case agent.Role:
		return o.role(ctx)
	case agent.Action:
		return o.action(ctx)
	case agent.AttrChanged:
		return o.reload(ctx)
	case agent.Close:
		o.Host.Watcher.Set(o.Key(), nil)
		o.forgetAll()
	}
	return agent.Result{}
}

// ocfAddresses are the attributes with the address that agents of provider heartbeat bring up.
var ocfAddresses = map[string]string{"IPaddr": "ip", "IPaddr2": "ip", "IPv6addr": "ipv6addr"}

// learnAddress remembers the address that the resource brings up, for Protect: there is no process that guard could
// kill. It says whether that is another one than before.
func (o ocfAgent) learnAddress() bool {
	def := o.call.Definition.GetOcf()
	attribute, ok := ocfAddresses[def.GetAgent()]
	if !ok || def.GetProvider() != "heartbeat" {
		return false
	}
	bare, _, _ := strings.Cut(o.call.Attributes[attribute], "/")
	ip, err := netip.ParseAddr(bare)
	if err != nil {
		return false // the agent will say so
	}
	address := netip.PrefixFrom(ip.WithZone(""), ip.BitLen()).String()
	if o.recall().address == address {
		return false
	}
	o.remember(func(a *adapted) { a.address = address })
	return true
}

// ocfAlone are agents that are not told that others of them run on other nodes. They would do something else than what
// a parallel group is for: share one address among all nodes, or wait to be promoted.
var ocfAlone = []string{"heartbeat:IPaddr2", "heartbeat:SAPInstance"}

// stateDir is ocfState for this node alone: there may be several on one machine, in a lab.
func stateDir(h *host.Host) string {
	id := fnv.New32a()
	id.Write([]byte(h.RunDir))
	return filepath.Join(ocfState, fmt.Sprintf("holdfast-%08x", id.Sum32()))
}

func makeStateDir(h *host.Host) error {
	if _, err := os.Stat(stateDir(h)); err == nil {
		return nil
	}
	for _, dir := range []string{ocfState, stateDir(h)} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return err
		}
		// As the package makes it: agents that change their user keep files there.
		if err := os.Chmod(dir, 0o755|os.ModeSticky); err != nil {
			return err
		}
	}
	return nil
}

// prepare makes the launch of an action. interval of the monitor that this is; 0: a probe, or no monitor.
func (o ocfAgent) prepare(action string, timeout, interval time.Duration) (host.Launch, error) {
	if err := makeStateDir(o.Host); err != nil {
		return host.Launch{}, err
	}
	def := o.call.Definition.GetOcf()
	env := []string{
		"OCF_ROOT=" + o.Host.OCFRoot, "OCF_RA_VERSION_MAJOR=1", "OCF_RA_VERSION_MINOR=1",
		"OCF_EXIT_REASON_PREFIX=" + ocfReason,
		"OCF_RESOURCE_INSTANCE=" + o.Resource, "OCF_RESOURCE_TYPE=" + def.GetAgent(),
		"OCF_RESOURCE_PROVIDER=" + def.GetProvider(),
		"HA_RSCTMP=" + stateDir(o.Host), "HA_debug=0",
		"OCF_RESKEY_CRM_meta_name=" + action, "OCF_RESKEY_CRM_meta_on_node=" + o.Host.Node,
		"OCF_RESKEY_CRM_meta_timeout=" + strconv.FormatInt(timeout.Milliseconds(), 10),
		"OCF_RESKEY_CRM_meta_interval=" + strconv.FormatInt(interval.Milliseconds(), 10),
	}
	promotable, err := o.promotableEnv()
	if err != nil {
		return host.Launch{}, err
	}
	if promotable != nil || o.call.Instances > 1 && !slices.Contains(ocfAlone, def.GetProvider()+":"+def.GetAgent()) {
		env = append(env, "OCF_RESKEY_CRM_meta_clone="+strconv.Itoa(o.call.Instance),
			"OCF_RESKEY_CRM_meta_clone_max="+strconv.Itoa(o.call.Instances),
			"OCF_RESKEY_CRM_meta_clone_node_max=1", "OCF_RESKEY_CRM_meta_globally_unique=false",
			"OCF_RESKEY_CRM_meta_notify=false")
	}
	env = append(env, promotable...)
	if promotable == nil {
		tools, _ := toolEnv(o.Host, plainTools) // most need none, and must be able to stop without them
		env = append(env, tools...)
	}
	switch action {
	case "migrate_to":
		env = append(env, "OCF_RESKEY_CRM_meta_migrate_source="+o.Host.Node,
			"OCF_RESKEY_CRM_meta_migrate_target="+o.call.Peer)
	case "migrate_from":
		env = append(env, "OCF_RESKEY_CRM_meta_migrate_source="+o.call.Peer,
			"OCF_RESKEY_CRM_meta_migrate_target="+o.Host.Node)
	case "monitor":
		level := "0"
		if o.call.Deep {
			level = o.call.Attributes[ocfCheckLevel]
			if level == "" {
				level = "10"
			}
		}
		// Without messages in other languages: it is what they set themselves, and the shell begins sooner.
		env = append(env, ocfCheckLevel+"="+level, "LANG=C")
	}
	for _, name := range slices.Sorted(maps.Keys(o.call.Attributes)) {
		value := o.call.Attributes[name]
		switch {
		case value == "", name == ocfCheckLevel: // what is not given is for the agent's own default
		case strings.ContainsAny(name, "=\x00") || strings.ContainsRune(value, 0):
			return host.Launch{}, attr.FaultOf(name,
				"can't be passed to an agent: it has a zero byte in it, or its name an equals sign")
		default:
			env = append(env, "OCF_RESKEY_"+name+"="+value)
		}
	}
	l := o.launch(o.program, action)
	l.Env = env
	return l, nil
}

// parameters are the attributes that are given, NAME=value.
func (o ocfAgent) parameters() []string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(o.call.Attributes)) {
		if value := o.call.Attributes[name]; value != "" && name != ocfCheckLevel {
			out = append(out, name+"="+value)
		}
	}
	return out
}

// saying puts an outcome into words: "IPaddr2 start: not installed (5): couldn't find command: ip".
func (o ocfAgent) saying(action string, out host.Outcome) string {
	what := out.How
	if out.Status >= 0 {
		what = fmt.Sprintf("status %d", out.Status)
		if w, known := ocfWords[out.Status]; known {
			what = fmt.Sprintf("%s (%d)", w, out.Status)
		}
	}
	s := fmt.Sprintf("%s %s: %s", o.call.Definition.GetOcf().GetAgent(), action, what)
	if r := ocfReasonOf(out.Output); r != "" {
		s += ": " + r
	}
	return s
}

// ocfReasonOf is the last reason that an agent gave, or else the end of what it printed.
func ocfReasonOf(output string) string {
	if _, after, ok := host.CutLast(output, ocfReason); ok {
		reason, _, _ := strings.Cut(after, "\n")
		return host.LastLines(reason)
	}
	return host.LastLines(output)
}

// interval of the next monitor, as an agent is told it; 0: that is a probe.
func (o ocfAgent) interval() time.Duration {
	if !o.recall().online {
		return 0
	}
	if d := o.call.Definition.GetLimits().GetMonitorInterval().AsDuration(); d >= time.Millisecond {
		return d
	}
	return time.Minute
}

func (o ocfAgent) monitor(ctx context.Context) agent.Result {
	learned := o.learnAddress()
	expected := o.recall().online
	l, err := o.prepare("monitor", o.call.Timeout, o.interval())
	if err != nil {
		return host.Failed(err)
	}
	def := o.call.Definition.GetOcf()
	// below resource.d it would be taken for an agent
	companion := filepath.Join(o.Host.OCFRoot, "notify.d", def.GetProvider(), def.GetAgent())
	accompanied := o.accompany(companion, o.parameters(), []string{"OCF_ROOT=" + o.Host.OCFRoot})
	out, err := o.runMonitor(ctx, l)
	if err != nil {
		return host.Failed(err)
	}
	r := o.judge(out, expected)
	r.WatchedPartly = o.watch(r.State == v1.ResourceState_RESOURCE_STATE_ONLINE) || accompanied
	if learned && r.State == v1.ResourceState_RESOURCE_STATE_ONLINE {
		o.Host.ProtectionChanged(o.Group) // what is not online is of no interest to guard before it is to be started
	}
	o.remember(func(a *adapted) {
		switch r.State {
		case v1.ResourceState_RESOURCE_STATE_ONLINE:
			a.online = true
		case v1.ResourceState_RESOURCE_STATE_OFFLINE:
			a.online = false
		}
	})
	return r
}

// judge tells what the outcome of a monitor means.
func (o ocfAgent) judge(out host.Outcome, expected bool) agent.Result {
	if o.promotesAll() && (out.Status == ocfSuccess || out.Status == ocfDegraded) {
		return agent.Result{State: v1.ResourceState_RESOURCE_STATE_FAULTED,
			Message: o.call.Definition.GetOcf().GetAgent() + " monitor: it runs, but is not promoted"}
	}
	switch out.Status {
	case -1:
		return agent.Result{State: v1.ResourceState_RESOURCE_STATE_UNKNOWN, Message: o.saying("monitor", out)}
	case ocfSuccess:
		return host.Found(true, false, "")
	case ocfPromoted:
		return host.Found(true, false, o.saying("monitor", out))
	case ocfDegraded, ocfDegradedPromoted:
		r := host.Found(true, false, o.saying("monitor", out))
		r.Confidence = 50
		return r
	case ocfNotRunning:
		return host.Found(false, false, o.saying("monitor", out))
	case ocfNotInstalled:
		if !expected {
			// What is not installed does not run. That matters only once it shall be started here.
			return agent.Result{State: v1.ResourceState_RESOURCE_STATE_OFFLINE, Message: o.saying("monitor", out),
				Verdict: ocfVerdict(out.Status)}
		}
	case ocfArguments, ocfUnimplemented, ocfPermission, ocfNotConfigured:
		if !expected {
			// The agent has not even looked. To stop it would fail in the same way, so it waits for a person to mend
			// that.
			return agent.Result{State: v1.ResourceState_RESOURCE_STATE_UNKNOWN, Message: o.saying("monitor", out),
				Verdict: ocfVerdict(out.Status)}
		}
	}
	return agent.Result{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Message: o.saying("monitor", out),
		Verdict: ocfVerdict(out.Status)}
}

// start runs an action after which the resource is online here: start, or migrate_from for what has come from another
// node.
func (o ocfAgent) start(ctx context.Context, action string) agent.Result {
	if o.learnAddress() {
		o.Host.ProtectionChanged(o.Group)
	}
	out, err := o.step(ctx, action, o.call.Timeout, func(l host.Launch) (host.Outcome, error) {
		return o.begin(ctx, l, func(out host.Outcome) bool { return out.Status == ocfSuccess })
	})
	switch {
	case err != nil:
		return host.Failed(err)
	case out.Status != ocfSuccess:
		return agent.Result{Err: o.saying(action, out), Verdict: ocfVerdict(out.Status)}
	}
	o.remember(func(a *adapted) { a.online = true })
	return agent.Result{}
}

// migrate moves the resource to another node while it runs. The monitor says where it is afterwards.
func (o ocfAgent) migrate(ctx context.Context) agent.Result {
	l, err := o.prepare("migrate_to", o.call.Timeout, 0)
	if err != nil {
		return host.Failed(err)
	}
	o.Host.Watcher.Set(o.Key(), nil)
	out, err := o.RunCall(ctx, "migrate_to", l)
	switch {
	case err != nil:
		return host.Failed(err)
	case out.Status != ocfSuccess:
		return agent.Result{Err: o.saying("migrate_to", out)}
	}
	return agent.Result{}
}

// halt runs stop once.
func (o ocfAgent) halt(ctx context.Context, timeout time.Duration) error {
	o.stepDown(ctx)
	out, err := o.step(ctx, "stop", timeout,
		func(l host.Launch) (host.Outcome, error) { return o.RunCall(ctx, "stop", l) })
	if err == nil && out.Status != ocfSuccess && !o.isCrashedPAF(ctx) {
		err = errors.New(o.saying("stop", out))
	}
	return err
}

func (o ocfAgent) offline(ctx context.Context) agent.Result {
	o.Host.Watcher.Set(o.Key(), nil)
	if err := o.halt(ctx, o.call.Timeout); err != nil {
		return host.Failed(err)
	}
	o.offlineNow()
	// The agent has stopped all that it knows. What it has left must not go on beside the service on another node.
	if err := o.StopLeftovers(ctx); err != nil {
		return host.Failed(err)
	}
	return agent.Result{}
}

// clean stops by the agent, and kills what is left. If the agent can't stop it while processes are in its way, it gets
// a second try without them. Only the agent knows of mounts, addresses and locks, so its word decides.
func (o ocfAgent) clean(ctx context.Context) agent.Result {
	o.Host.Watcher.Set(o.Key(), nil)
	var first error
	if o.call.CleanReason != agent.OfflineHung && o.call.CleanReason != agent.OfflineIneffective {
		part, cancel := host.Half(ctx)
		defer cancel()
		first = o.halt(part, host.TimeLeft(part))
		if first == nil {
			o.offlineNow()
			if err := o.End(ctx, nil); err != nil {
				return host.Failed(err)
			}
			return agent.Result{}
		}
	}
	if err := o.End(ctx, nil); err != nil {
		return host.Failed(errors.Join(first, err))
	}
	if err := o.halt(ctx, host.TimeLeft(ctx)); err != nil {
		return host.Failed(err)
	}
	o.offlineNow()
	return agent.Result{}
}

// ocfOwnActions are carried out by the calls of their own, or not at all.
var ocfOwnActions = []string{"start", "stop", "promote", "demote", "notify", "migrate_to", "migrate_from"}

func (o ocfAgent) action(ctx context.Context) agent.Result {
	name := o.call.Name
	if !slices.Contains(o.call.Definition.GetSupportedActions(), name) {
		return host.Failed(fmt.Errorf("type %s has no action %s%s", o.call.Type, name,
			oneOf(o.call.Definition.GetSupportedActions())))
	}
	if slices.Contains(ocfOwnActions, name) {
		return host.Failed(fmt.Errorf("%s can't be run by hand: bring the resource online or offline", name))
	}
	l, err := o.prepare(name, o.call.Timeout, 0)
	if err != nil {
		return host.Failed(err)
	}
	l.Argv = append(l.Argv, o.call.Arguments...)
	l.Output = host.MaxOutput
	out, err := o.inTurn(ctx, false, func() (host.Outcome, error) { return o.RunCall(ctx, name, l) })
	r := agent.Result{Output: out.Output}
	switch {
	case err != nil:
		r.Err = err.Error()
	case out.Status != ocfSuccess:
		r.Err = o.saying(name, out)
	}
	return r
}

// reload tells the agent of changed attributes, if it can be told.
func (o ocfAgent) reload(ctx context.Context) agent.Result {
	actions := o.call.Definition.GetSupportedActions()
	name := "reload-agent"
	if !slices.Contains(actions, name) {
		name = "reload"
		if !slices.Contains(actions, name) {
			return agent.Result{}
		}
	}
	l, err := o.prepare(name, o.call.Timeout, 0)
	if err != nil {
		return host.Failed(err)
	}
	out, err := o.inTurn(ctx, false, func() (host.Outcome, error) { return o.RunCall(ctx, name, l) })
	switch {
	case err != nil:
		return host.Failed(err)
	case out.Status != ocfSuccess:
		return agent.Result{Err: o.saying(name, out)}
	}
	return agent.Result{}
}

// checkOCF finds actions that an OCF agent must not be asked for.
func checkOCF(t *v1.ResourceType) (errs []error) {
	for _, name := range t.GetSupportedActions() {
		if slices.Contains(ocfOwnActions, name) {
			errs = append(errs, fmt.Errorf("%s can't be run by hand: only the cluster may call it", name))
		}
	}
	return errs
}
