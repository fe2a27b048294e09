package volumecmd

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

// MaxNamed is how many volumes a command on snapshots takes.
const MaxNamed = 1000

func snapshotsCommand(a *kit.App) *cobra.Command {
	create := volumeSnapshot(a)
	create.Use = strings.Replace(create.Use, "snapshot", "create", 1)
	create.Example = strings.ReplaceAll(create.Example, "volume snapshot", "snapshot create")
	return kit.Grouped(&cobra.Command{Use: "snapshot", Short: "Take, list, restore and delete snapshots of volumes"},
		create, snapshotList(a), snapshotDelete(a), snapshotRefresh(a), snapshotRestore(a), snapshotReattach(a),
		snapshotDissociate(a), cacheCommand(a), scheduleCommand(a))
}

// InOneGroup splits arguments of the form GROUP/NAME.
func InOneGroup(args ...string) (group string, names []string, _ error) {
	for _, arg := range args {
		in, name, _ := strings.Cut(arg, "/")
		switch {
		case in == "" || name == "":
			return "", nil, kit.Usage("%q: write GROUP/NAME", arg)
		case group != "" && in != group:
			return "", nil, kit.Usage("%s and %s are in different disk groups; one command acts on one", args[0], arg)
		}
		group, names = in, append(names, name)
	}
	return group, names, nil
}

// snapshotFlags are those of "volume snapshot".
type snapshotFlags struct {
	*v1.CreateSnapshotsRequest
	set        string
	every      time.Duration
	keep, plex uint32
	unit       kit.SizeValue
	wait       bool
}

const NoFreezeHelp = "run no hooks and freeze nothing: take the state as after a power cut"

func volumeSnapshot(a *kit.App) *cobra.Command {
	o := &snapshotFlags{CreateSnapshotsRequest: &v1.CreateSnapshotsRequest{Rules: &v1.VolumeRules{}}}
	c := a.WithOutput(&cobra.Command{
		Use: "snapshot [GROUP/VOLUME[=NAME]...]", Short: "Take snapshots of volumes at one moment",
		Args: kit.Args(0, MaxNamed), ValidArgsFunction: a.CompleteVolumes(kit.VolumeNames),
		Long: `Take snapshots of volumes at one moment. Each is a volume that you can attach at once.
Mounted file systems are frozen for that moment, after the hooks in /etc/holdfast/freeze.d have run.

  space-optimised  keeps only overwritten blocks, in a cache that grows by itself
  full             gets disks of its own, and fills them in the background
  mirror           takes one of the source's copies, until you reattach it

With --every and --keep the command also creates a schedule of read-only snapshots.`,
		Example: `  holdfast volume snapshot data/db data/log --name monday
  holdfast volume snapshot data/db=test --kind full --wait
  holdfast volume snapshot --group data --name hourly --every 1h --keep 24`,
	})
	f := c.Flags()
	f.StringVar(&o.set, "set", "", "all volumes of this volume set, GROUP/SET")
	f.StringVar(&o.Group, "group", "", "all started volumes of this disk group")
	f.StringVar(&o.Label, "name", "", "call the snapshots VOLUME.NAME (default: the time), or the schedule NAME")
	f.StringVar(&o.Kind, "kind", "", "space-optimised (default), full or mirror")
	f.BoolVar(&o.ReadOnly, "read-only", false, "refuse writes to the snapshots")
	f.StringVar(&o.Cache, "cache", "", "name of the cache (default: one of the group's, or a new one)")
	f.StringVar(&o.Comment, "comment", "", "for people")
	f.Uint32Var(&o.plex, "plex", 0, "the mirror to break off (default: the last)")
	f.BoolVar(&o.Force, "force", false, "break off a mirror even if only one copy is left")
	f.BoolVar(&o.NoFreeze, "no-freeze", false, NoFreezeHelp)
	f.BoolVar(&o.wait, "wait", false, "wait until full-sized snapshots are filled")
	f.DurationVar(&o.every, "every", 0, "repeat this at an interval")
	f.Uint32Var(&o.keep, "keep", 0, "with --every: how many snapshots of each volume to keep")
	rulesFlags(c, o.Rules, &o.unit)
	c.RunE = a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
		if err := o.chooseSources(args); err != nil {
			return err
		}
		if f.Changed("every") || f.Changed("keep") {
			others := strings.Fields("kind comment plex force no-freeze layout mirrors columns stripe-unit disk apart")
			if slices.ContainsFunc(others, f.Changed) || len(o.Names) > 0 {
				return kit.Usage("a schedule takes space-optimised snapshots and names them; it has --name and --cache")
			}
			if a.Rehearses {
				return kit.Usage("a schedule has no dry run: leave --every and --keep out to check one snapshot")
			}
			return schedule(ctx, a, v, o)
		}
		if o.Rules.StripeUnit = uint32(o.unit); f.Changed("plex") {
			o.Plex = &o.plex
		}
		if a.Rehearses {
			return a.Rehearse(ctx, v, o.CreateSnapshotsRequest)
		}
		m, err := kit.Call(ctx, v.Client, v.Snapshots.Create, o.CreateSnapshotsRequest)
		if err != nil {
			return err
		}
		return ShowTaken(ctx, a, v, m.GetSnapshots(), o.wait)
	})
	return a.WithRehearsal(c)
}

