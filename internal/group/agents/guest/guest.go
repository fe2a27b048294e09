package guest

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/printable"
	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/attr"
	"github.com/holdfast-ha/holdfast/internal/group/host"
	"github.com/holdfast-ha/holdfast/internal/guest/qmp"
	"github.com/holdfast-ha/holdfast/internal/guest/vitals"
)

// guestAttributes are those that VirtualMachine and Libvirt have in common.
func guestAttributes() []*v1.Attribute {
	return []*v1.Attribute{
		{Name: "StopWait", Kind: attr.Duration, Default: "2m",
			Description: "Time between the power button and the kill. " +
				"It ends 10 s before offlineTimeout at the latest."},
		{Name: "GuestAgent", Kind: attr.Boolean, Default: "false", Looks: true,
			Description: "Whether qemu-guest-agent runs in it. " +
				"A start waits for its answer. HealthCommand implies it."},
		{Name: "HealthCommand", Kind: attr.List, Looks: true,
			Description: "Runs in the guest at each monitor, and must exit with 0. " +
				"A start waits for its first success."},
		{Name: "RestartCommand", Kind: attr.List, Looks: true,
			Description: "Runs in the guest when HealthCommand fails. Without it, the guest is faulted at once."},
		{Name: "RestartAttempts", Kind: attr.Integer, Default: "2", Looks: true,
			Description: "How often that is tried before the guest is faulted. Ten minutes of health reset the count."},
		{Name: "RestartWait", Kind: attr.Duration, Default: "1m", Looks: true,
			Description: "Time that the application has to become healthy after RestartCommand."},
		{Name: "HangWait", Kind: attr.Duration, Default: "1m", Looks: true,
			Description: "Silence of the guest agent or of QEMU after which the guest is faulted."},
		{Name: "BootWait", Kind: attr.Duration, Default: "5m", Looks: true,
			Description: "Time that the guest has to become healthy after a start or reboot."},
		{Name: "OwnDisks", Kind: attr.Boolean, Default: "false", Looks: true,
			Description: "Whether each node is meant to have its own copy of the disks. Drills then accept that."},
	}
}

func checkGuest(a map[string]string) (errs []error) {
	if a["RestartCommand"] != "" && a["HealthCommand"] == "" {
		errs = append(errs, errors.New("RestartCommand needs HealthCommand, which says when to run it"))
	}
	if n, _ := strconv.Atoi(a["RestartAttempts"]); n < 0 || n > 100 {
		errs = append(errs, attr.FaultOf("RestartAttempts", "%d is not a number from 0 to 100", n))
	}
	return errs
}

// stopWait leaves an offline the time for the kill.
func stopWait(ctx context.Context, a map[string]string) time.Duration {
	return min(attr.ParseDuration(a["StopWait"]),
		max(host.TimeLeft(ctx)/2, host.TimeLeft(ctx)-2*host.KillTime).Round(time.Second))
}

// guest is the inside of a virtual machine that runs.
type guest struct {
	host.Place
	a map[string]string
	// dial returns once the agent in the guest has answered. The connection ends with the context.
	dial func(context.Context) (guestAgent, error)
}

type guestAgent interface {
	qmp.Executor
	Close()
}

func (g guest) hasAgent() bool { return g.a["GuestAgent"] == "true" || g.a["HealthCommand"] != "" }

func (g guest) limits() vitals.Limits {
	l := vitals.Limits{
		Boot: attr.ParseDuration(g.a["BootWait"]), Start: attr.ParseDuration(g.a["RestartWait"]),
		Silence: attr.ParseDuration(g.a["HangWait"]),
		Forget:  10 * time.Minute,
	}
	if g.a["RestartCommand"] != "" {
		l.Restarts, _ = strconv.Atoi(g.a["RestartAttempts"])
	}
	return l
}

// update the guest's health in its record, which the next engine reads.
func (g guest) update(change func(*vitals.State)) vitals.State {
	r := g.Record()
	before := r.Health
	if links.Of(g.Host).of(g.Key()).reset.Swap(false) {
		r.Health.Reset(host.SinceBoot(), g.limits())
	}
	if change(&r.Health); r.Health != before && g.Save(r) != nil {
		g.Keep(r) // a full run directory must not lift the limits
	}
	return r.Health
}

// commandTime is how long a command in the guest is waited for. A monitor has room for two.
const commandTime = 20 * time.Second

