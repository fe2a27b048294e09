package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"
)

// benchName is the lab of a bench that was given no name.
const benchName = "bench"

func (c *commandLine) bench() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure a cluster in a lab of its own, which is removed afterwards",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(c.benchContainers(), c.benchMigrate(), c.benchCopies(), c.benchPatroni(), c.benchFS())
	cmd.AddCommand(c.benchFailover(), c.benchDatabase(), c.benchReplica(), c.benchTakeover(), c.benchResync(),
		c.benchStress(),
		c.benchOCF())
	return cmd
}

// benchOptions of a bench, whose lab is not the one people play with.
func (c *commandLine) benchOptions(cmd *cobra.Command) BenchOptions {
	o := c.options(cmd)
	if !cmd.Flags().Changed("name") {
		o.Name = benchName
	}
	return BenchOptions{Options: o, Progress: o.Progress}
}

// clusterFlags choose the cluster that a bench measures.
type clusterFlags struct {
	peerInact time.Duration
	nodes     int
	aged      bool
}

func (f *clusterFlags) add(cmd *cobra.Command) {
	cmd.Flags().DurationVar(&f.peerInact, "peerinact", 0,
		"time after which a silent peer is given up (default auto, which is 1s on the first day)")
	cmd.Flags().BoolVar(&f.aged, "aged", false, "begin as after a quiet day, when auto has come down to 300ms")
	cmd.Flags().IntVar(&f.nodes, "nodes", 3, "number of nodes, in tests without coordination points")
	cmd.MarkFlagsMutuallyExclusive("peerinact", "aged")
}

func (f *clusterFlags) apply(o *BenchOptions) {
	o.PeerInact, o.Options.Nodes, o.Options.Tune.Aged = f.peerInact, f.nodes, f.aged
}

func (c *commandLine) benchFailover() *cobra.Command {
	var runs int
	var output string
	var cluster clusterFlags
	var tests []string
	cmd := &cobra.Command{
		Use:   "failover --runs N",
		Short: "Measure how long users are without the service after each kind of fault",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkOutput(output); err != nil {
				return err
			}
			ctx, stop := interruptible(cmd)
			defer stop()
			o := c.benchOptions(cmd)
			o.Runs, o.Tests = runs, tests
			cluster.apply(&o)
			return reportBench(cmd.OutOrStdout(), output, func(done func(*BenchResult)) error { return Failover(ctx, o, done) })
		},
	}
	cmd.Flags().IntVar(&runs, "runs", 10, "measurements of each test; for the 95th percentile 20 at least")
	cmd.Flags().StringVarP(&output, "output", "o", "table", "table or json (one result a line)")
	cluster.add(cmd)
	cmd.Flags().StringSliceVar(&tests, "tests", nil, "only these: "+strings.Join(benchOrder, ", ")+" (default all)")
	return cmd
}