func (o *snapshotFlags) chooseSources(args []string) error {
	if some, set := len(args) > 0, o.set != ""; some && set || (o.Group != "") == (some || set) {
		return kit.Usage("name either volumes, a volume set with --set, or a disk group with --group")
	}
	o.Sources, o.Names = &v1.SnapshotSources{All: o.Group != ""}, map[string]string{}
	if o.set != "" {
		args = []string{o.set}
	}
	group, names, err := InOneGroup(args...)
	if err != nil {
		return err
	}
	o.Group = cmp.Or(o.Group, group)
	o.Cache = strings.TrimPrefix(o.Cache, o.Group+"/")
	if o.set != "" {
		o.Sources.VolumeSet = names[0]
		return nil
	}
	for _, arg := range names {
		source, name, named := strings.Cut(arg, "=")
		if o.Sources.Volumes = append(o.Sources.Volumes, source); named {
			o.Names[source] = name
		}
	}
	return nil
}

func schedule(ctx context.Context, a *kit.App, v *kit.VolumeClient, o *snapshotFlags) error {
	if o.every == 0 || o.keep == 0 {
		return kit.Usage("a schedule needs both an interval and a number, as in --every 1h --keep 24")
	}
	m, err := kit.Call(ctx, v.Client, v.Snapshots.SetSchedule, &v1.SetScheduleRequest{
		Group: o.Group, Name: cmp.Or(o.Label, "every-"+interval(o.every)), Sources: o.Sources,
		Every: durationpb.New(o.every), Keep: o.keep, Cache: o.Cache,
	})
	if err != nil {
		return err
	}
	return ShowTaken(ctx, a, v, m.GetSnapshots(), false)
}

// interval is "1h" for an hour.
func interval(d time.Duration) string {
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
}

// ShowTaken snapshots, at once or when they are filled.
func ShowTaken(ctx context.Context, a *kit.App, v *kit.VolumeClient, list []*v1.SnapshotInfo, wait bool) error {
	if wait && len(list) > 0 {
		group, names := list[0].GetGroup(), kit.NamesOf(list)
		if err := awaitCopies(ctx, a, v, group, names, "fill"); err != nil {
			return err
		}
		m, err := kit.Call(ctx, v.Client, v.Snapshots.List, &v1.ListSnapshotsRequest{Group: group})
		if err != nil {
			return err
		}
		list = slices.DeleteFunc(m.Snapshots, func(s *v1.SnapshotInfo) bool { return !slices.Contains(names, s.Name) })
		for _, s := range list {
			if s.State == states.SnapshotBroken {
				return &kit.Failure{Code: errcode.Conflict, Message: "snapshot " + s.Name + " is broken: " + s.Reason,
					Next: "check holdfast snapshot cache list, then run holdfast snapshot refresh"}
			}
		}
	}
	return a.Show("snapshots/1", &v1.ListSnapshotsResponse{Snapshots: list},
		func(w io.Writer) { writeSnapshots(w, list) })
}

// awaitCopies into some volumes, with progress. kinds are those of the tasks that the command has begun.
func awaitCopies(
	ctx context.Context, a *kit.App, v *kit.VolumeClient, group string, names []string, kinds ...string,
) error {
	quiet := *a
	quiet.Out = io.Discard
	for _, name := range names {
		if err := awaitTasks(ctx, &quiet, v, group+"/"+name, kinds); err != nil {
			return err
		}
	}
	return nil
}

func snapshotList(a *kit.App) *cobra.Command {
	return a.WithOutput(&cobra.Command{
		Use: "list [GROUP[/VOLUME]]", Short: "List snapshots with what they cost", Args: kit.Args(0, 1),
		ValidArgsFunction: a.CompleteVolumes(kit.DiskGroupNames),
		Long: `List snapshots, oldest first. USED is what one takes of its cache or disks. CHANGED is
how much of the source has changed since, and so about what a restore copies.`,
		RunE: a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
			group, name, _ := strings.Cut(strings.Join(args, ""), "/")
			if name != "" {
				if _, err := kit.Call(ctx, v.Client, v.Volumes.Show,
					&v1.ShowVolumeRequest{Volume: args[0]}); err != nil {
					return err
				}
			}
			m, err := kit.Call(ctx, v.Client, v.Snapshots.List, &v1.ListSnapshotsRequest{Group: group})
			if err != nil {
				return err
			}
			other := func(s *v1.SnapshotInfo) bool { return name != "" && s.Name != name && s.Source != name }
			return ShowTaken(ctx, a, v, slices.DeleteFunc(m.Snapshots, other), false)
		}),
	})
}

