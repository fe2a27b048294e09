package fscmd

import (
	"cmp"
	"context"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/failure"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/clusterfs/fsconfig"
)

// A checkpoint is a read-only snapshot of a file system's volume. The checkpoint NAME is the snapshot VOLUME.NAME.

func checkpoint(a *kit.App) *cobra.Command {
	return kit.Grouped(&cobra.Command{Use: "checkpoint", Short: "Keep, mount and restore moments of a file system"},
		createCheckpoint(a), listCheckpoints(a), mountCheckpoint(a), unmountCheckpoint(a), restoreCheckpoint(a),
		deleteCheckpoint(a))
}

func createCheckpoint(a *kit.App) *cobra.Command {
	var name string
	var every time.Duration
	var keep uint32
	var noFreeze bool
	c := &cobra.Command{
		Use: "create FS", Short: "Keep one moment of all files",
		Long: `Take a checkpoint: a read-only snapshot with all that programs on any node have written so far.
Changes wait for a moment, and reads go on. With --every and --keep the cluster repeats it.
To end that, use holdfast snapshot schedule delete.`,
		Example: `  holdfast fs checkpoint create data/home --name monday
  holdfast fs checkpoint create data/home --name hourly --every 1h --keep 24`,
		Args: kit.Args(1, 1),
	}
	c.Flags().StringVar(&name, "name", "", "name of the checkpoint (default: the time), or of the schedule")
	c.Flags().DurationVar(&every, "every", 0, "repeat this at an interval")
	c.Flags().Uint32Var(&keep, "keep", 0, "with --every: how many checkpoints to keep")
	c.Flags().BoolVar(&noFreeze, "no-freeze", false, "let nothing wait: take the state as after a power cut")
	a.WithRehearsal(c)
	c.MarkFlagsMutuallyExclusive("no-freeze", "every")
	c.MarkFlagsMutuallyExclusive("dry-run", "every")
	return withCheckpoints(a, c, func(ctx context.Context, k checkpoints, _ []string) error {
		switch {
		case every == 0 && keep == 0:
			return k.take(ctx, name, noFreeze)
		case every == 0 || keep == 0:
			return kit.Usage("a schedule needs both an interval and a number, as in --every 1h --keep 24")
		}
		return k.schedule(ctx, cmp.Or(name, k.source), every, keep)
	})
}

// checkpoints of one file system.
type checkpoints struct {
	run
	vold *kit.VolumeClient
	// group and source are the two parts of the volume's name.
	group, source string
}

func withCheckpoints(a *kit.App, c *cobra.Command, do func(context.Context, checkpoints, []string) error,
) *cobra.Command {
	return withFS(a, c, func(ctx context.Context, r run, more []string) (err error) {
		err = fsconfig.RefuseForGFS2(r.fs, "keep checkpoints of it",
			"on a volume, use holdfast snapshot create with --no-freeze")
		if err != nil {
			return err
		}
		k := checkpoints{run: r}
		k.group, k.source, _ = strings.Cut(r.fs.GetVolume(), "/")
		if k.vold, err = r.DialVolumes(); err != nil {
			return err
		}
		if err = k.importGroup(ctx); err != nil {
			return err
		}
		return do(ctx, k, more)
	})
}

// importGroup if it has no master, which alone knows its snapshots.
func (k checkpoints) importGroup(ctx context.Context) error {
	m, err := kit.Call(ctx, k.vold.Client, k.vold.Groups.ShowCluster, &v1.ShowVolumeClusterRequest{})
	if g := kit.ByName(m.GetGroups(), k.group); g != nil && g.GetMaster() == "" {
		_, err = kit.Call(ctx, k.vold.Client, k.vold.Groups.Import, &v1.ImportDiskGroupRequest{Group: k.group})
	}
	return err
}

// withCheckpoint makes a command whose second argument names a checkpoint.
func withCheckpoint(a *kit.App, c *cobra.Command, do func(context.Context, checkpoints, *v1.SnapshotInfo) error,
) *cobra.Command {
	c.Args = kit.Args(2, 2)
	return withCheckpoints(a, c, func(ctx context.Context, k checkpoints, args []string) error {
		all, err := k.list(ctx)
		if err != nil {
			return err
		}
		s, err := fsconfig.FindCheckpoint(all, args[0])
		if err != nil {
			return err
		}
		return do(ctx, k, s)
	})
}

