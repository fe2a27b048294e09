package lab

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
)

// Bring makes the lab, or takes the one that is there, and waits until its
// groups are online. It is what `holdfast lab up` does.
func Bring(ctx context.Context, o Options) (*Lab, error) {
	l, err := Open(o.Name, o.Dir)
	switch {
	case errors.Is(err, errNoLab):
		if l, err = Make(ctx, o); err != nil {
			return nil, err
		}
	case err != nil:
		return nil, err
	default:
		if l, err = l.again(ctx, o); err != nil {
			return nil, err
		}
	}
	begin := monotonic()
	note := func(missing string) { o.Progress(fmt.Sprintf("%6.2f s  %s", (monotonic() - begin).Seconds(), missing)) }
	for _, cluster := range l.Clusters() {
		if _, err := cluster.awaitStatus(ctx, settled(cluster.Nodes()), note); err != nil {
			return l, fmt.Errorf("the cluster is not online: %w; see holdfast lab logs %s --name %s, "+
				"and holdfast lab down --name %[3]s", err, cluster.Nodes()[0], l.Name())
		}
	}
	if err := l.AddPoints(ctx); err != nil {
		return l, fmt.Errorf("the coordination points are not in use: %w; see holdfast lab logs %s --name %s, and holdfast lab down --name %s", err, l.Nodes()[0], l.Name(), l.Name())
	}
	note("online")
	return l, nil
}

// again takes a lab that exists: it must be the one that o describes. Nodes
// that are off are started.
func (l *Lab) again(ctx context.Context, o Options) (*Lab, error) {
	down := "holdfast lab down --name " + l.Name()
	switch {
	case l.rec.Boot != bootID() || l.rec.Phase != Up:
		if err := Sweep(o.Progress); err != nil {
			return nil, err
		}
		if _, err := Open(o.Name, o.Dir); err == nil {
			return nil, refused("lab %s is being made or removed by another command: try again when that has ended, or %s", l.Name(), down)
		}
		return Make(ctx, o)
	case o.Nodes != 0 && o.Nodes != len(l.Nodes()):
		return nil, refused("lab %s is up with %d nodes, not %d: %s removes it, --name makes another beside it", l.Name(), len(l.Nodes()), o.Nodes, down)
	case o.Arbiters+o.LockDisks != 0 && (o.Arbiters != len(l.rec.Plan.Arbiters) || o.LockDisks != len(l.rec.Plan.LockDisks)):
		return nil, refused("lab %s is up with %d arbiters and %d lock disks: %s removes it, --name makes another beside it; holdfast quorum changes the running one",
			l.Name(), len(l.rec.Plan.Arbiters), len(l.rec.Plan.LockDisks), down)
	case len(o.Config) > 0 && l.rec.Service != "":
		return nil, refused("lab %s is up with the default cluster: %s removes it, --name makes another beside it; holdfast apply changes the running one", l.Name(), down)
	}
	o.Progress(fmt.Sprintf("lab %s is up already in %s", l.Name(), l.Dir()))
	return l, l.StartAll()
}

// A stage shows what people would type, and what it answers.
type stage struct {
	w   io.Writer
	lab *Lab
}

func (s *stage) say(format string, args ...any) { fmt.Fprintf(s.w, "\n"+format+"\n", args...) }

// holdfast runs the CLI against a node.
func (s *stage) holdfast(ctx context.Context, node string, args ...string) error {
	fmt.Fprintf(s.w, "\n%s$ holdfast %s\n", node, strings.Join(args, " "))
	cmd, err := s.lab.cli(ctx, node, args...)
	if err != nil {
		return err
	}
	var said bytes.Buffer
	cmd.Stdout, cmd.Stderr = s.w, io.MultiWriter(s.w, &said) // progress is shown while it is made
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("holdfast %s: %w: %s", strings.Join(args, " "), err, said.Bytes())
	}
	return nil
}

// WebDemo shows a cluster: a service that survives the loss of its node. It
// leaves the lab for people to play with.
func WebDemo(ctx context.Context, w io.Writer, o Options) error {
	o.Progress = indented(w)
	return (&webDemo{stage: stage{w: w}, o: o}).show(ctx)
}

func indented(w io.Writer) func(string) { return func(s string) { fmt.Fprintln(w, "  "+s) } }

type webDemo struct {
	stage
	o Options
}

