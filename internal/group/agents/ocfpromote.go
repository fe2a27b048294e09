package agents

import (
	"bytes"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/atomicfile"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
)

// crmTool is what promotable agents find under the names of Pacemaker's tools.
//
//go:embed crm/tool.sh
var crmTool []byte

// ocfInfinity is the greatest score.
const ocfInfinity = 1_000_000

// attributeDirs are where crmTool keeps attributes until a reboot, and for ever.
func (h *Host) attributeDirs() (reboot, forever string) {
	return filepath.Join(h.stateDir(), "attributes"), filepath.Join(h.toolDir, "attributes")
}

// promotableEnv tells an agent that it may be promoted, and installs the tools with which it says how fit it is.
func (o ocfAgent) promotableEnv() ([]string, error) {
	if !o.call.Definition.GetPromotable() {
		return nil, nil
	}
	bin := filepath.Join(o.h.toolDir, "bin")
	for _, name := range []string{"crm_master", "crm_attribute", "crm_node"} {
		file := filepath.Join(bin, name)
		if there, err := os.ReadFile(file); err == nil && bytes.Equal(there, crmTool) {
			continue
		}
		if err := errors.Join(os.MkdirAll(bin, 0o755), atomicfile.WriteVolatile(file, crmTool, 0o755)); err != nil {
			return nil, err
		}
	}
	reboot, forever := o.h.attributeDirs()
	env := []string{
		"HA_SBIN_DIR=" + bin, "PATH=" + bin + ":" + strings.TrimPrefix(defaultPath, "PATH="),
		"HOLDFAST_UNTIL_REBOOT=" + reboot, "HOLDFAST_FOREVER=" + forever, "OCF_RESKEY_CRM_meta_promotable=true",
	}
	for _, limit := range []string{"master_max", "master_node_max", "promoted_max", "promoted_node_max"} {
		env = append(env, "OCF_RESKEY_CRM_meta_"+limit+"=1")
	}
	return env, nil
}

// bid is made of the promotion score that the agent has set. Without a positive one it does not want to lead.
func (o ocfAgent) bid() *v1.Bid {
	reboot, forever := o.h.attributeDirs()
	b, err := os.ReadFile(filepath.Join(reboot, "master-"+o.resource))
	if err != nil {
		b, err = os.ReadFile(filepath.Join(forever, "master-"+o.resource))
	}
	if err != nil {
		return &v1.Bid{Refusal: "its agent has set no promotion score"}
	}
	said := strings.TrimSpace(string(b))
	score, _ := strconv.ParseInt(strings.Replace(said, "INFINITY", strconv.Itoa(ocfInfinity), 1), 10, 64)
	if score <= 0 {
		return &v1.Bid{Score: score, Refusal: fmt.Sprintf("its agent has set the promotion score %q", said)}
	}
	return &v1.Bid{Score: score}
}

func (o ocfAgent) role(ctx context.Context) agent.Result {
	l, err := o.prepare("monitor", o.call.Timeout, o.interval())
	if err != nil {
		return failed(err)
	}
	out, err := o.run(ctx, l)
	if err != nil {
		return failed(err)
	}
	switch out.status {
	case ocfPromoted, ocfDegradedPromoted:
		return role(o.call, true, o.bid())
	case ocfSuccess, ocfDegraded:
		return role(o.call, false, o.bid())
	case ocfNotRunning, ocfNotInstalled:
		return noRole(o.call)
	case ocfFailedPromoted:
		return agent.Result{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Message: o.saying("monitor", out)}
	}
	return agent.Result{State: v1.ResourceState_RESOURCE_STATE_UNKNOWN, Message: o.saying("monitor", out)}
}

// changeRole runs promote or demote. Either may restart the service, so what it leaves running belongs to that.
func (o ocfAgent) changeRole(ctx context.Context, action string) agent.Result {
	l, err := o.prepare(action, timeLeft(ctx), 0)
	if err != nil {
		return failed(err)
	}
	l.service, l.keep = true, true
	out, err := o.run(ctx, l)
	switch {
	case err != nil:
		return failed(err)
	case out.status == ocfSuccess, action == "demote" && out.status == ocfNotRunning:
		return agent.Result{}
	}
	return agent.Result{Err: o.saying(action, out), Verdict: ocfVerdict(out.status)}
}

// stepDown demotes a leader that is about to be stopped, as agents expect. Whether that worked, their stop will tell.
func (o ocfAgent) stepDown(ctx context.Context) {
	if !o.call.Definition.GetPromotable() {
		return
	}
	ctx, cancel := half(ctx)
	defer cancel()
	if o.role(ctx).State != v1.ResourceState_RESOURCE_STATE_OFFLINE {
		o.changeRole(ctx, "demote")
	}
}
