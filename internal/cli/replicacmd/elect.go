package replicacmd

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
)

func replicaElect(a *kit.App) *cobra.Command {
	q := &v1.TakeoverReplicaRequest{}
	c := onReplica(a, "elect REPLICA [--conflict ID]",
		"Show what two Primaries have written, and choose this one", 0, 0,
		func(ctx context.Context, v *kit.VolumeClient, ref volumecmd.ReplicaRef, _ []string) error {
			if q.Conflict == "" {
				return showConflict(ctx, a, v, ref)
			}
			q.Group, q.Replica = ref.Group, ref.Name
			m, err := takeOver(ctx, a, v, q, false)
			if err != nil {
				return err
			}
			return a.Show("takeover/1", m, func(w io.Writer) {
				fmt.Fprintf(w, "%s is elected as the Primary of %s\n", m.GetReplica().GetSite(),
					volumecmd.RefOf(m.GetReplica()))
				a.WriteNotes(w, m.GetNotes()...)
			})
		})
	c.Long = `Show what two Primaries have written since they parted. With --conflict, this site wins. The
other one then refuses writes, keeps its own in snapshots, and follows this site. Stop the
application there first. For a global group, holdfast site elect does all that.`
	c.Flags().StringVar(&q.Conflict, "conflict", "", "elect this site in the conflict with this ID")
	return c
}

func showConflict(ctx context.Context, a *kit.App, v *kit.VolumeClient, ref volumecmd.ReplicaRef) error {
	r, err := ShowReplica(ctx, v, ref)
	if err != nil {
		return err
	}
	name, rivals := volumecmd.RefOf(r).String(), apiview.Rivals(r)
	if len(rivals) == 0 {
		return &kit.Failure{Code: errcode.Conflict, Next: "holdfast replica status " + name,
			Message: "this site is not one of two connected Primaries of " + name}
	}
	return a.Show("replica/1", r, func(w io.Writer) {
		WriteConflicts(w, r)
		fmt.Fprintf(w, "\nAt the site whose writes are to count, run:\n  holdfast replica elect %s --conflict %s\n",
			name, rivals[0].GetConflict().GetId())
	})
}

// WriteConflicts writes what the Primaries of some replicas have written since they parted.
func WriteConflicts(w io.Writer, replicas ...*v1.ReplicaInfo) {
	rows := [][]string{{"REPLICA", "SITE", "LOGGED", "CHANGED", "LAST ENTRY"}}
	for _, r := range replicas {
		add := func(site string, b *v1.ReplicaBranch) {
			row := []string{volumecmd.RefOf(r).String(), site, "unknown", "unknown", ""}
			if b != nil && b.GetChanged() == 0 {
				copy(row[2:], []string{"nothing", "nothing"})
			} else if b != nil {
				copy(row[2:], []string{kit.Size(b.GetWritten()), kit.Size(b.GetChanged()), TimeOf(b.GetLastWrite())})
			}
			rows = append(rows, row)
		}
		for _, m := range apiview.Rivals(r) {
			add(r.GetSite()+" (here)", m.GetConflict().GetHere())
			add(m.GetSite(), m.GetConflict().GetThere())
		}
	}
	kit.Table(w, rows...)
	fmt.Fprintln(w, "Each start of a replica logs an entry too, so a later one does not prove newer data.")
}
