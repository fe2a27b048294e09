package replicacmd

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/base/states"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
)

func replicaSnapshot(a *kit.App) *cobra.Command {
	q := &v1.SnapshotReplicaRequest{}
	var wait bool
	c := onReplica(a, "snapshot REPLICA", "Take snapshots of all volumes at one position, at any site", 0, 0,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, _ []string) error {
			q.Group, q.Replica, q.Cache = r.Group, r.Name, strings.TrimPrefix(q.Cache, r.Group+"/")
			m, err := kit.Call(ctx, v.Client, v.Replicas.Snapshot, q)
			if err != nil {
				return err
			}
			return volumecmd.ShowTaken(ctx, a, v, m.GetSnapshots(), wait)
		})
	f := c.Flags()
	f.StringVar(&q.Label, "name", "", "call the snapshots VOLUME.NAME (default: the time)")
	f.StringVar(&q.Kind, "kind", "", "space-optimised (default), full or mirror")
	f.BoolVar(&q.ReadOnly, "read-only", false, "refuse writes to the snapshots")
	f.StringVar(&q.Cache, "cache", "", "name of the cache (default: one of the group's, or a new one)")
	f.BoolVar(&q.NoFreeze, "no-freeze", false, volumecmd.NoFreezeHelp)
	f.BoolVar(&q.Everywhere, "everywhere", false, "on the Primary: all Secondaries take them at the same position")
	f.BoolVar(&wait, "wait", false, "wait until full-sized snapshots are filled")
	return c
}

func replicaCheckpoint(a *kit.App) *cobra.Command {
	var remove bool
	c := onReplica(a, "checkpoint REPLICA [NAME]", "Name the present position before a backup, or list the names", 0, 1,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, args []string) error {
			switch {
			case remove && len(args) == 0:
				return kit.Usage("--delete needs a name; holdfast replica checkpoint %s lists them", r)
			case remove:
				q := &v1.DeleteCheckpointRequest{Group: r.Group, Replica: r.Name, Checkpoint: args[0]}
				if _, err := kit.Call(ctx, v.Client, v.Replicas.DeleteCheckpoint, q); err != nil {
					return err
				}
				return a.Did(args[0], "checkpoint "+args[0]+" is deleted")
			case len(args) == 0:
				info, err := ShowReplica(ctx, v, r)
				if err != nil {
					return err
				}
				return a.Show("replica/1", info,
					func(w io.Writer) { kit.Table(w, CheckpointRows(info.GetCheckpoints()...)...) })
			}
			m, err := kit.Call(ctx, v.Client, v.Replicas.CreateCheckpoint,
				&v1.CreateCheckpointRequest{Group: r.Group, Replica: r.Name, Checkpoint: args[0]})
			if err != nil {
				return err
			}
			return a.Show("checkpoint/1", m.GetCheckpoint(),
				func(w io.Writer) { kit.Table(w, CheckpointRows(m.GetCheckpoint())...) })
		})
	c.Long = `Name the present position, before you back up the volumes block by block. A site that
has restored the backup then gets only what has changed since: holdfast replica add --checkpoint.`
	c.Flags().BoolVar(&remove, "delete", false, "delete the checkpoint")
	return c
}

func CheckpointRows(list ...*v1.ReplicaCheckpoint) [][]string {
	rows := [][]string{{"CHECKPOINT", "TIME", "WRITTEN SINCE"}}
	for _, c := range list {
		rows = append(rows, []string{c.GetName(), TimeOf(c.GetTime()), kit.Size(c.GetSince())})
	}
	return rows
}

func replicaVerify(a *kit.App) *cobra.Command {
	q := &v1.VerifyReplicaRequest{}
	var leave bool
	c := onReplica(a, "verify REPLICA", "Compare a Secondary with the Primary, while both work", 0, 0,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, _ []string) error {
			q.Group, q.Replica = r.Group, r.Name
			m, err := kit.Call(ctx, v.Client, v.Replicas.Verify, q)
			member := m.GetMember()
			if err == nil && !leave && !q.Cancel {
				member, err = awaitVerification(ctx, a, v, r, member)
			}
			if err != nil {
				return err
			}
			result := member.GetVerification()
			if q.Cancel {
				return a.Did(r.String(), "the verification of "+member.GetSite()+" is cancelled")
			}
			err = a.Show("replica-member/1", member, func(w io.Writer) {
				fmt.Fprintf(w, "%s: %s\n", member.GetSite(), describeVerification(result))
				rows := [][]string{{"VOLUME", "OFFSET", "LENGTH"}}
				for _, d := range result.GetDifferences() {
					rows = append(rows,
						[]string{d.GetVolume(), strconv.FormatInt(d.GetOffset(), 10), kit.Size(d.GetLength())})
				}
				kit.Section(w, "Differences", rows...)
			})
			switch result.GetState() {
			case states.VerifyDifferent:
				return &kit.Failure{Code: errcode.Failed, Message: "the copy at " + member.GetSite() + " differs",
					Next: fmt.Sprintf("check which copy is right, and take snapshots at %[2]s first. To overwrite "+
						"its copy: holdfast replica remove %[1]s --site %[2]s, then holdfast replica add %[1]s "+
						"--to %[2]s --existing", r, member.GetSite())}
			case states.VerifyRunning, states.VerifyEqual:
				return err
			}
			return &kit.Exit{Status: errcode.ExitError}
		})
	c.Long = `Compare a Secondary with the Primary. Both take snapshots at one position, and exchange
their hashes. The exit status is 1 if they differ. An interrupt ends only the wait.`
	siteFlag(a, c, &q.Site, "site", "the Secondary (default: the only one)")
	c.Flags().BoolVar(&leave, "no-wait", false, "return at once; holdfast replica show has the result")
	c.Flags().BoolVar(&q.Cancel, "cancel", false, "end the comparison that runs")
	return c
}

func awaitVerification(
	ctx context.Context, a *kit.App, v *kit.VolumeClient, r volumecmd.ReplicaRef, m *v1.ReplicaMember,
) (*v1.ReplicaMember, error) {
	if m.GetVerification().GetState() != states.VerifyRunning {
		return m, nil
	}
	err := a.Wait(ctx, func(p *kit.Progress) (bool, error) {
		info, err := ShowReplica(ctx, v, r)
		if err != nil {
			return false, err
		}
		if m, err = memberOf(info, m.GetSite()); err != nil || m.GetVerification().GetState() != states.VerifyRunning {
			return true, err
		}
		p.ShowCalmly(describeVerification(m.GetVerification()))
		return false, nil
	})
	return m, err
}

func describeVerification(v *v1.ReplicaVerification) string {
	switch v.GetState() {
	case states.VerifyRunning:
		return fmt.Sprintf("%s of %s compared", kit.Size(v.GetDone()), kit.Size(v.GetSize()))
	case states.VerifyEqual:
		return fmt.Sprintf("all %s were equal at %s", kit.Size(v.GetSize()), TimeOf(v.GetStarted()))
	case states.VerifyDifferent:
		return fmt.Sprintf("%s of %s differed at %s", kit.Size(v.GetDifferent()), kit.Size(v.GetSize()),
			TimeOf(v.GetStarted()))
	case states.VerifyFailed:
		return "the comparison has failed: " + v.GetFailure()
	}
	return "not compared"
}
