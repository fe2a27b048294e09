package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"
)

var errSitesNeedRoot = errors.New("nodes with disks and addresses of their own are made: run it as root")

func (c *commandLine) demoReplica() *cobra.Command {
	var database string
	cmd := &cobra.Command{
		Use:   "demo-replica",
		Short: "Show a database that loses its link, then its site, and returns; leaves the lab to play with",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if os.Geteuid() != 0 {
				return errSitesNeedRoot
			}
			ctx, stop := interruptible(cmd)
			defer stop()
			return showReplica(ctx, cmd.OutOrStdout(), c.options(cmd), database)
		},
	}
	databaseFlag(cmd, &database)
	return cmd
}

func showReplica(ctx context.Context, w io.Writer, o Options, database string) error {
	o.Progress = indented(w)
	l, err := bringSites(ctx, w, o, database)
	defer l.close()
	if err != nil {
		return err
	}
	east, west, safe := l.active, l.standby, 0
	status := func(s siteCluster) func(context.Context) error { return s.run("replica", "status") }
	err = steps(ctx,
		l.heading("A client commits one row after the other, and remembers what was acknowledged"), status(east),
		l.heading("Cut the link: commits go on, and the log keeps them"), l.cut, status(east),
		l.heading("Repair it: west catches up, and is synchronous again"), l.heal, l.synchronous, l.commits,
		status(east),
		l.heading("Cut it again, and write more than the log holds"),
		func(context.Context) error { safe = l.client.count(); return nil }, l.cut, l.overflow, status(east),
		l.heading("Repair it, as a slow link. West keeps its old state while it catches up"), l.halfCaughtUp,
		status(west),
		l.heading("East loses its power in the middle of that"), l.powerOff,
		func(ctx context.Context) error {
			lost, _, err := l.takeOver(ctx, safe)
			if err == nil {
				l.say("West has gone back to the state that it kept. It has all %d commits that were acknowledged "+
					"synchronously.\nIt lacks the last %d, which east acknowledged without its link.", safe, lost)
			}
			return err
		},
		west.run("replica", "set", databaseVolume, "--bandwidth", "0"),
		l.heading("East comes back: it keeps what only it has in snapshots, and gets what differs"), l.powerOn,
		east.run("replica", "show", databaseVolume), west.run("replica", "stats", databaseVolume),
		l.heading("East takes the service back"), l.switchOver, l.synchronous, status(east),
	)
	commits := 0
	if err == nil {
		commits, err = l.verify(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w; the lab is left as it is: holdfast lab down --name %s", err, l.lab.Name())
	}
	l.say("The database has all %d commits that it owes, and both sites have the same bytes.", commits)
	l.say("== It is yours now. Try")
	for _, tip := range []string{"exec n3 -- " + l.lab.rec.Binary + " replica status", "kill n1", "down"} {
		fmt.Fprintf(w, "  %s lab --name %s %s\n", l.lab.rec.Binary, l.lab.Name(), tip)
	}
	return nil
}
