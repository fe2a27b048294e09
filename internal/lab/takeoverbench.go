package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-ha/holdfast/internal/base/retry"
)

// siteArbiter is the arbiter that both sites have.
const siteArbiter = "a1"

// A takeoverFault is one that a global group with the policy auto survives, if it comes alone.
type takeoverFault struct {
	name, what string
	strike     func(b *takeoverBench, ctx context.Context) error
}

var takeoverFaults = []takeoverFault{
	{"site", "its site loses its power", func(b *takeoverBench, _ context.Context) error {
		return b.each(b.active, b.kill)
	}},
	{"isolated", "its site reaches neither the other one nor the arbiter",
		func(b *takeoverBench, _ context.Context) error {
			return b.part(b.active.lab.Nodes(), append(b.standby.lab.Nodes(), siteArbiter))
		}},
	{"paused", "its site is paused", func(b *takeoverBench, _ context.Context) error {
		return b.each(b.active, func(node string) error { return b.lab.Pause(node, false) })
	}},
	{"standby", "the other site loses its power", func(b *takeoverBench, _ context.Context) error {
		return b.each(b.standby, b.kill)
	}},
	{"link", "the link between the sites is cut", func(b *takeoverBench, _ context.Context) error {
		return b.part(b.active.lab.Nodes(), b.standby.lab.Nodes())
	}},
	{"arbiter", "the arbiter loses its power", func(b *takeoverBench, _ context.Context) error {
		return b.kill(siteArbiter)
	}},
	{"node", "a node loses its power", func(b *takeoverBench, _ context.Context) error {
		return b.kill(b.anyNode())
	}},
	{"daemon", "clusterd or iod is killed on a node", func(b *takeoverBench, _ context.Context) error {
		if node := b.anyNode(); b.is(node, Running) {
			return b.lab.killOn(node, []string{"clusterd", "iod"}[b.random.IntN(2)])
		}
		return nil
	}},
	{"switch", "it is moved to the other site", func(b *takeoverBench, ctx context.Context) error {
		return b.moveTo(b.standby, b.active)(ctx)
	}},
}

// A takeoverBench has what the rounds have measured.
type takeoverBench struct {
	*siteLab
	random *rand.Rand
	// cgroups are those of each site's nodes.
	cgroups map[string][]cgroup
	// outages are those of faults that came alone.
	outages map[string][]time.Duration
	// moves counts the rounds after which the database was at the other site.
	overlaps, moves int
	// asleep: a paused site keeps its processes, and serves nobody.
	asleep atomic.Bool
}

