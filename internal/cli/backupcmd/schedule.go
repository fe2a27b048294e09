package backupcmd

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/admin/backup"
	"github.com/holdfast-ha/holdfast/internal/backup/repo"
	"github.com/holdfast-ha/holdfast/internal/backup/schedule"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

const (
	// off as an address ends a schedule, and as --keep its pruning.
	off           = "off"
	mostDrillDays = 366
)

// settings are the flags of a schedule. Those that are not given stay as they are.
type settings struct {
	way
	at, timeZone, keep string
	drillDays          int
	// flags has the names of all.
	flags []string
}

func (s *settings) addFlags(c *cobra.Command, addressFlag string) {
	own := &cobra.Command{}
	s.fileFlags(own)
	s.bandwidthFlag(own)
	f := own.Flags()
	f.StringVar(&s.Address, addressFlag, "", `the repository of its nightly backups, or "off"`)
	f.StringVar(&s.at, "at", "02:00", "the time of day of the backups")
	f.StringVar(&s.timeZone, "time-zone", "", "the zone of that time (default UTC)")
	f.StringVar(&s.keep, "keep", "", keepHelp+`, or "off" (default: all stay)`)
	f.IntVar(&s.drillDays, "drill-days", 1, "the days between two drills of a restore; 0: none")
	f.VisitAll(func(flag *pflag.Flag) { s.flags = append(s.flags, flag.Name) })
	c.Flags().AddFlagSet(f)
}

// merged returns the old schedule, which may be nil, with the flags that were given.
func (s *settings) merged(c *cobra.Command, old *schedule.Schedule) (wanted schedule.Schedule, err error) {
	given := func(flag string) bool { return old == nil || c.Flags().Changed(flag) }
	if old != nil {
		wanted = *old
	}
	if s.Address = cmp.Or(s.Address, wanted.Address); s.Address == "" {
		return wanted, kit.Usage("there is no schedule yet: name its repository").Hint(c)
	}
	if s.Place, err = s.Absolute(); err != nil {
		return wanted, err
	}
	if s.at, err = schedule.ParseAt(s.at); err != nil {
		return wanted, kit.Usage("%v", err)
	}
	if _, err := time.LoadLocation(s.timeZone); err != nil || s.timeZone == "Local" {
		return wanted, kit.Usage("%q is no time zone: write it as Europe/Berlin", s.timeZone)
	}
	if s.drillDays < 0 || s.drillDays > mostDrillDays {
		return wanted, kit.Usage("--drill-days takes a number from 0 to %d", mostDrillDays)
	}
	var keep repo.Keep
	if c.Flags().Changed("keep") && !strings.EqualFold(s.keep, off) {
		if keep, err = repo.ParseKeep(s.keep); err != nil {
			return wanted, err
		}
	}
	wanted.Address = s.Address
	for flag, set := range map[string]func(){
		"key-file":         func() { wanted.KeyFile = s.KeyFile },
		"credentials-file": func() { wanted.CredentialsFile = s.CredentialsFile },
		"bandwidth":        func() { wanted.Bandwidth = s.Bandwidth },
		"at":               func() { wanted.At = s.at },
		"time-zone":        func() { wanted.TimeZone = s.timeZone },
		"keep":             func() { wanted.Keep = keep.String() },
		"drill-days":       func() { wanted.DrillDays = s.drillDays },
	} {
		if given(flag) {
			set()
		}
	}
	s.KeyFile, s.CredentialsFile = wanted.KeyFile, wanted.CredentialsFile
	return wanted, nil
}