func writeSnapshots(w io.Writer, list []*v1.SnapshotInfo) {
	rows := [][]string{{"SNAPSHOT", "SOURCE", "KIND", "STATE", "TAKEN", "USED", "CHANGED", "NOTE"}}
	for _, s := range list {
		var notes []string
		note := func(so bool, text string) {
			if so {
				notes = append(notes, text)
			}
		}
		note(s.Reason != "", s.Reason)
		note(s.Left > 0, kit.Size(s.Left)+" left")
		note(s.Written > 0, kit.Size(s.Written)+" written")
		note(s.ReadOnly, "read-only")
		note(s.Schedule != "", "schedule "+s.Schedule)
		rows = append(rows, []string{s.Group + "/" + s.Name, s.Source, s.Kind, s.State,
			s.Taken.AsTime().Local().Format(time.DateTime), kit.Size(s.Used), kit.Size(s.Changed),
			strings.Join(notes, "; ")})
	}
	kit.Table(w, rows...)
}

func snapshotNames(ctx context.Context, v *kit.VolumeClient) (names []string) {
	m, _ := kit.Call(ctx, v.Client, v.Snapshots.List, &v1.ListSnapshotsRequest{})
	for _, s := range m.GetSnapshots() {
		names = append(names, s.Group+"/"+s.Name)
	}
	return names
}

// onNames makes a command's work of one on names in a disk group.
func onNames(
	a *kit.App, do func(ctx context.Context, v *kit.VolumeClient, group string, names []string) error,
) func(*cobra.Command, []string) error {
	return a.WithVolumes(func(ctx context.Context, v *kit.VolumeClient, args []string) error {
		group, names, err := InOneGroup(args...)
		if err != nil {
			return err
		}
		return do(ctx, v, group, names)
	})
}

func onSnapshots(a *kit.App, verb, short string) *cobra.Command {
	return a.WithOutput(&cobra.Command{Use: verb + " GROUP/SNAPSHOT...", Short: short, Args: kit.Args(1, MaxNamed),
		ValidArgsFunction: a.CompleteVolumes(snapshotNames)})
}

func snapshotDelete(a *kit.App) *cobra.Command {
	c := onSnapshots(a, "delete", "Delete snapshots and free their space")
	force := c.Flags().Bool("force", false, "even if they are in use, or a restore that can't go on needs them")
	c.RunE = onNames(a, func(ctx context.Context, v *kit.VolumeClient, group string, names []string) error {
		q := &v1.DeleteSnapshotsRequest{Group: group, Snapshots: names, Force: *force}
		if a.Rehearses {
			return a.Rehearse(ctx, v, q)
		}
		states := otherStateSnapshots(ctx, v, group, names)
		if _, err := kit.Call(ctx, v.Client, v.Snapshots.Delete, q); err != nil {
			return err
		}
		names = slices.Concat(names, goneSnapshots(ctx, v, group, states))
		return a.Did(group, "deleted: "+strings.Join(names, ", "))
	})
	return a.WithRehearsal(c)
}

func snapshotRefresh(a *kit.App) *cobra.Command {
	c := onSnapshots(a, "refresh", "Replace the content of snapshots with that of their sources now")
	wait := c.Flags().Bool("wait", false, "wait until full-sized snapshots are filled")
	noFreeze := c.Flags().Bool("no-freeze", false, NoFreezeHelp)
	c.RunE = onNames(a, func(ctx context.Context, v *kit.VolumeClient, group string, names []string) error {
		q := &v1.RefreshSnapshotsRequest{Group: group, Snapshots: names, NoFreeze: *noFreeze}
		m, err := kit.Call(ctx, v.Client, v.Snapshots.Refresh, q)
		if err != nil {
			return err
		}
		return ShowTaken(ctx, a, v, m.GetSnapshots(), *wait)
	})
	return c
}

func snapshotReattach(a *kit.App) *cobra.Command {
	c := onSnapshots(a, "reattach", "Return broken-off mirrors to their sources, copying only changes")
	wait := c.Flags().Bool("wait", false, "wait until the mirrors are complete")
	c.RunE = onNames(a, func(ctx context.Context, v *kit.VolumeClient, group string, names []string) error {
		q := &v1.ReattachSnapshotsRequest{Group: group, Snapshots: names}
		m, err := kit.Call(ctx, v.Client, v.Snapshots.Reattach, q)
		if err == nil && *wait {
			err = awaitCopies(ctx, a, v, group, m.Sources, "reattach", "copy")
		}
		if err != nil {
			return err
		}
		return a.Did(group, "reattached: "+strings.Join(names, ", "))
	})
	return c
}