func volumeOf(s *v1.SnapshotInfo) string { return s.GetGroup() + "/" + s.GetName() }

func (k checkpoints) take(ctx context.Context, name string, noFreeze bool) error {
	q := &v1.CreateSnapshotsRequest{
		Group: k.group, Sources: &v1.SnapshotSources{Volumes: []string{k.source}}, Label: name, ReadOnly: true,
		NoFreeze: noFreeze,
	}
	if k.Rehearses {
		return k.Rehearse(ctx, k.vold, q)
	}
	m, err := kit.Call(ctx, k.vold.Client, k.vold.Snapshots.Create, q)
	if err != nil {
		return k.explainLoss(err)
	}
	return k.show(ctx, m.GetSnapshots())
}

func (k checkpoints) schedule(ctx context.Context, name string, every time.Duration, keep uint32) error {
	m, err := kit.Call(ctx, k.vold.Client, k.vold.Snapshots.SetSchedule, &v1.SetScheduleRequest{
		Group: k.group, Sources: &v1.SnapshotSources{Volumes: []string{k.source}}, Name: name,
		Every: durationpb.New(every), Keep: keep,
	})
	if err != nil {
		return k.explainLoss(err)
	}
	return k.show(ctx, m.GetSnapshots())
}

// explainLoss says what to do if a daemon has gone while it took a checkpoint.
func (k checkpoints) explainLoss(err error) error {
	f := kit.FailureOf(err)
	switch f.Code {
	case errcode.Unreachable:
		f.Code = errcode.Unknown
		f.Message = "this node's vold has stopped answering, so the command may or may not have taken effect"
	case errcode.Unknown:
	default:
		return err
	}
	return f.Then("a checkpoint is whole or missing: repeat the command if holdfast fs checkpoint list " +
		k.fs.GetVolume() + " lacks it")
}

func (k checkpoints) list(ctx context.Context) ([]*v1.SnapshotInfo, error) {
	m, err := kit.Call(ctx, k.vold.Client, k.vold.Snapshots.List, &v1.ListSnapshotsRequest{Group: k.group})
	return fsconfig.Checkpoints(m.GetSnapshots(), k.fs.GetVolume()), err
}

func (k checkpoints) show(ctx context.Context, list []*v1.SnapshotInfo) error {
	all, err := kit.Call(ctx, k.cluster, k.cluster.ClusterFS.List, &v1.ListClusterFSRequest{})
	if err != nil {
		return err
	}
	points := map[string]string{}
	for _, fs := range all.GetFileSystems() {
		for _, m := range fs.GetMounts() {
			if m.GetMounted() {
				points[fs.GetVolume()] = m.GetMountPoint()
			}
		}
	}
	return k.Show("snapshots/1", &v1.ListSnapshotsResponse{Snapshots: list}, func(w io.Writer) {
		rows := [][]string{{"CHECKPOINT", "STATE", "TAKEN", "USED", "MOUNTED AT", "NOTE"}}
		for _, s := range list {
			rows = append(rows, []string{
				fsconfig.CheckpointName(s), s.GetState(), s.GetTaken().AsTime().Local().Format(time.DateTime),
				kit.Size(s.GetUsed()),
				points[volumeOf(s)], s.GetReason(),
			})
		}
		kit.Table(w, rows...)
	})
}

func listCheckpoints(a *kit.App) *cobra.Command {
	c := &cobra.Command{Use: "list FS", Short: "List the checkpoints, oldest first", Args: kit.Args(1, 1)}
	return withCheckpoints(a, c, func(ctx context.Context, k checkpoints, _ []string) error {
		all, err := k.list(ctx)
		if err != nil {
			return err
		}
		return k.show(ctx, all)
	})
}

