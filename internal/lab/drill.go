package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// A drill takes everything away once from clusters that need coordination points: power, networks, the points. The
// service's processes record their lives themselves, so it shows who ran when.

// drills by the names of their clusters.
var drills = map[string]shape{"arbiter": withArbiter, "lock-disk": withLockDisk, "three-points": withThreePoints, "sites": withPreferred}

var drillOrder = []string{"arbiter", "lock-disk", "three-points", "sites"}

// A DrillStep is one loss and what became of the service. Times count from the loss.
type DrillStep struct {
	Cluster string `json:"cluster"`
	Lost    string `json:"lost"`
	// Who served before, and when its last process was gone.
	From string        `json:"from"`
	Gone time.Duration `json:"gone_ns,omitempty"`
	// Who serves afterwards, and when its first process started. The same node: the service went on.
	To      string        `json:"to"`
	Started time.Duration `json:"started_ns,omitempty"`
	// What must not be.
	Fault string `json:"fault,omitempty"`
}

// drill is a bench that loses things for another purpose.
type drill struct {
	*bench
	cluster string
	done    func(DrillStep)
}

// Drill goes through the clusters of these names, all if there are none, and gives each step to done.
func Drill(ctx context.Context, o Options, names []string, done func(DrillStep)) error {
	if len(names) == 0 {
		names = drillOrder
	}
	for _, name := range names {
		if drills[name] == "" {
			return bad("there is no drill %q; there are %s", name, strings.Join(drillOrder, ", "))
		}
	}
	o.Tune.Lives = true
	d := &drill{bench: newBench(BenchOptions{Options: o, Progress: o.Progress}), done: done}
	d.probeLimit, d.patience = time.Second, 3*settleLimit // a busy machine is no reason to fail
	defer d.close()
	for _, name := range names {
		d.cluster = name
		if err := d.run(ctx, drills[name]); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

func (d *drill) run(ctx context.Context, s shape) error {
	d.o.Progress("== " + string(s))
	if err := d.open(ctx, s); err != nil {
		return err
	}
	split, apart := d.split, "the links between the nodes"
	if s == withPreferred {
		split, apart = d.splitPreferred, "the links between the sites"
	}
	for _, loss := range []struct {
		what string
		run  func(context.Context) (BenchRun, error)
	}{
		{"power of the node that serves", func(ctx context.Context) (BenchRun, error) { return d.takeover(ctx, d.lab.Kill, d.lab.Start) }},
		{"all its links and disks", func(ctx context.Context) (BenchRun, error) { return d.takeover(ctx, d.cutOff, d.lab.Heal) }},
		{apart, split},
	} {
		run, err := loss.run(ctx)
		if err != nil {
			return fmt.Errorf("%s: %w", loss.what, err)
		}
		if err := d.moved(loss.what, run); err != nil {
			return err
		}
	}
	for _, point := range d.lab.rec.Plan.points() {
		if err := d.withoutPoint(ctx, point); err != nil {
			return fmt.Errorf("%s: %w", point, err)
		}
	}
	if err := d.settle(ctx); err != nil {
		return err
	}
	lives, err := d.lab.lives()
	if pairs := together(lives); len(pairs) > 0 {
		err = errors.Join(err, fmt.Errorf("the service ran on two nodes at once: %+v", pairs))
	}
	return err
}

// takeover takes something from the node that serves, waits until another one does, and gives it back.
func (d *drill) takeover(ctx context.Context, lose func(node string) (time.Duration, error), mend func(node string) error) (run BenchRun, err error) {
	if run.From, _, err = d.active(ctx); err != nil {
		return run, err
	}
	if d.fault, err = lose(run.From); err != nil {
		return run, err
	}
	err = within(ctx, outageLimit, "recovery", func(ctx context.Context) error {
		o, err := d.prober.AwaitMove(ctx, d.fault, []string{run.From}, steadyTime)
		run.To = o.Node
		return err
	})
	return run, errors.Join(err, mend(run.From))
}

// moved tells how the service came from one side to the other.
func (d *drill) moved(what string, run BenchRun) error {
	step := DrillStep{Cluster: d.cluster, Lost: what, From: run.From, To: run.To, Fault: run.Fault}
	if !run.Stayed {
		lives, err := d.lab.lives()
		if err != nil {
			return err
		}
		last, first, ok := handedOver(lives, d.fault, []string{run.From})
		step.Gone, step.Started = max(last.Last-d.fault, 0), first.Start-d.fault // it may have died between two words
		switch {
		case !ok:
			step.Fault = "no end or no start is recorded"
		case last.Last >= first.Start:
			step.Fault = "it ran on both at once"
		}
	}
	d.done(step)
	return nil
}

// pointAway is how long a drill goes on without a coordination point.
const pointAway = 2 * time.Second

// withoutPoint: nothing may stop while the nodes see each other.
func (d *drill) withoutPoint(ctx context.Context, point string) error {
	from, _, err := d.active(ctx)
	if err != nil {
		return err
	}
	before, err := d.lab.lives()
	if err != nil {
		return err
	}
	lose, find := func() (time.Duration, error) { return d.lab.Kill(point) }, func() error { return d.lab.Start(point) }
	if _, disk := d.lab.rec.Plan.lockDisk(point); disk {
		lose, find = func() (time.Duration, error) { return d.lab.CutDisk(point, d.lab.Nodes()...) }, func() error { return d.lab.HealDisk(point) }
	}
	if _, err := lose(); err != nil {
		return err
	}
	if err := retry.Sleep(ctx, pointAway); err != nil {
		return err
	}
	to, err := d.prober.AwaitSteady(ctx, 5)
	if err != nil {
		return err
	}
	after, err := d.lab.lives()
	if err != nil {
		return err
	}
	step := DrillStep{Cluster: d.cluster, Lost: "coordination point " + point, From: from, To: to}
	if len(after) != len(before) {
		step.Fault = "the service was started anew"
	}
	d.done(step)
	return find()
}

// handedOver finds how a service came from some nodes to others after a fault: its last life there, and its first one
// elsewhere.
func handedOver(lives []life, fault time.Duration, losers []string) (last, first life, ok bool) {
	for _, l := range lives {
		switch {
		case slices.Contains(losers, l.Node):
			last = l
		case l.Start > fault && first.Start == 0:
			first = l
		}
	}
	return last, first, last.Last != 0 && first.Start != 0
}

// drillTable prints steps for people.
func drillTable(w io.Writer, steps []DrillStep) error {
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "CLUSTER\tLOST\tSERVED\tGONE AFTER\tSERVES\tSTARTED AFTER\t")
	for _, s := range steps {
		gone, started := millis(s.Gone), millis(s.Started)
		if s.From == s.To {
			gone, started = "-", "goes on"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", s.Cluster, s.Lost, s.From, gone, s.To, started, s.Fault)
	}
	return t.Flush()
}
