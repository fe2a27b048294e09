package replicacmd

import (
	"context"
	"fmt"
	"path"
	"slices"
	"time"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
	"github.com/holdfast-ha/holdfast/internal/cli/volumecmd"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
)

// clusterPatience is short, because a replica needs no cluster, and its takeover must work without one.
const clusterPatience = 3 * time.Second

// requireTicket refuses to take a replica away from under a global group at another site. That site would restart the
// group on this copy when the two meet. With force it only warns.
func requireTicket(ctx context.Context, a *kit.App, r volumecmd.ReplicaRef, force bool) error {
	g := groupElsewhere(ctx, a, path.Join(r.Group, r.Name))
	if g == nil {
		return nil
	}
	why := fmt.Sprintf("this replica belongs to the global group %s, and site %s has its ticket", g.Name, g.Holder)
	if !force {
		next := "holdfast site takeover " + g.Name + " takes both"
		return &kit.Failure{Code: errcode.Conflict, Message: why, Next: next}
	}
	fmt.Fprintf(a.Err, "warning: %s. Run holdfast site takeover %s next. Otherwise that site goes on with the data "+
		"of this copy when the two meet.\n", why, g.Name)
	return nil
}

// groupElsewhere is the global group of a replica, if this cluster says that another one has its ticket.
func groupElsewhere(ctx context.Context, a *kit.App, replica string) *v1.GlobalGroup {
	ctx, cancel := context.WithTimeout(ctx, clusterPatience)
	defer cancel()
	c, err := a.Dial()
	if err != nil {
		return nil
	}
	global, err := kit.Call(ctx, c, c.Global.List, &v1.ListGlobalRequest{})
	if err != nil || len(global.GetSites()) == 0 {
		return nil
	}
	here := global.Sites[0].GetName()
	same := func(other string) bool { return state.SameReplica(replica, other) }
	for _, g := range global.GetGroups() {
		if g.Holder != "" && g.Holder != here && slices.ContainsFunc(g.Replicas, same) {
			return g
		}
	}
	return nil
}
