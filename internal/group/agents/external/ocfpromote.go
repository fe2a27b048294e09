package external

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/base/terms"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

// ocfInfinity is the greatest score.
const ocfInfinity = 1_000_000

// crmTools are the commands of Pacemaker that agents call, and that this program answers.
var crmTools = []string{"attrd_updater", "crm_attribute", "crm_master", "crm_mon", "crm_node", "crm_resource"}

// crmScripts stand in for programs that agents call only on their way to those.
var crmScripts = map[string]string{
	// Unless this names a release, agents take the host's name for the node's.
	"pacemakerd": "#!/bin/sh\necho 'Pacemaker 2.1.0 (as Holdfast answers its commands)'\n",
	// Agents hand its output to crm_mon, which asks the cluster instead.
	"cibadmin": "#!/bin/sh\nexit 1\n",
}

// Directories of the tools. That for plain agents lacks crmScripts: with those an agent would stop taking the host's
// name for the node's, and it may have written that name to its disks.
const (
	promotableTools = "bin"
	plainTools      = "plain"
)

// installTools makes them anew with each start of the daemon, whose program may have moved.
func installTools(h *host.Host) (err error) {
	t := installations.Of(h)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.done {
		return nil
	}
	for _, set := range []string{promotableTools, plainTools} {
		dir := filepath.Join(h.ToolDir, set)
		err = errors.Join(err, os.RemoveAll(dir), os.MkdirAll(dir, 0o755))
		for _, name := range crmTools {
			err = cmp.Or(err, os.Symlink(h.Program, filepath.Join(dir, name)))
		}
	}
	for name, text := range crmScripts {
		file := filepath.Join(h.ToolDir, promotableTools, name)
		err = cmp.Or(err, atomicfile.WriteVolatile(file, []byte(text), 0o755))
	}
	t.done = err == nil
	return err
}

// An installation notes whether a host has installed the tools.
type installation struct {
	mu   sync.Mutex
	done bool
}

var installations = host.State[*installation]{New: func(*host.Host) *installation { return &installation{} }}

// toolEnv tells an agent where it finds the cluster.
func toolEnv(h *host.Host, set string) ([]string, error) {
	if err := installTools(h); err != nil {
		return nil, err
	}
	bin := filepath.Join(h.ToolDir, set)
	return []string{
		"HA_SBIN_DIR=" + bin, "PATH=" + bin + ":" + strings.TrimPrefix(host.DefaultPath, "PATH="),
		"HOLDFAST_API=" + h.APISocket,
	}, nil
}

// promotableEnv tells an agent that it may be promoted.
func (o ocfAgent) promotableEnv() ([]string, error) {
	if o.local == nil {
		return nil, nil
	}
	env, err := toolEnv(o.Host, promotableTools)
	if err != nil {
		return nil, err
	}
	env = append(env, "OCF_RESKEY_CRM_meta_promotable=true", "OCF_RESKEY_CRM_meta_notify=true",
		"OCF_RESKEY_crm_feature_set=3.10.2") // of that release
	if bash := host.FindProgram("bash"); bash != "" {
		env = append(env, "SHELL="+bash) // their library asks $SHELL for a process substitution
	}
	most := 1
	if o.promotesAll() {
		most = max(o.call.Instances, 1)
	}
	for _, role := range []string{"OCF_RESKEY_CRM_meta_master", "OCF_RESKEY_CRM_meta_promoted"} {
		env = append(env, role+"_max="+strconv.Itoa(most), role+"_node_max=1")
	}
	return env, nil
}

// bid is made of the promotion score that an agent has set. Without a positive one the copy must not lead.
func (o ocfAgent) bid(ctx context.Context) *v1.Bid {
	said, err := read(ctx, o.Host, func(s *statepb.State) string {
		of, name := s.GetNodeAttributes()[o.Host.Node], terms.ScoreAttribute(o.Resource)
		return cmp.Or(of.GetUntilReboot()[name], of.GetForever()[name])
	})
	switch {
	case err != nil:
		return &v1.Bid{Refusal: "its promotion score is not known: " + err.Error()}
	case said == "":
		return &v1.Bid{Refusal: "its agent has set no promotion score"}
	}
	score, _ := strconv.ParseInt(strings.Replace(said, "INFINITY", strconv.Itoa(ocfInfinity), 1), 10, 64)
	if score <= 0 {
		return &v1.Bid{Score: score, Refusal: fmt.Sprintf("its agent has set the promotion score %q", said)}
	}
	return &v1.Bid{Score: score}
}

func (o ocfAgent) role(ctx context.Context) agent.Result {
	l, err := o.prepare("monitor", o.call.Timeout, o.interval())
	if err != nil {
		return host.Failed(err)
	}
	out, err := o.runMonitor(ctx, l)
	if err != nil {
		return host.Failed(err)
	}
	switch out.Status {
	case ocfPromoted, ocfDegradedPromoted:
		return host.Role(o.call, true, o.bid(ctx))
	case ocfSuccess, ocfDegraded:
		return host.Role(o.call, false, o.bid(ctx))
	case ocfNotRunning, ocfNotInstalled:
		return host.NoRole(o.call)
	case ocfFailedPromoted:
		if o.isPAF() && !o.countsAsLeader(ctx) { // its server is down, and another one may lead by now
			return host.NoRole(o.call)
		}
		return agent.Result{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Message: o.saying("monitor", out)}
	}
	return agent.Result{State: v1.ResourceState_RESOURCE_STATE_UNKNOWN, Message: o.saying("monitor", out)}
}

// changeRole runs promote or demote. Either may restart the service, so what it leaves running belongs to that.
func (o ocfAgent) changeRole(ctx context.Context, action string) agent.Result {
	out, err := o.step(ctx, action, host.TimeLeft(ctx), func(l host.Launch) (host.Outcome, error) {
		l.Service, l.Keep = true, true
		return o.Run(ctx, l)
	})
	switch {
	case err != nil:
		return host.Failed(err)
	case out.Status == ocfSuccess, action == state.StepDemote && out.Status == ocfNotRunning:
		return agent.Result{}
	}
	return agent.Result{Err: o.saying(action, out), Verdict: ocfVerdict(out.Status)}
}

// stepDown demotes a leader that is about to be stopped, as agents expect. Whether that worked, their stop will tell.
func (o ocfAgent) stepDown(ctx context.Context) {
	if o.local == nil {
		return
	}
	ctx, cancel := host.Half(ctx)
	defer cancel()
	if o.role(ctx).State != v1.ResourceState_RESOURCE_STATE_OFFLINE {
		o.changeRole(ctx, state.StepDemote)
	}
}
