package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A siteFault is something that a replicated database must survive.
type siteFault struct {
	name, what string
	strike     func(b *siteBench, ctx context.Context) error
}

var siteFaults = []siteFault{
	{"link", "the link is cut and repaired", func(b *siteBench, ctx context.Context) error {
		return steps(ctx, b.cut, b.heal)
	}},
	{"overflow", "the log overflows while it is cut", func(b *siteBench, ctx context.Context) error {
		return steps(ctx, b.cut, b.overflow, b.heal)
	}},
	{"iod", "iod is killed at one site or both", func(b *siteBench, ctx context.Context) error {
		return b.strikeMasters(ctx, func(node string) error { return b.lab.killOn(node, "iod") })
	}},
	{"node", "the node that has the log loses its power, at one site or both",
		func(b *siteBench, ctx context.Context) error {
			kill := func(node string) error { _, err := b.lab.Kill(node); return err }
			if err := b.strikeMasters(ctx, kill); err != nil {
				return err
			}
			return errors.Join(b.commits(ctx), b.lab.StartAll())
		}},
	{"switch", "the database is moved to the other site", func(b *siteBench, ctx context.Context) error {
		return b.switchOver(ctx)
	}},
	{"site", "its site loses its power", func(b *siteBench, ctx context.Context) error {
		return b.loseSite(ctx, math.MaxInt)
	}},
	{"catching-up", "its site loses its power while the other one catches up",
		func(b *siteBench, ctx context.Context) error {
			safe := b.client.count()
			if err := steps(ctx, b.cut, b.overflow, b.halfCaughtUp); err != nil {
				return err
			}
			return b.loseSite(ctx, safe)
		}},
}

func siteFaultNames() (names []string) {
	for _, f := range siteFaults {
		names = append(names, f.name)
	}
	return names
}

// A siteBench has what the rounds have measured.
type siteBench struct {
	*siteLab
	random    *rand.Rand
	outages   map[string][]time.Duration
	takeovers []time.Duration
	// lost commits that were acknowledged without the link.
	lost int
}

