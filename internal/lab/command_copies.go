package lab

import (
	"errors"
	"os"
	"time"

	"github.com/spf13/cobra"
)

var errCopiesNeedRoot = errors.New("nodes with addresses and databases of their own are made: run it as root")

func (c *commandLine) benchCopies() *cobra.Command {
	var o CopiesOptions
	var nodes int
	cmd := &cobra.Command{
		Use:   "copies --faults N",
		Short: "Take a database that replicates by itself through random faults, and check its commits",
		Long: `Run PostgreSQL with a copy on each node while a client commits. Faults come in rounds and
overlap: kills, power cuts, network cuts, slow followers, planned stops and switches. The exit
status is 1 if more is lost than the mode allows, or a person is needed. Then the lab stays for inspection.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if os.Geteuid() != 0 {
				return errCopiesNeedRoot
			}
			ctx, stop := interruptible(cmd)
			defer stop()
			if o.Seed == 0 {
				o.Seed = uint64(time.Now().Unix())
			}
			lab := c.benchOptions(cmd).Options
			lab.Nodes = nodes
			return CopiesBench(ctx, cmd.OutOrStdout(), lab, o)
		},
	}
	cmd.Flags().IntVar(&o.Faults, "faults", 20, "number of faults")
	cmd.Flags().StringVar(&o.Replication, "replication", "synchronous", "asynchronous, synchronous or strict")
	cmd.Flags().Uint64Var(&o.Seed, "seed", 0, "chooses the faults (default a fresh one)")
	cmd.Flags().IntVar(&nodes, "nodes", 3, "number of nodes; two get an arbiter")
	return cmd
}

func (c *commandLine) benchPatroni() *cobra.Command {
	var runs int
	cmd := &cobra.Command{
		Use:   "patroni --runs N",
		Short: "Measure switch and failover of PostgreSQL here and under Patroni, one after the other",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if os.Geteuid() != 0 {
				return errCopiesNeedRoot
			}
			ctx, stop := interruptible(cmd)
			defer stop()
			return PatroniBench(ctx, cmd.OutOrStdout(), c.benchOptions(cmd).Options, runs)
		},
	}
	cmd.Flags().IntVar(&runs, "runs", 3, "measurements of each kind")
	return cmd
}