func snapshotDissociate(a *kit.App) *cobra.Command {
	c := onSnapshots(a, "dissociate", "Make ordinary volumes of full-sized snapshots and broken-off mirrors")
	c.RunE = onNames(a, func(ctx context.Context, v *kit.VolumeClient, group string, names []string) error {
		q := &v1.DissociateSnapshotsRequest{Group: group, Snapshots: names}
		if _, err := kit.Call(ctx, v.Client, v.Snapshots.Dissociate, q); err != nil {
			return err
		}
		return a.Did(group, "independent now: "+strings.Join(names, ", "))
	})
	return c
}

func snapshotRestore(a *kit.App) *cobra.Command {
	q := &v1.RestoreSnapshotsRequest{}
	c := onSnapshots(a, "restore", "Give volumes the content of their snapshots")
	c.Long = `Give volumes the content of their snapshots, all at one moment. Unmount them first.
You can mount them again at once; the differences are copied in the background.
A replicated volume is restored at its Primary, and the Secondaries follow. You can use
it only when all is copied, so the command waits for that.

The state before is kept as a snapshot, VOLUME.undo-TIME, until you delete it.`
	c.Example = "  holdfast snapshot restore data/db.monday data/log.monday"
	f := c.Flags()
	f.BoolVar(&q.Force, "force", false, "cut off users of the volumes, and accept damaged snapshots and fewer copies")
	f.BoolVar(&q.NoUndo, "no-undo", false, "do not keep the state before")
	f.BoolVar(&q.DryRun, "dry-run", false, "only show what would happen")
	sure := f.Bool("yes", false, "with --force or --no-undo: do not ask")
	wait := f.Bool("wait", false, "wait until all is copied")
	c.RunE = onNames(a, func(ctx context.Context, v *kit.VolumeClient, group string, names []string) error {
		q.Group, q.Snapshots = group, names
		if q.Force && !*sure && !q.DryRun {
			if err := confirmRestore(ctx, a, v, q); err != nil {
				return err
			}
		}
		m, err := kit.Call(ctx, v.Client, v.Snapshots.Restore, q)
		if err == nil && *wait && !q.DryRun {
			err = awaitCopies(ctx, a, v, group, m.Sources, "restore")
		}
		if err == nil && !q.DryRun {
			err = awaitRewrites(ctx, a, v, group, m.Replicated)
		}
		if err != nil {
			return err
		}
		return a.Show("restore/1", m, func(w io.Writer) {
			what, risks := "Restored", ""
			if q.DryRun {
				what, risks = "Would restore", strings.Join(m.Risks, "\n\t")
			}
			kit.Pairs(w, [2]string{what, strings.Join(m.Sources, ", ")}, [2]string{"Differences", kit.Size(m.Bytes)},
				[2]string{"State before", strings.Join(m.Undo, ", ")}, [2]string{"Risks", risks})
		})
	})
	return c
}

// awaitRewrites waits until replicated volumes are restored, and presented again.
func awaitRewrites(ctx context.Context, a *kit.App, v *kit.VolumeClient, group string, names []string) error {
	if err := awaitCopies(ctx, a, v, group, names, "restore"); err != nil {
		return err
	}
	for _, name := range names {
		for limit := time.Now().Add(10 * time.Second); time.Now().Before(limit); time.Sleep(20 * time.Millisecond) {
			m, err := kit.Call(ctx, v.Client, v.Volumes.Show, &v1.ShowVolumeRequest{Volume: group + "/" + name})
			if err != nil {
				return err
			}
			if len(m.Volume.GetExports()) > 0 && !m.Volume.GetDevicePending() {
				break
			}
		}
	}
	return nil
}

// confirmRestore asks a person about the risks that --force accepts.
func confirmRestore(ctx context.Context, a *kit.App, v *kit.VolumeClient, q *v1.RestoreSnapshotsRequest) error {
	m, err := kit.Call(ctx, v.Client, v.Snapshots.Restore,
		&v1.RestoreSnapshotsRequest{Group: q.Group, Snapshots: q.Snapshots, NoUndo: q.NoUndo, DryRun: true})
	if q.Force = len(m.GetRisks()) > 0; !q.Force {
		return err
	}
	if in, ok := a.In.(*os.File); ok && kit.IsTerminal(in) {
		fmt.Fprintf(a.Err, "%s.\nRestore anyway? Type yes: ", strings.Join(m.Risks, ".\n"))
		if answer, _ := bufio.NewReader(in).ReadString('\n'); strings.TrimSpace(answer) == "yes" {
			return nil
		}
	}
	return &kit.Failure{Code: errcode.Conflict, Message: "nothing was restored", Faults: m.Risks,
		Next: "change that first, or accept it with --force --yes"}
}