// exec runs the command of an attribute in the guest, or only greets the agent if there is none.
func (g guest) exec(ctx context.Context, attribute string) (vitals.Finding, error) {
	ctx, cancel := context.WithTimeout(ctx, min(commandTime, host.TimeLeft(ctx)/2))
	defer cancel()
	greeting := time.AfterFunc(answerTime, cancel)
	c, err := g.dial(ctx)
	if greeting.Stop(); err != nil {
		return vitals.Silent, qmp.ErrSilent
	}
	defer c.Close()
	argv, _ := shellwords.Split(g.a[attribute])
	if len(argv) == 0 {
		return vitals.Well, nil
	}
	// A daemon that a restart leaves behind would keep a captured output open.
	exit, err := qmp.Run(ctx, c, argv, attribute == "HealthCommand")
	if err == nil {
		err = exit.Err()
	}
	if err == nil {
		return vitals.Well, nil
	}
	finding := vitals.Sick
	// A guest that hangs, or whose file systems a backup has frozen, would not be helped by a restart of its
	// application.
	if errors.Is(err, qmp.ErrSilent) || errors.Is(err, qmp.ErrUnfinished) || qmp.Disabled(err) {
		finding = vitals.Silent
	}
	said := host.LastLines(printable.Output([]byte(err.Error())))
	if output := host.LastLines(printable.Output(append(exit.Stdout, exit.Stderr...))); output != "" {
		said += ": " + output
	}
	return finding, fmt.Errorf("%s in the guest: %s", attribute, said)
}

// askToStop is for a guest in which nothing listens to the power button. Its agent does not answer this command.
func (g guest) askToStop(ctx context.Context) {
	if !g.hasAgent() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	if c, err := g.dial(ctx); err == nil {
		defer c.Close()
		_ = c.Execute(ctx, "guest-shutdown", nil, nil)
	}
}

// awaitBoot returns when the guest is healthy. lost says why it never will be.
func (g guest) awaitBoot(ctx context.Context, lost func() error) error {
	if !g.hasAgent() {
		return nil
	}
	until := g.update(func(s *vitals.State) { s.Reset(host.SinceBoot(), g.limits()) }).BootUntil
	for {
		_, err := g.exec(ctx, "HealthCommand")
		if err == nil {
			g.update(func(s *vitals.State) { *s = vitals.State{} })
			return nil
		}
		if why := lost(); why != nil {
			return fmt.Errorf("%w during its start", why)
		}
		if host.SinceBoot() >= until || !host.Rest(ctx, time.Second/4) {
			return fmt.Errorf("the guest has not become healthy: %w", err)
		}
	}
}

func faulty(why string) agent.Result {
	return agent.Result{State: v1.ResourceState_RESOURCE_STATE_FAULTED, Message: why}
}

func doubtful(confidence int, why string) agent.Result {
	return agent.Result{State: v1.ResourceState_RESOURCE_STATE_ONLINE, Confidence: confidence, Message: why}
}

// monitor a guest whose processors run.
func (g guest) monitor(ctx context.Context, call agent.Call) agent.Result {
	finding, err := vitals.Well, error(nil)
	if g.hasAgent() {
		finding, err = g.exec(ctx, "HealthCommand")
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return host.Failed(ctx.Err())
	}
	verdict, state := g.judge(finding, call.MayRepair)
	switch {
	case verdict == vitals.Healthy:
		return doubtful(100, "")
	case verdict == vitals.Wait:
		return doubtful(50, err.Error())
	case verdict == vitals.Fault && finding == vitals.Silent:
		return faulty("the guest hangs: " + err.Error())
	case verdict == vitals.Fault && state.Restarts > 0:
		return faulty(fmt.Sprintf("%v; RestartAttempts (%d) are used up", err, state.Restarts))
	case verdict == vitals.Fault:
		return faulty(err.Error())
	}
	r := doubtful(50, err.Error())
	r.Repaired = fmt.Sprintf("its application is restarted (%d of %d): %v", state.Restarts, g.limits().Restarts, err)
	if _, err := g.exec(ctx, "RestartCommand"); err != nil {
		r.Repaired += "; " + err.Error()
	}
	g.Note("monitor", r.Repaired)
	return r
}

func (g guest) judge(f vitals.Finding, mayRestart bool) (verdict vitals.Verdict, state vitals.State) {
	state = g.update(func(s *vitals.State) { verdict = s.Judge(host.SinceBoot(), g.limits(), f, mayRestart) })
	return verdict, state
}

// unanswered is the result of a monitor whose question the hypervisor has not answered.
func (g guest) unanswered(err error) agent.Result {
	if verdict, _ := g.judge(vitals.Silent, false); verdict == vitals.Fault {
		return faulty("QEMU hangs: " + err.Error())
	}
	return doubtful(20, err.Error())
}

// paused is the result of a monitor that finds the guest stopped on purpose.
func (g guest) paused(state string) agent.Result {
	g.update((*vitals.State).Paused)
	return doubtful(20, "the guest is "+state)
}
