package sitecmd

import (
	"context"
	"fmt"
	"io"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiview"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/replicacmd"
)

// WriteLosses says what lost sites mean for global groups. With live, it asks this node's volume manager what they mean
// for the data.
func WriteLosses(ctx context.Context, a *kit.App, w io.Writer, losses []*v1.SiteLoss, live bool) {
	for _, loss := range losses {
		fmt.Fprintf(w, "\nIf site %s is lost, %s.\n", loss.GetSite(), loss.GetOutcome())
		if loss.GetTakenOverBy() != "" {
			continue // the ticket knows more than the replica's link
		}
		for _, replica := range loss.GetReplicas() {
			lines := []string{"only a node of the live cluster knows what is lost"}
			if live {
				lines = askReplica(ctx, a, replica, loss)
			}
			for _, line := range lines {
				fmt.Fprintf(w, "  Replica %s: %s.\n", replica, line)
			}
		}
	}
}

func askReplica(ctx context.Context, a *kit.App, replica string, loss *v1.SiteLoss) []string {
	diskGroup, name, _ := strings.Cut(replica, "/")
	v, err := a.DialVolumes()
	var shown *v1.ShowReplicaResponse
	if err == nil {
		shown, err = kit.Call(ctx, v.Client, v.Replicas.Show, &v1.ShowReplicaRequest{Group: diskGroup, Replica: name})
	}
	if err != nil {
		return []string{"what is lost is not known here (" + kit.OneLine(err.Error()) + ")"}
	}
	r := shown.GetReplica()
	if apiview.MayBeDeposed(r) && loss.GetStops() && r.GetSite() != loss.GetSite() {
		return []string{"at " + r.GetSite() + ", a takeover loses all that was written since the group left that site"}
	}
	return replicacmd.IfSiteIsLost(r, loss.GetSite())
}
