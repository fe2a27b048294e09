package cli

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
)

func (a *app) replicaSnapshot() *cobra.Command {
	q := &v1.SnapshotReplicaRequest{}
	var wait bool
	c := a.onReplica("snapshot REPLICA", "Take snapshots of all volumes at one position, at any site", 0, 0,
		func(ctx context.Context, v *volumes, r replicaRef, _ []string) error {
			q.Group, q.Replica, q.Cache = r.group, r.name, strings.TrimPrefix(q.Cache, r.group+"/")
			m, err := call(ctx, v.client, v.replicas.Snapshot, q)
			if err != nil {
				return err
			}
			return a.showTaken(ctx, v, m.GetSnapshots(), wait)
		})
	f := c.Flags()
	f.StringVar(&q.Label, "name", "", "call the snapshots VOLUME.NAME (default: the time)")
	f.StringVar(&q.Kind, "kind", "", "space-optimised (default), full or mirror")
	f.BoolVar(&q.ReadOnly, "read-only", false, "refuse writes to the snapshots")
	f.StringVar(&q.Cache, "cache", "", "name of the cache (default: one of the group's, or a new one)")
	f.BoolVar(&q.NoFreeze, "no-freeze", false, noFreezeHelp)
	f.BoolVar(&q.Everywhere, "everywhere", false, "on the Primary: all Secondaries take them at the same position")
	f.BoolVar(&wait, "wait", false, "wait until full-sized snapshots are filled")
	return c
}

func (a *app) replicaCheckpoint() *cobra.Command {
	var remove bool
	c := a.onReplica("checkpoint REPLICA [NAME]", "Name the present position before a backup, or list the names", 0, 1,
		func(ctx context.Context, v *volumes, r replicaRef, args []string) error {
			switch {
			case remove && len(args) == 0:
				return usage("--delete needs a name; holdfast replica checkpoint %s lists them", r)
			case remove:
				q := &v1.DeleteCheckpointRequest{Group: r.group, Replica: r.name, Checkpoint: args[0]}
				if _, err := call(ctx, v.client, v.replicas.DeleteCheckpoint, q); err != nil {
					return err
				}
				return a.did(args[0], "checkpoint "+args[0]+" is deleted")
			case len(args) == 0:
				info, err := v.showReplica(ctx, r)
				if err != nil {
					return err
				}
				return a.show("replica/1", info,
					func(w io.Writer) { table(w, checkpointRows(info.GetCheckpoints()...)...) })
			}
			m, err := call(ctx, v.client, v.replicas.CreateCheckpoint,
				&v1.CreateCheckpointRequest{Group: r.group, Replica: r.name, Checkpoint: args[0]})
			if err != nil {
				return err
			}
			return a.show("checkpoint/1", m.GetCheckpoint(),
				func(w io.Writer) { table(w, checkpointRows(m.GetCheckpoint())...) })
		})
	c.Long = `Name the present position, before you back up the volumes block by block. A site that
has restored the backup then gets only what has changed since: holdfast replica add --checkpoint.`
	c.Flags().BoolVar(&remove, "delete", false, "delete the checkpoint")
	return c
}

func checkpointRows(list ...*v1.ReplicaCheckpoint) [][]string {
	rows := [][]string{{"CHECKPOINT", "TIME", "WRITTEN SINCE"}}
	for _, c := range list {
		rows = append(rows, []string{c.GetName(), timeOf(c.GetTime()), size(c.GetSince())})
	}
	return rows
}

func (a *app) replicaVerify() *cobra.Command {
	q := &v1.VerifyReplicaRequest{}
	var leave bool
	c := a.onReplica("verify REPLICA", "Compare a Secondary with the Primary, while both work", 0, 0,
		func(ctx context.Context, v *volumes, r replicaRef, _ []string) error {
			q.Group, q.Replica = r.group, r.name
			m, err := call(ctx, v.client, v.replicas.Verify, q)
			member := m.GetMember()
			if err == nil && !leave && !q.Cancel {
				member, err = a.awaitVerification(ctx, v, r, member)
			}
			if err != nil {
				return err
			}
			result := member.GetVerification()
			if q.Cancel {
				return a.did(r.String(), "the verification of "+member.GetSite()+" is cancelled")
			}
			err = a.show("replica-member/1", member, func(w io.Writer) {
				fmt.Fprintf(w, "%s: %s\n", member.GetSite(), describeVerification(result))
				rows := [][]string{{"VOLUME", "OFFSET", "LENGTH"}}
				for _, d := range result.GetDifferences() {
					rows = append(rows,
						[]string{d.GetVolume(), strconv.FormatInt(d.GetOffset(), 10), size(d.GetLength())})
				}
				section(w, "Differences", rows...)
			})
			switch result.GetState() {
			case "different":
				return &failure{code: errcode.Failed, message: "the copy at " + member.GetSite() + " differs",
					next: fmt.Sprintf("to repair it: holdfast replica remove %s --site %s, "+
						"then holdfast replica add %[1]s "+
						"--to %[2]s --existing", r, member.GetSite())}
			case "running", "equal":
				return err
			}
			return &Exit{Status: errcode.ExitError}
		})
	c.Long = `Compare a Secondary with the Primary. Both take snapshots at one position, and exchange
their hashes. The exit status is 1 if they differ. An interrupt ends only the wait.`
	a.siteFlag(c, &q.Site, "site", "the Secondary (default: the only one)")
	c.Flags().BoolVar(&leave, "no-wait", false, "return at once; holdfast replica show has the result")
	c.Flags().BoolVar(&q.Cancel, "cancel", false, "end the comparison that runs")
	return c
}

func (a *app) awaitVerification(
	ctx context.Context, v *volumes, r replicaRef, m *v1.ReplicaMember,
) (*v1.ReplicaMember, error) {
	p := a.calmProgress()
	defer p.end()
	for m.GetVerification().GetState() == "running" {
		if err := p.pause(ctx, describeVerification(m.GetVerification())); err != nil {
			return nil, err
		}
		info, err := v.showReplica(ctx, r)
		if err == nil {
			m, err = memberOf(info, m.GetSite())
		}
		if err != nil {
			return nil, err
		}
	}
	return m, nil
}

func describeVerification(v *v1.ReplicaVerification) string {
	switch v.GetState() {
	case "running":
		return fmt.Sprintf("%s of %s compared", size(v.GetDone()), size(v.GetSize()))
	case "equal":
		return fmt.Sprintf("all %s were equal at %s", size(v.GetSize()), timeOf(v.GetStarted()))
	case "different":
		return fmt.Sprintf("%s of %s differed at %s", size(v.GetDifferent()), size(v.GetSize()), timeOf(v.GetStarted()))
	case "failed":
		return "the comparison has failed: " + v.GetFailure()
	}
	return "not compared"
}