func (s *settings) apply(a *kit.App, c *cobra.Command, subjects []string) error {
	ctx := c.Context()
	n, cluster, err := onNode(a)
	if err != nil {
		return err
	}
	if strings.EqualFold(s.Address, off) {
		if err := n.EndSchedule(ctx, slices.Min(subjects)); err != nil {
			return err
		}
		tellOtherSite(ctx, a, n, subjects)
		return a.Did(subjects[0], subjects[0]+" gets no more backups; those in its repository stay")
	}
	if err := cluster.Ask(ctx, &v1.ExportRequest{HideSecrets: true}, nil); err != nil {
		return failure.WithNext(err, "only a cluster runs schedules; elsewhere, let a timer run holdfast backup create")
	}
	old, err := n.ScheduleOf(ctx, subjects)
	if err != nil {
		return err
	}
	wanted, err := s.merged(c, old)
	if err != nil {
		return err
	}
	if old == nil || old.Address != wanted.Address { // else a missing repository is a mount that is away
		if err := s.initializeIfNew(ctx, a); err != nil {
			return err
		}
	}
	wanted.Subjects = slices.Sorted(slices.Values(subjects))
	if err := n.SetSchedule(ctx, wanted); err != nil {
		return err
	}
	tellOtherSite(ctx, a, n, subjects)
	needed := s.Address
	if s.IsBucket() {
		needed = s.CredentialsFile
	}
	fmt.Fprintf(a.Err, "each node that may take over needs %s and %s, too\n", s.KeyFile, needed)
	return a.Did(subjects[0], fmt.Sprintf("%s is backed up to %s daily at %s %s; see holdfast backup status",
		subjects[0], s.Address, wanted.At, cmp.Or(wanted.TimeZone, "UTC")))
}

// tellOtherSite does not leave that to clusterd, since the service may move right after the command.
func tellOtherSite(ctx context.Context, a *kit.App, n backup.Node, subjects []string) {
	if strings.Contains(subjects[0], "/") {
		return
	}
	n.TellOtherSite(ctx, subjects[0], func(ctx context.Context, site string, request, answer proto.Message) error {
		there := *a
		there.Site = site
		vold, err := there.DialVolumes()
		if err != nil {
			return err
		}
		return vold.Ask(ctx, request, answer)
	})
}

func (s *settings) initializeIfNew(ctx context.Context, a *kit.App) error {
	if err := initialize(ctx, a, s.Place, 0); !kit.HasCode(err, errcode.Conflict) { // then there is one
		return err
	}
	return nil
}

func scheduleCommand(a *kit.App) *cobra.Command {
	s := &settings{}
	c := &cobra.Command{
		Use: "schedule GROUP/VOLUME...", Short: "Back up volumes each night", Args: kit.Args(1, math.MaxInt),
		Long: `Back up volumes or a cluster file system each night. For a service, use holdfast service set.

The node that serves the disk group takes the first backup at once. Each turn verifies
a share of the repository, backs up, prunes and drills. Flags that you leave out stay
as they are. The command makes the repository and its key if there are none.`,
		Example: "  holdfast backup schedule data/home --to s3://backups/home --at 02:00 --keep 7d,4w,12m",
		RunE:    func(c *cobra.Command, args []string) error { return s.apply(a, c, args) },
	}
	c.ValidArgsFunction = a.CompleteVolumes(kit.VolumeNames)
	s.addFlags(c, "to")
	return a.WithOutput(c)
}

// ExtendService gives holdfast service set the flags of a schedule.
func ExtendService(a *kit.App, service *cobra.Command) *cobra.Command {
	set, _, err := service.Find([]string{"set"})
	kit.Must(err)
	s, change := &settings{}, set.RunE
	s.addFlags(set, "backup")
	set.Example += "\n  holdfast service set shop --backup s3://backups/shop --at 02:00 --keep 7d,4w,12m"
	set.RunE = func(c *cobra.Command, args []string) error {
		if !slices.ContainsFunc(s.flags, c.Flags().Changed) {
			return change(c, args)
		}
		others := []string{"address", "copies", "disk", "accept-recipe", "dry-run"}
		if len(args) > 1 || slices.ContainsFunc(others, c.Flags().Changed) {
			return kit.Usage("set the backups in a command of their own, without --dry-run and other changes")
		}
		return s.apply(a, c, args)
	}
	return service
}
