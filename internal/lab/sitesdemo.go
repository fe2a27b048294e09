package lab

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

func (c *commandLine) demoSites() *cobra.Command {
	var database string
	cmd := &cobra.Command{
		Use:   "demo-sites",
		Short: "Show a global group that moves between two clusters, and survives the loss of one; leaves the lab",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if os.Geteuid() != 0 {
				return errSitesNeedRoot
			}
			ctx, stop := interruptible(cmd)
			defer stop()
			return showSites(ctx, cmd.OutOrStdout(), c.options(cmd), database)
		},
	}
	databaseFlag(cmd, &database)
	return cmd
}

func showSites(ctx context.Context, w io.Writer, o Options, database string) error {
	o.Progress = indented(w)
	l := &siteLab{databaseLab: databaseLab{stage: stage{w: w}}, global: true, hasVault: true}
	defer l.close()
	if err := l.bring(ctx, o, database); err != nil {
		return err
	}
	east, west := l.active, l.standby
	err := steps(ctx,
		l.heading("A client commits one row after the other, and remembers what was acknowledged"),
		l.standsBy, east.run("status"), east.run("site", "ready"),
		l.heading("A drill starts an isolated copy at west, while the database goes on"),
		east.run("site", "drill", databaseGroup, "--html", filepath.Join(l.lab.Dir(), "drill.html")),
		l.heading("A planned move: one command, at either site"), l.moveTo(west, west), l.standsBy,
		east.run("simulate", "--fail-site", "west"),
		l.heading("West loses its power. East takes over by itself"), l.loseActiveSite, east.run("site", "list"),
		l.heading("West returns. It asks before it starts anything, and catches up"), l.powerOn,
		west.dropBranches, l.standsBy, // a write may have been under way when the power failed
		west.run("site", "list"),
		l.heading("Now west is far away, and its link asynchronous. A bunker near east keeps the log"), l.addBunker,
		l.heading("West falls behind, and east loses its power. West replays the bunker's log, and takes over"),
		l.loseSiteWithBunker,
		l.heading("East returns, and gets the database back"), l.removeBunker, l.moveTo(east, east), l.standsBy,
	)
	commits := 0
	if err == nil {
		commits, err = l.verify(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w; the lab is left as it is: holdfast lab down --name %s", err, l.lab.Name())
	}
	l.say("The database has all %d commits that were acknowledged, and both sites have the same bytes.", commits)
	l.say("== It is yours now. Try")
	move := "exec n1 -- " + l.lab.rec.Binary + " group switch database --to-site west"
	for _, tip := range []string{move, "down"} {
		fmt.Fprintf(w, "  %s lab --name %s %s\n", l.lab.rec.Binary, l.lab.Name(), tip)
	}
	return nil
}

// makeGlobal gives the database's group in a file its cluster list, and the policy auto. With its ticket, it can
// start by itself after a power cut.
func (s siteCluster) makeGlobal(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	const name = "\nname: " + databaseGroup + "\n"
	global := "clusterList: [east, west]\nclusterFailOverPolicy: auto\n" +
		"autoStartList: [" + strings.Join(s.lab.Nodes(), ", ") + "]\n"
	check := fmt.Sprintf("  checks: [{tcp: '%s:%s'}]\n", s.address(), databasePort) // of the server, for drills
	return os.WriteFile(file, []byte(strings.Replace(string(text), name, name+global, 1)+check), 0o644)
}

// awaitGlobal waits until this site sees the database's group as wanted at all sites.
func (s siteCluster) awaitGlobal(ctx context.Context, objection func(*v1.GroupAtSite) string) error {
	_, err := s.lab.AwaitStatus(ctx, func(st *v1.StatusResponse) string {
		if len(st.GetGlobalGroups()) == 0 || !st.GetSource().GetQuorum() {
			return s.name() + " knows no global group"
		}
		for _, at := range st.GetGlobalGroups()[0].GetSites() {
			if why := objection(at); why != "" {
				return at.GetSite() + ": " + why
			}
		}
		return ""
	})
	return err
}

// ready waits until each site sees that the group could move.
func (l *siteLab) ready(ctx context.Context) error {
	for _, s := range []siteCluster{l.active, l.standby} {
		if err := s.awaitGlobal(ctx, (*v1.GroupAtSite).GetUnready); err != nil {
			return err
		}
	}
	return nil
}

// standsBy waits until each site sees that the group could move, also by itself.
func (l *siteLab) standsBy(ctx context.Context) error {
	for _, s := range []siteCluster{l.active, l.standby} {
		err := s.awaitGlobal(ctx, func(at *v1.GroupAtSite) string {
			if at.GetSite() == l.active.name() || at.GetTakesOver() {
				return at.GetUnready()
			}
			return cmp.Or(at.GetNoTakeover(), "it would not take over")
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// loseActiveSite cuts its power, and waits for commits at the other one.
func (l *siteLab) loseActiveSite(ctx context.Context) error {
	l.client.pause()
	if err := l.powerOff(ctx); err != nil {
		return err
	}
	l.active, l.standby = l.standby, l.active
	if err := steps(ctx, l.active.online(databaseGroup), l.commits); err != nil {
		return err
	}
	l.say("The client went without a commit for %.1f s.", l.client.pause().Seconds())
	return nil
}

// agreed waits until the group can start, if it is global.
func (l *siteLab) agreed(ctx context.Context) error {
	if !l.global {
		return nil
	}
	return l.ready(ctx)
}

// alone waits until this site has lost the other one.
func (s siteCluster) alone(ctx context.Context) error {
	_, err := s.lab.AwaitStatus(ctx, func(st *v1.StatusResponse) string {
		silent := func(site *v1.GlobalSite) bool { return !site.GetConnected() }
		if st.GetSource().GetQuorum() && slices.ContainsFunc(st.GetSites(), silent) {
			return ""
		}
		return s.name() + " still counts the other site as connected"
	})
	if err != nil {
		return err
	}
	return s.disconnected(ctx)
}

// moveTo is a step that gives a site the command to move the group.
func (l *siteLab) moveTo(target, asked siteCluster) func(context.Context) error {
	return func(ctx context.Context) error {
		l.active, l.standby = l.standby, l.active
		return steps(ctx, asked.run("group", "switch", databaseGroup, "--to-site", target.name()), l.commits)
	}
}

func (l *siteLab) forceTicket(ctx context.Context) error {
	l.active, l.standby = l.standby, l.active
	return steps(ctx, l.active.run("site", "takeover", databaseGroup, "--force"), l.commits)
}
