package restart

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/node/operation"
	"github.com/holdfast-ha/holdfast/internal/node/upgrade"
)

// ClusterOptions are the flags of holdfast upgrade --all.
type ClusterOptions struct {
	Options
	// SSH is the command line that reaches another machine.
	SSH string
	// Hosts has the destination for SSH by the name of a machine, where its name or address will not do.
	Hosts map[string]string
	// Skip names the machines to leave as they are.
	Skip []string
}

// arbiterLimit is how long the nodes may take to use an arbiter again.
const arbiterLimit = 2 * time.Minute

// A fleet runs holdfast upgrade on the machines of a cluster.
type fleet interface {
	report(ctx context.Context, m upgrade.Machine) (upgrade.Report, error)
	// upgrade writes what the command prints to out.
	upgrade(ctx context.Context, m upgrade.Machine, out io.Writer, flags ...string) error
}

// The command has lost sight of a machine, whose own upgrade goes on.
var (
	errCutOff      = errors.New("the connection has ended")
	errInterrupted = errors.New("this command was interrupted")
)

// clusterRun gives each machine its turn. It keeps no record of its own: the machines' reports tell what is left.
type clusterRun struct {
	admin.Session
	ClusterOptions
	fleet fleet
	own   upgrade.Report
	// changed: some machine has had a turn.
	changed bool
}

// RunAll upgrades the machines of this node's cluster one after the other, and stops at the first that fails.
func RunAll(ctx context.Context, s admin.Session, o ClusterOptions) error {
	if err := o.check(); err != nil {
		return err
	}
	own, err := Report(ctx, s.Cluster, o.Version)
	if err != nil {
		return err
	}
	if own.Node == "" {
		return failure.Conflict("this machine is no node of a cluster").Then("run the command on a node")
	}
	shells, err := newShells(o, own.Node)
	if err != nil {
		return err
	}
	outliveTerminal()
	c := &clusterRun{Session: s, ClusterOptions: o, fleet: shells, own: own}
	return c.steps(ctx)
}

func (c *clusterRun) say(format string, args ...any) { fmt.Fprintf(c.Out, format+"\n", args...) }

func (c *clusterRun) steps(ctx context.Context) error {
	if c.own.Busy {
		return failure.Conflict("an upgrade runs on this machine").Then("wait for it, and repeat this command")
	}
	// While this node is down, nobody can say which machines there are.
	if c.own.Unfinished && !c.Check && !slices.Contains(c.Skip, c.own.Node) {
		if err := c.turn(ctx, upgrade.Machine{Name: c.own.Node}); err != nil {
			return stopped(c.own.Node, err, nil)
		}
	}
	machines, why, err := c.survey(ctx)
	if err == nil && !c.Check && slices.ContainsFunc(machines, upgrade.Machine.Interrupted) {
		if err := c.finishInterrupted(ctx, machines); err != nil {
			return err
		}
		machines, why, err = c.survey(ctx)
	}
	if err != nil {
		return err
	}
	if len(why) > 0 {
		return refused(why)
	}
	turns := upgrade.Order(machines)
	if len(turns) > 0 {
		c.say("to upgrade to %s, in this order: %s", c.Version, strings.Join(names(turns), ", "))
		if why := c.checkTurns(ctx, turns); len(why) > 0 {
			return refused(why)
		}
	}
	if c.Check && len(turns) > 0 {
		c.say("the upgrade can begin; nothing was changed")
		return nil
	}
	for i, m := range turns {
		if err := c.turn(ctx, m); err != nil {
			return stopped(m.Name, err, turns[i+1:])
		}
	}
	if len(turns) == 0 {
		c.say("%s", c.summary(machines))
		return nil
	}
	return c.conclude(ctx)
}

// finishInterrupted gives those machines their turns that an earlier run has left half-way. Until they are back, the
// cluster is degraded, and all checks would refuse.
func (c *clusterRun) finishInterrupted(ctx context.Context, machines []upgrade.Machine) error {
	turns := upgrade.Order(machines)
	for i, m := range turns {
		if m.Interrupted() && m.Objection(c.own) == "" {
			if err := c.turn(ctx, m); err != nil {
				return stopped(m.Name, err, turns[i+1:])
			}
		}
	}
	return nil
}

func names(machines []upgrade.Machine) (all []string) {
	for _, m := range machines {
		all = append(all, m.Name)
	}
	return all
}

func refused(why []string) error {
	return &failure.Error{Code: errcode.Conflict, Faults: why,
		Message: "the cluster is not ready for the upgrade", Next: "when that has changed, repeat this command"}
}

// stopped is the failure of a machine's turn.
func stopped(machine string, cause error, untouched []upgrade.Machine) error {
	f := &failure.Error{Code: errcode.Failed, Next: "follow the advice of " + machine + ", and repeat this command"}
	if errors.Is(cause, context.Canceled) {
		cause = errInterrupted
	}
	if errors.Is(cause, errCutOff) || errors.Is(cause, errInterrupted) {
		f.Code = errcode.Unknown
		f.Next = machine + " may still go on with its own upgrade; repeat this command"
	}
	f.Message = fmt.Sprintf("the upgrade has stopped at %s: %v", machine, cause)
	if len(untouched) > 0 {
		f.Message += "; not begun: " + strings.Join(names(untouched), ", ")
	}
	return f
}