func (c *commandLine) benchDatabase() *cobra.Command {
	var o DatabaseOptions
	cmd := &cobra.Command{
		Use:   "database --runs N",
		Short: "Measure how long a database commits nothing after each kind of fault, and that no commit is lost",
		Long: `Run a database on a volume that is mirrored over the disks of two nodes, as demo does, and
take things away from it in turn while a client commits. It prints a table in Markdown. The
exit status is 1 if a commit was lost, or anything hangs: then the lab stays for inspection.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if os.Geteuid() != 0 {
				return errors.New("nodes with disks and addresses of their own are made: run it as root")
			}
			ctx, stop := interruptible(cmd)
			defer stop()
			return DatabaseBench(ctx, cmd.OutOrStdout(), c.benchOptions(cmd).Options, o)
		},
	}
	cmd.Flags().IntVar(&o.Runs, "runs", 3, "how often each fault is made")
	cmd.Flags().StringSliceVar(&o.Faults, "faults", nil, "only these: "+strings.Join(databaseFaultNames(), ", ")+" (default all)")
	databaseFlag(cmd, &o.Database)
	return cmd
}

func (c *commandLine) benchResync() *cobra.Command {
	var o ResyncOptions
	cmd := &cobra.Command{
		Use:   "resync",
		Short: "Measure how a mirror's disk on a node that was away gets what it has missed, over a slow link",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if os.Geteuid() != 0 {
				return errors.New("nodes with disks and links of their own are made: run it as root")
			}
			ctx, stop := interruptible(cmd)
			defer stop()
			return ResyncBench(ctx, cmd.OutOrStdout(), c.benchOptions(cmd).Options, o)
		},
	}
	cmd.Flags().IntVar(&o.Rate, "rate", 200, "of the link, Mbit/s")
	cmd.Flags().IntVar(&o.Missed, "missed", 256, "MiB that are written while the node is away; the volume has four times as much")
	return cmd
}

func (c *commandLine) benchStress() *cobra.Command {
	var duration time.Duration
	var cluster clusterFlags
	var load int
	var output string
	cmd := &cobra.Command{
		Use:   "stress --duration D",
		Short: "Keep all cores busy by other programs and check that nobody is evicted",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkOutput(output); err != nil {
				return err
			}
			ctx, stop := interruptible(cmd)
			defer stop()
			o := c.benchOptions(cmd)
			cluster.apply(&o)
			return reportBench(cmd.OutOrStdout(), output, func(done func(*BenchResult)) error {
				r, err := Stress(ctx, o, duration, load)
				if err == nil {
					done(r)
				}
				return err
			})
		},
	}
	cmd.Flags().DurationVar(&duration, "duration", 10*time.Minute, "how long")
	cluster.add(cmd)
	cmd.Flags().IntVar(&load, "load", 4, "number of busy loops")
	cmd.Flags().StringVarP(&output, "output", "o", "table", "table or json")
	return cmd
}

func (c *commandLine) drill() *cobra.Command {
	var output string
	cmd := &cobra.Command{
		Use:   "drill [CLUSTER ...]",
		Short: "Take power, links and coordination points away, and show that exactly one side serves",
		Long: `Take power, links and coordination points away once each, and show that exactly one side
serves, and that the loser's processes are gone before the winner starts. Each cluster has a
lab of its own, which is removed afterwards:

  arbiter       two nodes and an arbiter
  lock-disk     two nodes and a lock disk
  three-points  two nodes, two arbiters and a lock disk
  sites         two nodes at each of two sites, one of them preferred, and an arbiter

It takes about half a minute for each. The exit status is 1 if anything is not as it must be.`,
		ValidArgs: drillOrder,
		RunE: func(cmd *cobra.Command, names []string) error {
			if err := checkOutput(output); err != nil {
				return err
			}
			ctx, stop := interruptible(cmd)
			defer stop()
			var steps []DrillStep
			var faults []error
			err := Drill(ctx, c.benchOptions(cmd).Options, names, func(s DrillStep) {
				steps = append(steps, s)
				if s.Fault != "" {
					faults = append(faults, fmt.Errorf("%s: %s: %s", s.Cluster, s.Lost, s.Fault))
				}
				if output == "json" {
					faults = append(faults, json.NewEncoder(cmd.OutOrStdout()).Encode(s))
				}
			})
			if output == "table" && len(steps) > 0 {
				faults = append(faults, drillTable(cmd.OutOrStdout(), steps))
			}
			return errors.Join(append([]error{err}, faults...)...)
		},
	}
	cmd.Flags().StringVarP(&output, "output", "o", "table", "table or json (one step a line)")
	return cmd
}

func (c *commandLine) benchOCF() *cobra.Command {
	var output string
	cmd := &cobra.Command{
		Use:   "ocf",
		Short: fmt.Sprintf("Measure what monitoring %d OCF resources costs, here and under Pacemaker in the same minute", OCFResources),
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkOutput(output); err != nil {
				return err
			}
			ctx, stop := interruptible(cmd)
			defer stop()
			o := c.benchOptions(cmd)
			return reportBench(cmd.OutOrStdout(), output, func(done func(*BenchResult)) error {
				r, err := OCF(ctx, o)
				if err == nil {
					done(r)
				}
				return err
			})
		},
	}
	cmd.Flags().StringVarP(&output, "output", "o", "table", "table or json")
	return cmd
}

// reportBench runs a bench and prints its results, in a table at its end or
// as JSON lines at once. A result that misses what it must not miss is an error.
func reportBench(w io.Writer, output string, run func(done func(*BenchResult)) error) error {
	var results []*BenchResult
	var missed []error
	err := run(func(r *BenchResult) {
		results = append(results, r)
		if e := r.Check(); e != nil {
			missed = append(missed, fmt.Errorf("%s: %w", r.Test, e))
		}
		if output == "json" {
			missed = append(missed, json.NewEncoder(w).Encode(r))
		}
	})
	if output == "table" && len(results) > 0 {
		missed = append(missed, benchTable(w, results))
	}
	return errors.Join(append([]error{err}, missed...)...)
}

// benchTable prints results for people.
func benchTable(w io.Writer, results []*BenchResult) error {
	t := tabwriter.NewWriter(w, 0, 0, 1, ' ', tabwriter.AlignRight|tabwriter.Debug)
	header := false
	for _, r := range results {
		if r.Summary == nil {
			continue
		}
		if !header {
			fmt.Fprintln(t, "test\tpeerinact\truns\tmin\tmedian\tp95\tmax\tfailed probes\tto three nodes\t")
			header = true
		}
		s, failed := r.Summary, 0
		for _, run := range r.Runs {
			failed += run.Failed
		}
		ratio := ""
		if r.Ratio > 0 {
			ratio = fmt.Sprintf("%.2f of %s", r.Ratio, r.Baseline)
		}
		fmt.Fprintf(t, "%s\t%v\t%d\t%s\t%s\t%s\t%s\t%d\t%s\t\n", r.Test, r.PeerInact, s.N, millis(s.Min), millis(s.Median), millis(s.P95), millis(s.Max), failed, ratio)
	}
	if err := t.Flush(); err != nil {
		return err
	}
	for _, r := range results {
		if r.OwnStart > 0 {
			fmt.Fprintf(w, "\n%s: the web server itself starts in %.1f ms and stops in %.1f ms (median of %d)\n", r.Test, float64(r.OwnStart)/1e6, float64(r.OwnStop)/1e6, ownRuns)
		}
		if r.Baseline != "" && strings.HasSuffix(r.Test, "split") {
			fmt.Fprintf(w, "\n%s: %s\n", r.Test, servedAfter(r.Runs))
		}
		if len(r.Idle) > 0 {
			fmt.Fprintf(w, "\nidle, %d monitored resources a node (clusterd and guard):\n", IdleResources)
			t := tabwriter.NewWriter(w, 0, 0, 1, ' ', tabwriter.AlignRight|tabwriter.Debug)
			fmt.Fprintln(t, "node\tCPU % of a core\tRSS MiB\tPSS MiB\tguard MiB\tclusterd MiB\t")
			for _, n := range r.Idle {
				name := n.Node
				if n.Leader {
					name += " (leader)"
				}
				fmt.Fprintf(t, "%s\t%.2f\t%.1f\t%.1f\t%.1f\t%.1f\t\n", name, n.CPUPercent, n.RSSMiB, n.PSSMiB, n.GuardMiB, n.ClusterdMiB)
			}
			if err := t.Flush(); err != nil {
				return err
			}
		}
		if len(r.OCF) > 0 {
			fmt.Fprintf(w, "\nocf, %d resources in all, CPU with all programs, in %% of a core:", OCFResources)
			for _, n := range r.OCF {
				fmt.Fprintf(w, " %s %.2f", n.Node, n.CPUPercent)
			}
			fmt.Fprintln(w)
		}
		if len(r.Peer) > 0 {
			fmt.Fprint(w, "the same under Pacemaker, in the same minute:")
			for _, n := range r.Peer {
				fmt.Fprintf(w, " %s %.2f", n.Node, n.CPUPercent)
			}
			fmt.Fprintf(w, "\nin all %.2f and %.2f: %.2f of Pacemaker\n", sumCPU(r.OCF), sumCPU(r.Peer), r.Ratio)
		}
		if s := r.Swarm; s != nil {
			fmt.Fprintf(w, "\nswarm, %d processes on %s: idle %.2f %% of a core; all killed at once: another node has told of half of the deaths after %s, of all after %s; clusterd has used %s of CPU time\n",
				s.Resources, s.Node, s.IdlePercent, millis(s.Median), millis(s.Last), millis(s.CPU))
		}
		if s := r.Stress; s != nil {
			fmt.Fprintf(w, "\nstress, %v with %d busy loops: epoch %d before, %d after; %d of %d probes failed; %d changes of leader\n",
				s.Duration, s.Load, s.EpochBefore, s.EpochAfter, s.Failed, s.Probes, s.Leaders)
		}
	}
	return nil
}

// servedAfter says which side of a split served in how many of the runs.
func servedAfter(runs []BenchRun) string {
	stayed, to := 0, map[string]int{}
	for _, r := range runs {
		if r.Stayed {
			stayed++
		}
		to[r.To]++
	}
	var parts []string
	for _, node := range slices.Sorted(maps.Keys(to)) {
		parts = append(parts, fmt.Sprintf("%s %d", node, to[node]))
	}
	return fmt.Sprintf("of %d runs the service moved in %d and stayed in %d; served afterwards: %s", len(runs), len(runs)-stayed, stayed, strings.Join(parts, ", "))
}