func (c *commandLine) benchTakeover() *cobra.Command {
	var o DatabaseOptions
	var seed uint64
	cmd := &cobra.Command{
		Use:   "sites --rounds N",
		Short: "Measure automatic takeovers between two sites, and that no commit is lost",
		Long: `Run a database as demo-sites does, and make random faults while a client commits. Every other
round has a second fault soon after the first. It prints a table in Markdown. The exit status
is 1 if a commit is lost, if both sites run the database, or if anything needs a person:
then the lab stays for inspection.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if os.Geteuid() != 0 {
				return errSitesNeedRoot
			}
			ctx, stop := interruptible(cmd)
			defer stop()
			return benchTakeovers(ctx, cmd.OutOrStdout(), c.benchOptions(cmd).Options, o, seed)
		},
	}
	var names []string
	for _, f := range takeoverFaults {
		names = append(names, f.name)
	}
	f := cmd.Flags()
	f.IntVar(&o.Runs, "rounds", 18, "how many rounds are made; each fault begins one before any begins another")
	f.StringSliceVar(&o.Faults, "faults", names, "only these")
	f.Uint64Var(&seed, "seed", 1, "of the order and the moments of the faults")
	databaseFlag(cmd, &o.Database)
	return cmd
}

func benchTakeovers(ctx context.Context, w io.Writer, o Options, d DatabaseOptions, seed uint64) error {
	faults := slices.DeleteFunc(slices.Clone(takeoverFaults), func(f takeoverFault) bool {
		return !slices.Contains(d.Faults, f.name)
	})
	if len(faults) == 0 || len(faults) != len(d.Faults) || d.Runs < 1 {
		return bad("give at least one round, and only faults that --help lists, each at most once")
	}
	l := &siteLab{databaseLab: databaseLab{stage: stage{w: io.Discard}}, global: true}
	defer l.close()
	if err := l.bring(ctx, o, d.Database); err != nil {
		return err
	}
	b := newTakeoverBench(l, seed)
	commits, err := b.run(ctx, faults, d.Runs, o.Progress)
	if err != nil {
		return fmt.Errorf("%w; the lab is left as it is: holdfast lab logs n1 --name %s, "+
			"holdfast lab down --name %[2]s",
			err, l.lab.Name())
	}
	return errors.Join(b.report(w, commits), l.lab.Down())
}

// run some rounds, and return how many commits the database has kept.
func (b *takeoverBench) run(
	ctx context.Context, faults []takeoverFault, rounds int, progress func(string),
) (commits int, _ error) {
	err := b.whole(ctx)
	for round := 0; round < rounds && err == nil; round++ {
		if round%len(faults) == 0 {
			b.random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
		}
		chosen := []takeoverFault{faults[round%len(faults)]}
		// A move could be refused after another fault.
		if second := faults[b.random.IntN(len(faults))]; round%2 == 1 && second.name != "switch" {
			chosen = append(chosen, second)
		}
		var outage time.Duration
		if outage, err = b.round(ctx, chosen...); err == nil {
			progress(fmt.Sprintf("%d of %d, %s: %.2f s", round+1, rounds, describe(chosen), outage.Seconds()))
		}
	}
	if err != nil {
		return 0, err
	}
	return b.verify(ctx)
}

func newTakeoverBench(l *siteLab, seed uint64) *takeoverBench {
	b := &takeoverBench{
		siteLab: l, random: rand.New(rand.NewPCG(seed, 0)), outages: map[string][]time.Duration{},
		cgroups: map[string][]cgroup{},
	}
	for _, s := range []siteCluster{l.active, l.standby} {
		for _, node := range l.lab.rec.Plan.Nodes {
			if slices.Contains(s.lab.Nodes(), node.Name) {
				b.cgroups[s.name()] = append(b.cgroups[s.name()], cgroup(node.Cgroup))
			}
		}
	}
	return b
}

func describe(faults []takeoverFault) string {
	var all []string
	for _, f := range faults {
		all = append(all, f.what)
	}
	return strings.Join(all, ", and ")
}

// round ends when everything is whole again, and returns the longest time without a commit.
func (b *takeoverBench) round(ctx context.Context, faults ...takeoverFault) (outage time.Duration, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go b.watchServers(ctx, cancel)
	before := b.active.name()
	err = within(ctx, faultLimit, describe(faults), func(ctx context.Context) error {
		if err := b.client.more(ctx, 1+b.random.IntN(100)); err != nil {
			return err
		}
		b.client.pause()
		if err := b.endure(ctx, faults); err != nil {
			return err
		}
		if len(faults) == 1 {
			outage = b.client.pause()
			b.outages[faults[0].name] = append(b.outages[faults[0].name], outage)
		} else {
			b.overlaps++
		}
		return b.whole(ctx)
	})
	if b.active.name() != before {
		b.moves++
	}
	return max(outage, b.client.pause()), errors.Join(err, context.Cause(ctx))
}

// endure lets the faults last beyond all time-outs. After a single one, the database must serve without a repair.
func (b *takeoverBench) endure(ctx context.Context, faults []takeoverFault) error {
	const timeouts = 6 * time.Second
	for i, f := range faults {
		if err := retry.Sleep(ctx, time.Duration(i)*time.Duration(b.random.Int64N(int64(timeouts)))); err != nil {
			return err
		}
		b.asleep.Store(b.asleep.Load() || f.name == "paused")
		if err := f.strike(b, ctx); err != nil {
			return err
		}
	}
	if err := retry.Sleep(ctx, timeouts); err != nil || len(faults) > 1 {
		return err
	}
	return b.commits(ctx)
}

func (b *takeoverBench) is(machine string, state NodeState) bool {
	now, _ := b.lab.State(machine) // if the lab is gone, the next step says so
	return now == state
}

func (b *takeoverBench) anyNode() string { return b.lab.Nodes()[b.random.IntN(len(b.lab.Nodes()))] }

func (b *takeoverBench) kill(machine string) (err error) {
	if !b.is(machine, Off) {
		_, err = b.lab.Kill(machine)
	}
	return err
}

// each node of a site that runs gets the fault.
func (b *takeoverBench) each(s siteCluster, strike func(node string) error) (err error) {
	for _, node := range s.lab.Nodes() {
		if b.is(node, Running) {
			err = errors.Join(err, strike(node))
		}
	}
	return err
}

// part cuts two sets of machines from each other, as far as they have power.
func (b *takeoverBench) part(one, other []string) error {
	isOff := func(machine string) bool { return b.is(machine, Off) }
	_, err := b.lab.Split(slices.DeleteFunc(one, isOff), slices.DeleteFunc(other, isOff), false)
	return err
}

// whole repairs all faults, and waits until the site without the database could take it over again.
func (b *takeoverBench) whole(ctx context.Context) (err error) {
	for _, node := range b.lab.Nodes() {
		if b.is(node, Paused) {
			err = errors.Join(err, b.lab.Resume(node))
		}
	}
	if err = errors.Join(err, b.lab.StartAll(), b.heal(ctx)); err != nil {
		return err
	}
	if err := steps(ctx, b.commits, b.active.online(replicationGroup), b.standby.online(replicationGroup)); err != nil {
		return err
	}
	servers := b.servers()
	for ; len(servers) != 1; servers = b.servers() {
		if err := retry.Sleep(ctx, statusPoll); err != nil {
			return fmt.Errorf("the database runs at %v: %w", servers, err)
		}
	}
	b.asleep.Store(false)
	if servers[b.active.name()] == "" {
		b.active, b.standby = b.standby, b.active
	}
	return steps(ctx, b.active.settled, b.standby.settled, b.synchronous, b.standby.dropBranches, b.standsBy, b.commits)
}

func (b *takeoverBench) report(w io.Writer, commits int) error {
	t := tabwriter.NewWriter(w, 0, 0, 1, ' ', 0)
	fmt.Fprintln(t, "| what fails\t| times\t| longest time without a commit: median\t| worst\t|")
	fmt.Fprintln(t, "| ---\t| ---\t| ---\t| ---\t|")
	for _, f := range takeoverFaults {
		if s, err := summarize(b.outages[f.name]); err == nil {
			fmt.Fprintf(t, "| %s\t| %d\t| %.2f s\t| %.2f s\t|\n", f.what, s.N, s.Median.Seconds(), s.Max.Seconds())
		}
	}
	fmt.Fprintf(t, "\n%d more rounds had two faults. The database has changed its site %d times.\n", b.overlaps, b.moves)
	fmt.Fprintf(t, "It has each of %d commits once, and both sites have the same bytes.\n", commits)
	return t.Flush()
}