func (c *commandLine) benchReplica() *cobra.Command {
	var o DatabaseOptions
	var seed uint64
	cmd := &cobra.Command{
		Use:   "replica --rounds N",
		Short: "Measure how a database at two sites survives random faults, and that no synchronous commit is lost",
		Long: `Run a database on a volume that is replicated between two clusters, as demo-replica does, and
make random faults while a client commits. It prints a table in Markdown. The exit status is 1
if a commit that was acknowledged synchronously is lost, if the sites differ in the end, or if
anything hangs: then the lab stays for inspection.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if os.Geteuid() != 0 {
				return errSitesNeedRoot
			}
			ctx, stop := interruptible(cmd)
			defer stop()
			return benchSites(ctx, cmd.OutOrStdout(), c.benchOptions(cmd).Options, o, seed)
		},
	}
	f := cmd.Flags()
	f.IntVar(&o.Runs, "rounds", 14, "how many faults are made; each kind comes once before any comes again")
	f.StringSliceVar(&o.Faults, "faults", siteFaultNames(), "only these")
	f.Uint64Var(&seed, "seed", 1, "of the order and the moments of the faults")
	databaseFlag(cmd, &o.Database)
	return cmd
}

func benchSites(ctx context.Context, w io.Writer, o Options, d DatabaseOptions, seed uint64) error {
	faults := slices.DeleteFunc(slices.Clone(siteFaults), func(f siteFault) bool {
		return !slices.Contains(d.Faults, f.name)
	})
	if len(faults) == 0 || len(faults) != len(d.Faults) || d.Runs < 1 {
		return bad("give at least one round, and each of these faults at most once: %s",
			strings.Join(siteFaultNames(), ", "))
	}
	l, err := bringSites(ctx, io.Discard, o, d.Database)
	defer l.close()
	if err != nil {
		return err
	}
	b := &siteBench{siteLab: l, random: rand.New(rand.NewPCG(seed, 0)), outages: map[string][]time.Duration{}}
	for round := 0; round < d.Runs && err == nil; round++ {
		if round%len(faults) == 0 {
			b.random.Shuffle(len(faults), func(i, j int) { faults[i], faults[j] = faults[j], faults[i] })
		}
		f := faults[round%len(faults)]
		if err = within(ctx, faultLimit, f.what,
			func(ctx context.Context) error { return b.round(ctx, f) }); err == nil {
			all := b.outages[f.name]
			o.Progress(fmt.Sprintf("%d of %d, %s: %.2f s", round+1, d.Runs, f.what, all[len(all)-1].Seconds()))
		}
	}
	commits := 0
	if err == nil {
		commits, err = l.verify(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w; the lab is left as it is: holdfast lab logs n1 --name %s, "+
			"holdfast lab down --name %[2]s",
			err, l.lab.Name())
	}
	return errors.Join(b.report(w, commits), l.lab.Down())
}

// round strikes at a random moment, and ends when everything is whole again.
func (b *siteBench) round(ctx context.Context, f siteFault) error {
	if err := b.client.more(ctx, 1+b.random.IntN(100)); err != nil {
		return err
	}
	b.client.pause()
	if err := f.strike(b, ctx); err != nil {
		return err
	}
	err := steps(ctx, b.commits, b.active.settled, b.standby.settled, b.synchronous, b.commits)
	b.outages[f.name] = append(b.outages[f.name], b.client.pause())
	return err
}

// strikeMasters hits the node that serves the log, at one site or both.
func (b *siteBench) strikeMasters(ctx context.Context, strike func(node string) error) error {
	for _, s := range [][]siteCluster{{b.active}, {b.standby}, {b.active, b.standby}}[b.random.IntN(3)] {
		node, err := s.serving(ctx, replicationGroup)
		if err == nil {
			err = strike(node)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *siteBench) loseSite(ctx context.Context, safe int) error {
	if err := b.powerOff(ctx); err != nil {
		return err
	}
	lost, took, err := b.takeOver(ctx, safe)
	if b.lost, b.takeovers = b.lost+lost, append(b.takeovers, took); err != nil {
		return err
	}
	return steps(ctx, b.active.run("replica", "set", databaseVolume, "--bandwidth", "0"), b.powerOn,
		b.standby.dropBranches)
}

// dropBranches deletes the snapshots that keep what the site had alone. Over many rounds they would fill its disks.
func (s siteCluster) dropBranches(ctx context.Context) error {
	c, err := s.lab.Client(s.node())
	var info *v1.ReplicaInfo
	if err == nil {
		info, err = c.Replica(ctx, "data")
	}
	for _, name := range info.GetBranch().GetSnapshots() {
		err = errors.Join(err, s.run("snapshot", "delete", "data/"+name)(ctx))
	}
	return err
}

func (b *siteBench) report(w io.Writer, commits int) error {
	t := tabwriter.NewWriter(w, 0, 0, 1, ' ', 0)
	fmt.Fprintln(t, "| what fails\t| times\t| longest time without a commit: "+
		"median\t| worst\t|\n| ---\t| ---\t| ---\t| ---\t|")
	for _, f := range siteFaults {
		if s, err := summarize(b.outages[f.name]); err == nil {
			fmt.Fprintf(t, "| %s\t| %d\t| %.2f s\t| %.2f s\t|\n", f.what, s.N, s.Median.Seconds(), s.Max.Seconds())
		}
	}
	if s, err := summarize(b.takeovers); err == nil {
		fmt.Fprintf(t, "\nThe command that takes over took %.2f s in the median, and %.2f s at most.\n",
			s.Median.Seconds(), s.Max.Seconds())
	}
	fmt.Fprintf(t, "\nThe database has each of %d commits once. It lacks %d that were acknowledged without the link, "+
		"and no other.\nBoth sites have the same bytes.\n", commits, b.lost)
	return t.Flush()
}
