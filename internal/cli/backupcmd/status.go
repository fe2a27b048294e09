package backupcmd

import (
	"cmp"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/backup"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func statusCommand(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "status", Short: "Show the schedules, their newest backups and their drills", Args: kit.Args(0, 0),
		RunE: func(c *cobra.Command, _ []string) error {
			n, _, err := onNode(a)
			if err != nil {
				return err
			}
			all, err := n.Schedules(c.Context())
			if err != nil {
				return err
			}
			m := &v1.BackupSchedules{}
			for _, s := range all {
				m.Schedules = append(m.Schedules, describeSchedule(s, n.Now()))
			}
			return a.Show("backup-status/1", m, func(w io.Writer) {
				if len(all) == 0 {
					fmt.Fprintln(a.Err, "nothing has a schedule of backups")
				}
				for i, s := range all {
					writeSchedule(w, s, m.Schedules[i], i == 0)
				}
			})
		},
	})
}

func describeSchedule(s backup.Status, now time.Time) *v1.BackupSchedule {
	return &v1.BackupSchedule{
		Name: s.Name, Repository: s.Address, At: s.At, TimeZone: s.TimeZone, Keep: s.Keep, Node: s.Node,
		Newest: stamp(s.Newest()), Drilled: stamp(s.Drilled), Drill: s.Drill, Proven: s.IsProven(now),
		Progress: s.Progress, Troubles: troubles(s, now),
	}
}

func troubles(s backup.Status, now time.Time) (all []string) {
	add := func(is bool, text string) {
		if is {
			all = append(all, text)
		}
	}
	if s.StandsByFor != "" { // its own results are those of an earlier time
		add(s.Doubt != "", s.Doubt)
		return all
	}
	add(s.Node == "", "no node serves its disk group, so it gets no backup")
	add(s.IsOld(now), "it has no recent backup")
	add(s.Failure != "", s.Failure)
	add(s.Doubt != "", s.Doubt)
	add(s.DrillFailure != "", "the last drill has failed: "+s.DrillFailure)
	add(s.DrillFailure == "" && s.DrillIsOld(now), "no drill has run lately")
	return all
}

func writeSchedule(w io.Writer, s backup.Status, m *v1.BackupSchedule, isFirst bool) {
	if !isFirst {
		fmt.Fprintln(w)
	}
	verdict := human.Either(m.GetProven(), "can be restored", "has no proof that it can be restored")
	if s.StandsByFor != "" {
		verdict = "is backed up by site " + s.StandsByFor + ", and this one stands by"
	}
	fmt.Fprintln(w, s.Name, verdict)
	pairs := [][2]string{
		{"Repository", s.Address},
		{"Schedule", fmt.Sprintf("daily at %s %s; keeps %s", s.At, cmp.Or(s.TimeZone, "UTC"), cmp.Or(s.Keep, "all"))},
		{"Node", s.Node},
		{"Newest", cmp.Or(clock(s.Newest()), "none")},
		{"Drill", human.Either(s.Drilled.IsZero(), "none has passed", clock(s.Drilled)+": "+s.Drill)},
		{"Now", s.Progress},
	}
	if s.OfOtherSite > 0 {
		pairs = append(pairs, [2]string{"Other site", human.Count(s.OfOtherSite, "backup") + " in the repository"})
	}
	for _, trouble := range m.GetTroubles() {
		pairs = append(pairs, [2]string{"Trouble", trouble})
	}
	kit.Pairs(w, pairs...)
}

// silent is no progress.
type silent struct{}

func (silent) Show(string) {}
func (silent) End()        {}

func runCommand(a *kit.App) *cobra.Command {
	var quiet bool
	c := &cobra.Command{
		Use: "run SERVICE | GROUP/VOLUME", Short: "Take a turn of a schedule now", Args: kit.Args(1, 1),
		ValidArgsFunction: a.Complete(kit.GroupNames),
		Long: `Verify, back up, prune and drill as the schedule does. Run it on the node that serves
the disk group.`,
		RunE: func(c *cobra.Command, args []string) error {
			n, _, err := onNode(a)
			if err != nil {
				return err
			}
			if quiet {
				n.Progress = silent{}
			}
			made, err := n.RunSchedule(c.Context(), args[0])
			if made.ID == "" {
				return err
			}
			return cmp.Or(showMade(a, made), err)
		},
	}
	c.Flags().BoolVar(&quiet, "quiet", false, "show no progress")
	return a.WithOutput(c)
}

func drillCommand(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "drill SERVICE | GROUP/VOLUME", Short: "Prove that the newest backup can be restored",
		Args: kit.Args(1, 1), ValidArgsFunction: a.Complete(kit.GroupNames),
		Long: `Read all of a schedule's newest backup. Then start the service on it in a sandbox, and
run its checks. The real service goes on. Run it on the node that serves the disk group.`,
		RunE: func(c *cobra.Command, args []string) error {
			n, _, err := onNode(a)
			if err != nil {
				return err
			}
			verdict, err := n.Drill(c.Context(), args[0])
			if err != nil {
				return err
			}
			return a.Did(args[0], verdict)
		},
	})
}