// survey asks each machine for its report, and lists the objections to them.
func (c *clusterRun) survey(ctx context.Context) (machines []upgrade.Machine, why []string, err error) {
	if machines, err = c.machines(ctx); err != nil {
		return nil, nil, err
	}
	defer c.End()
	for i := range machines {
		m := &machines[i]
		c.Show("asking " + m.Name)
		if m.Report, err = c.fleet.report(ctx, *m); err != nil {
			why = append(why, fmt.Sprintf("%s: %v", m.Name, err))
		} else if objection := m.Objection(c.own); objection != "" {
			why = append(why, objection)
		}
	}
	return machines, why, ctx.Err()
}

// machines are those of the cluster, without those to skip.
func (c *clusterRun) machines(ctx context.Context) ([]upgrade.Machine, error) {
	status, err := operation.Ask[v1.StatusResponse](ctx, c.Cluster, &v1.StatusRequest{})
	if err != nil {
		return nil, err
	}
	quorum, err := operation.Ask[v1.ShowQuorumResponse](ctx, c.Cluster, &v1.ShowQuorumRequest{})
	if err != nil {
		return nil, err
	}
	signals, err := operation.Ask[v1.ListSignalsResponse](ctx, c.Cluster, &v1.ListSignalsRequest{})
	if err != nil {
		return nil, err
	}
	machines := upgrade.Machines(status, quorum, turnHolders(signals))
	known := names(machines)
	for _, name := range slices.Concat(c.Skip, slices.Sorted(maps.Keys(c.Hosts))) {
		if !slices.Contains(known, name) {
			return nil, failure.NotThere("node or arbiter", name, known)
		}
	}
	machines = slices.DeleteFunc(machines, func(m upgrade.Machine) bool { return slices.Contains(c.Skip, m.Name) })
	if len(machines) == 0 {
		return nil, failure.Usage("--skip leaves no machine to upgrade")
	}
	return machines, nil
}

// checkTurns looks for all that would stop the upgrade half-way, and leave the versions mixed.
func (c *clusterRun) checkTurns(ctx context.Context, turns []upgrade.Machine) (why []string) {
	switch {
	case turns[0].Interrupted():
		return []string{"the upgrade of " + turns[0].Name + " is unfinished; a run without --check finishes it first"}
	case turns[0].IsArbiter(): // no node will judge the cluster
		if err := c.awaitHealth(ctx, settleLimit); err != nil {
			return []string{err.Error()}
		}
	}
	defer c.End()
	for _, m := range turns {
		c.Show("checking " + m.Name)
		var said strings.Builder
		// One failure is enough: a sick cluster would make each of the others wait, and say the same.
		if err := c.fleet.upgrade(ctx, m, &said, append(c.flags(), "--check")...); err != nil {
			return strings.Split(fmt.Sprintf("%s%s: %v", &said, m.Name, err), "\n")
		}
	}
	if c.InPlace {
		return nil
	}
	// A node can't know that an earlier turn will bring it a group which can't leave again.
	nodes := slices.DeleteFunc(slices.Clone(turns), upgrade.Machine.IsArbiter)
	return rehearse(ctx, c.Cluster, names(nodes)...)
}

// flags that each machine gets.
func (c *clusterRun) flags() []string {
	flags := []string{"--timeout=" + c.Timeout.String()}
	if c.InPlace {
		flags = append(flags, "--in-place")
	}
	return flags
}

// turn upgrades one machine. A node judges the cluster itself. An arbiter can't, so this does it for the arbiter.
func (c *clusterRun) turn(ctx context.Context, m upgrade.Machine) error {
	if m.IsArbiter() && !m.Interrupted() {
		if err := c.awaitHealth(ctx, settleLimit); err != nil {
			return err
		}
	}
	c.changed = true
	if err := c.fleet.upgrade(ctx, m, c.Out, c.flags()...); err != nil {
		return err
	}
	if m.IsArbiter() {
		return c.awaitHealth(ctx, arbiterLimit)
	}
	return nil
}

func (c *clusterRun) awaitHealth(ctx context.Context, limit time.Duration) error {
	return until(ctx, c.Session, min(limit, c.Timeout), func() []string {
		status, err := operation.Ask[v1.StatusResponse](ctx, c.Cluster, &v1.StatusRequest{})
		if err != nil {
			return []string{err.Error()}
		}
		return append(upgrade.Cluster{Status: status}.Unwell(), tryArbiters(ctx, c.Cluster)...)
	})
}

// conclude asks all machines again: a node may have joined, or got yet another package, while the others had their
// turns.
func (c *clusterRun) conclude(ctx context.Context) error {
	machines, why, err := c.survey(ctx)
	if err != nil {
		return err
	}
	for _, m := range upgrade.Order(machines) {
		why = append(why, m.Name+" still needs an upgrade")
	}
	if len(why) > 0 {
		return &failure.Error{Code: errcode.Failed, Faults: why, Message: "the last check of the machines has failed",
			Next: "repair that, and repeat this command"}
	}
	c.say("%s", c.summary(machines))
	return nil
}

func (c *clusterRun) summary(machines []upgrade.Machine) string {
	text := fmt.Sprintf("%s %s %s", human.List(names(machines)), human.Either(len(machines) == 1, "runs", "run"),
		c.Version)
	if len(c.Skip) > 0 {
		text += "; skipped: " + strings.Join(c.Skip, ", ")
	}
	if !c.changed {
		text += "; there was nothing to do"
	}
	return text
}