func mountCheckpoint(a *kit.App) *cobra.Command {
	q := &v1.MountCheckpointRequest{}
	c := &cobra.Command{
		Use: "mount FS NAME --mount DIRECTORY", Short: "Mount a checkpoint for reading",
		Long:    "Mount a checkpoint for reading. It is a cluster file system of its own until you unmount it.",
		Example: "  holdfast fs checkpoint mount data/home monday --mount /srv/monday",
	}
	c.Flags().StringVar(&q.MountPoint, "mount", "", "directory to mount it at; it must be empty or missing")
	c.Flags().StringSliceVar(&q.Nodes, "nodes", nil, "nodes that mount it (default: those of the file system)")
	a.NamesFlag(c, "nodes", kit.NodeNames)
	return withCheckpoint(a, c, func(ctx context.Context, k checkpoints, s *v1.SnapshotInfo) error {
		q.Fs, q.Checkpoint = k.fs.GetVolume(), fsconfig.CheckpointName(s)
		return k.runAndShow(ctx, q, volumeOf(s))
	})
}

func unmountCheckpoint(a *kit.App) *cobra.Command {
	c := &cobra.Command{
		Use: "unmount FS NAME", Aliases: []string{"umount"}, Short: "Unmount a checkpoint on all nodes, and keep it",
	}
	return withCheckpoint(a, c, func(ctx context.Context, k checkpoints, s *v1.SnapshotInfo) error {
		q := &v1.UnmountCheckpointRequest{Fs: k.fs.GetVolume(), Checkpoint: fsconfig.CheckpointName(s)}
		if _, err := k.Run(ctx, k.cluster, q, nil, nil); err != nil {
			return err
		}
		return k.Did(volumeOf(s), "checkpoint "+fsconfig.CheckpointName(s)+" is unmounted")
	})
}

func restoreCheckpoint(a *kit.App) *cobra.Command {
	c := &cobra.Command{
		Use: "restore FS NAME", Short: "Give an unmounted file system the files of a checkpoint",
		Long: `Give an unmounted file system the files of a checkpoint.
The state before stays as the checkpoint undo-TIME, until you delete it.`,
	}
	return withCheckpoint(a, c, func(ctx context.Context, k checkpoints, s *v1.SnapshotInfo) error {
		if err := fsconfig.RequireUnmounted(k.fs); err != nil {
			return err
		}
		restore := &v1.RestoreSnapshotsRequest{Group: k.group, Snapshots: []string{s.GetName()}}
		m, err := kit.Call(ctx, k.vold.Client, k.vold.Snapshots.Restore, restore)
		if err != nil {
			return kit.FailureOf(err).
				Then("for --force and other choices, use holdfast snapshot restore " + volumeOf(s))
		}
		return k.Show("restore/1", m, func(w io.Writer) {
			before := strings.TrimPrefix(strings.Join(m.GetUndo(), ""), k.source+".")
			kit.Pairs(w, [2]string{"Restored", k.fs.GetVolume()}, [2]string{"State before", "checkpoint " + before},
				[2]string{"Next", "holdfast fs mount " + k.fs.GetVolume()})
		})
	})
}

func deleteCheckpoint(a *kit.App) *cobra.Command {
	c := &cobra.Command{Use: "delete FS NAME", Short: "Delete a checkpoint, and free its space"}
	return withCheckpoint(a, c, func(ctx context.Context, k checkpoints, s *v1.SnapshotInfo) error {
		if mounted := k.run; mounted.find(ctx, volumeOf(s)) == nil {
			return failure.Conflict("checkpoint %s is mounted", fsconfig.CheckpointName(s)).
				Then("unmount it first: holdfast fs checkpoint unmount " + k.fs.GetVolume() + " " +
					fsconfig.CheckpointName(s))
		}
		remove := &v1.DeleteSnapshotsRequest{Group: k.group, Snapshots: []string{s.GetName()}}
		if _, err := kit.Call(ctx, k.vold.Client, k.vold.Snapshots.Delete, remove); err != nil {
			return err
		}
		return k.Did(volumeOf(s), "checkpoint "+fsconfig.CheckpointName(s)+" is deleted")
	})
}