func (d *webDemo) show(ctx context.Context) error {
	d.say("== A cluster of three nodes on this machine")
	begin := monotonic()
	d.o.Nodes = 0
	var err error
	if d.lab, err = Bring(ctx, d.o); err != nil {
		return err
	}
	l := d.lab
	for _, missing := range l.Mode().Missing() {
		fmt.Fprintln(d.w, "  "+missing)
	}
	d.say("Online after %.1f s, from nothing.", (monotonic() - begin).Seconds())
	prober, err := l.StartProber(l.Service())
	if err != nil {
		return err
	}
	defer prober.Close()
	var active string
	if err := within(ctx, settleLimit, "an answer of the service", func(ctx context.Context) error {
		active, err = prober.AwaitSteady(ctx, 5)
		return err
	}); err != nil {
		return err
	}
	if err := d.holdfast(ctx, active, "status"); err != nil {
		return err
	}
	d.say("== The service\nhttp://%s/ answers: %q. From now on it is asked every %v.", l.Service(), active, probeEvery)

	d.say("== Power off %s, where it runs: network gone, then SIGKILL to all of its processes", active)
	fault, err := l.Kill(active)
	if err != nil {
		return err
	}
	var o Outage
	if err := within(ctx, outageLimit, "recovery", func(ctx context.Context) error {
		// Without root, killing takes a while, in which the node may fail one probe and answer the next.
		o, err = prober.AwaitMove(ctx, fault, []string{active}, steadyTime)
		return err
	}); err != nil {
		return err
	}
	d.say("It answers again, now from %s, %.2f s after the fault; %d probes had failed.", o.Node, o.Recovery.Seconds(), o.Failed)
	other := o.Node
	if err := d.holdfast(ctx, other, "explain", "group", defaultGroup); err != nil {
		return err
	}

	d.say("== Power on %s", active)
	begin = monotonic()
	if err := l.Start(active); err != nil {
		return err
	}
	if err := within(ctx, settleLimit, "rejoining", func(ctx context.Context) error {
		_, err := l.AwaitSettled(ctx)
		return err
	}); err != nil {
		return err
	}
	fmt.Fprintf(d.w, "%s is a member again after %.1f s. The service stays where it is.\n", active, (monotonic() - begin).Seconds())
	if err := d.holdfast(ctx, other, "status"); err != nil {
		return err
	}
	d.tips(ctx, defaultGroup, active, other, "exec "+other+" -- ip addr", "look around on a node")
	return nil
}

// tips say what to try next; other has the group, active had it. look is one more command of the lab, for what looking does.
func (s *stage) tips(ctx context.Context, group, active, other, look, looking string) {
	l, name := s.lab, ""
	if l.Name() != DefaultName {
		name = " --name " + l.Name()
	}
	at := l.rec.Binary
	s.say("== It is yours now. Try")
	tips := [][2]string{
		{fmt.Sprintf("eval \"$(%s lab env %s%s)\"", at, other, name), "then plain holdfast commands go to " + other},
		{at + " group switch " + group + " --to " + active, "move the service"},
		{at + " simulate --fail " + active, "what would happen"},
		{fmt.Sprintf("%s lab%s exec %s -- %[1]s events --follow", at, name, other), "watch, from another terminal"},
		{fmt.Sprintf("%s lab cut %s%s", at, active, name), "cut its network; lab heal restores it"},
		{fmt.Sprintf("%s lab pause %s%s", at, active, name), "stop it where it is; lab resume wakes it"},
		{fmt.Sprintf("%s lab%s %s", at, name, look), looking},
		{fmt.Sprintf("%s lab down%s", at, name), "remove all of this"},
	}
	if l.Mode() == Loopback {
		tips = slices.DeleteFunc(tips, func(t [2]string) bool { return strings.Contains(t[0], "lab cut") || strings.Contains(t[0], "ip addr") })
	}
	for _, t := range tips {
		fmt.Fprintf(s.w, "  %-60s # %s\n", t[0], t[1])
	}
	address, err := l.Console(ctx)
	if err != nil {
		s.say("The console has no address: %v", err)
		return
	}
	s.say("== The console: %s", address)
	fmt.Fprintf(s.w, "Your browser warns, since it does not know the lab's authority. The address signs in once;\n"+
		"%s lab console%s prints another.\n", at, name)
}

// DefaultName of a lab.
const DefaultName = "lab"

// demoLimit bounds the time for which lab up waits for the cluster.
const upLimit = 2 * time.Minute
