package replicacmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
)

func replicaMigrate(a *kit.App) *cobra.Command {
	q := &v1.MigrateReplicaRequest{}
	c := onReplica(a, "migrate REPLICA [--to SITE]", "Hand the Primary's role to a Secondary, and lose nothing", 0, 0,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, _ []string) error {
			q.Group, q.Replica = r.Group, r.Name
			if a.Rehearses {
				return a.Rehearse(ctx, v, q)
			}
			m, err := kit.CallUnlimited(ctx, v.Client, v.Replicas.Migrate, q)
			if err != nil {
				return err
			}
			return a.Show("migration/1", m, func(w io.Writer) {
				fmt.Fprintf(w, "%s is the Primary; writes were held for %s\n\n", m.GetReplica().GetPrimary(),
					roughly(m.GetHeld().AsDuration()))
				writeReplicaStatus(a, w, m.GetReplica())
			})
		})
	c.Long = `Hand the Primary's role to a Secondary, and lose nothing. Run it at either site.
It refuses while either site has a volume mounted, under a loop device, or open for cached writes.
Writes wait for the hand-over. After it the old Primary refuses them, and follows the new one.`
	siteFlag(a, c, &q.Site, "to", "the new Primary (default: this site if it is a Secondary, else the only one)")
	return a.WithRehearsal(c)
}

func replicaTakeover(a *kit.App) *cobra.Command {
	q, dry := &v1.TakeoverReplicaRequest{}, false
	c := onReplica(a, "takeover REPLICA", "Make this Secondary the Primary, without the old one", 0, 0,
		func(ctx context.Context, v *kit.VolumeClient, r volumecmd.ReplicaRef, _ []string) error {
			q.Group, q.Replica = r.Group, r.Name
			m, err := takeOver(ctx, a, v, q, dry)
			if err != nil {
				return err
			}
			return a.Show("takeover/1", m, func(w io.Writer) {
				is := "is"
				if dry {
					is = "can become"
				}
				fmt.Fprintf(w, "%s %s the Primary of %s%s\n", m.GetReplica().GetSite(), is,
					volumecmd.RefOf(m.GetReplica()),
					OnlyIf(m.GetLastWrite() != nil, ", with the writes up to "+TimeOf(m.GetLastWrite())))
				a.WriteNotes(w, m.GetNotes()...)
			})
		})
	c.Long = `Make this Secondary the Primary, without the old one. Writes that have not arrived here are
lost; --dry-run shows how new the data is. Make sure that the old site's application has stopped.

When the old Primary returns, it becomes a Secondary and keeps its last writes in snapshots.`
	c.Flags().BoolVar(&dry, "dry-run", false, "only check, and say what would be lost")
	c.Flags().BoolVar(&q.Force, "force", false,
		"even if the Primary answers, another site is Primary too or has newer writes, or the copy is not usable")
	c.Flags().BoolVar(&q.AcceptLoss, "accept-loss", false, AcceptLossHelp)
	c.Flags().BoolVar(&q.Provisional, "provisional", false,
		"depose nobody: if the Primary lives, both take writes until you elect one")
	return c
}

// AcceptLossHelp describes the flag --accept-loss.
const AcceptLossHelp = "do without a bunker that is lost or of no use, or end its replay early"

// takeOver asks no question: the command is the consent.
func takeOver(
	ctx context.Context, a *kit.App, v *kit.VolumeClient, q *v1.TakeoverReplicaRequest, dry bool,
) (*v1.TakeoverReplicaResponse, error) {
	m := &v1.TakeoverReplicaResponse{}
	plan, err := kit.Plan(ctx, v.Client, q, m)
	for _, note := range plan.GetNotes() {
		fmt.Fprintln(a.Err, note)
	}
	if err == nil && !dry {
		_, err = a.Run(ctx, v.Client, q, plan, m)
	}
	return m, err
}
