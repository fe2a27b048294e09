package replicacmd

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
)

// askAndRun runs the plan whose risks a person accepts, now or with --yes.
func askAndRun(ctx context.Context, a *kit.App, v *kit.VolumeClient, q, result proto.Message, yes bool) error {
	plan, err := kit.Plan(ctx, v.Client, q, nil)
	if err == nil && !yes {
		err = acceptRisks(a, apiview.Risks(plan))
	}
	if err == nil {
		_, err = a.Run(ctx, v.Client, q, plan, result)
	}
	return err
}

// acceptRisks asks a person at a terminal.
func acceptRisks(a *kit.App, risks []string) error {
	if len(risks) == 0 {
		return nil
	}
	if in, ok := a.In.(*os.File); ok && kit.IsTerminal(in) {
		fmt.Fprintln(a.Err, "If you go on:")
		writeRisks(a.Err, risks, a.Width)
		fmt.Fprint(a.Err, "Go on? Type yes: ")
		if answer, _ := bufio.NewReader(in).ReadString('\n'); strings.TrimSpace(answer) == "yes" {
			return nil
		}
	}
	return &kit.Failure{Code: errcode.Conflict, Message: "nothing was changed", Faults: risks,
		Next: "repeat the command with --yes to accept that"}
}

func writeRisks(w io.Writer, risks []string, width int) {
	for _, risk := range risks {
		fmt.Fprintln(w, kit.Wrap("- "+risk, width))
	}
}

func replicaRepair(a *kit.App) *cobra.Command {
	q := &v1.RepairReplicaRequest{}
	var dry, wait bool
	c := onReplica(a, "repair REPLICA [VOLUME...]", "Replace the log or volumes whose disks have failed at this site",
		0, volumecmd.MaxNamed,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, args []string) (err error) {
			if q.Volumes, err = r.Volumes(args...); err != nil {
				return err
			}
			q.Group, q.Replica = r.Group, r.Name
			m := &v1.RepairReplicaResponse{}
			if dry {
				_, err = kit.Plan(ctx, v.Client, q, m)
			} else {
				err = askAndRun(ctx, a, v, q, m, q.Force)
			}
			if err == nil && wait && !dry {
				m.Replica, err = awaitReplica(ctx, a, v, r, "", 0)
			}
			if err != nil {
				return err
			}
			return a.Show("replica-repair/1", m, func(w io.Writer) {
				a.WriteNotes(w, m.GetActions()...)
				if dry {
					writeRisks(w, m.GetRisks(), a.Width)
					return
				}
				a.WriteNotes(w, m.GetNotes()...)
				fmt.Fprintln(w)
				writeReplicaStatus(a, w, m.GetReplica())
			})
		})
	c.Long = `Replace the log or volumes whose disks have failed at this site. They get free space of the
disk group, and the Primary fills them. Name volumes or the log to replace them although they work.

A running Primary goes on with its new log, and loses nothing. One that has lost a volume hands
its role to a Secondary first. The command asks before it moves the role or gives up data.`
	c.Example = "  holdfast replica repair data/db\n  holdfast replica repair data/db db.srl --disk ssd1"
	f := c.Flags()
	f.StringSliceVar(&q.Disks, "disk", nil, `the new space only on these disks or domains; "!NAME": not on that`)
	f.BoolVar(&q.Force, "yes", false, "do not ask")
	f.BoolVar(&dry, "dry-run", false, "only show what would be made, and what it risks")
	f.BoolVar(&wait, "wait", false, waitHelp)
	return thenComplete(a, c, kit.VolumeNames)
}

func replicaResync(a *kit.App) *cobra.Command {
	q := &v1.ResyncReplicaRequest{}
	var without bool
	c := onReplica(a, "resync REPLICA --no-snapshots", "Resynchronise this Secondary without room for snapshots", 0, 0,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, _ []string) error {
			if !without {
				return kit.Usage("--no-snapshots is missing: with snapshots, a Secondary resynchronises by itself")
			}
			q.Group, q.Replica = r.Group, r.Name
			m := &v1.ResyncReplicaResponse{}
			err := askAndRun(ctx, a, v, q, m, q.Force)
			return changed(a, m.GetReplica(), err)
		})
	c.Long = `Resynchronise this Secondary without room for snapshots. These keep its last usable state, so
without them no takeover is possible here until the resynchronisation has ended. The command asks
first. It counts for this resynchronisation only.`
	c.Flags().BoolVar(&without, "no-snapshots", false, "take no snapshots, and delete those that it has taken for this")
	c.Flags().BoolVar(&q.Force, "yes", false, "do not ask")
	return c
}

func replicaAccept(a *kit.App) *cobra.Command {
	c := onReplica(a, "accept REPLICA [VOLUME...]", "Accept volumes as a forced takeover has left them", 0,
		volumecmd.MaxNamed,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, args []string) error {
			names, err := r.Volumes(args...)
			if err != nil {
				return err
			}
			q := &v1.AcceptReplicaRequest{Group: r.Group, Replica: r.Name, Volumes: names}
			m, err := kit.Call(ctx, v.Client, v.Replicas.Accept, q)
			if err == nil && m.GetReplica() == nil {
				return a.Did(r.Group, "accepted: "+strings.Join(names, ", "))
			}
			return changed(a, m.GetReplica(), err)
		})
	c.Long = `Accept volumes as a forced takeover has left them: torn, or without their end. All sites call
such a volume degraded until then. Check or restore its data first, and run this at the Primary.
It changes no data. Without names it accepts all.
For a torn volume or snapshot that is in no replica, write GROUP/VOLUME VOLUME.`
	c.Example = "  holdfast replica accept data/db db"
	return thenComplete(a, c, kit.VolumeNames)
}
