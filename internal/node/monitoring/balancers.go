package monitoring

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
)

// balancerLimit is how long a load balancer's check waits for clusterd.
const balancerLimit = 2 * time.Second

// answerBalancer says 200 if a group is online on this node, or with anyNode in this cluster. A node without a quorum
// may know an old state, so it says 503.
func (m Machine) answerBalancer(anyNode bool) http.HandlerFunc {
	groups := apiclient.NewGroupService(m.Clusterd.Client, m.Clusterd.URL)
	return func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), balancerLimit)
		defer cancel()
		w.Header().Set("Cache-Control", "no-store")
		shown, err := groups.Show(ctx, &v1.ShowGroupRequest{Group: r.PathValue("group")})
		switch {
		case connect.CodeOf(err) == connect.CodeNotFound:
			http.Error(w, "there is no such group", http.StatusNotFound)
		case err != nil:
			http.Error(w, "clusterd does not answer", http.StatusServiceUnavailable)
		case !shown.GetSource().GetQuorum():
			http.Error(w, "no quorum", http.StatusServiceUnavailable)
		case !isOnline(shown, anyNode):
			http.Error(w, "not online", http.StatusServiceUnavailable)
		default:
			fmt.Fprintln(w, "online")
		}
	}
}

func isOnline(shown *v1.ShowGroupResponse, anyNode bool) bool {
	return slices.ContainsFunc(shown.GetGroup().GetNodes(), func(on *v1.GroupOnNodeInfo) bool {
		counts := anyNode || on.GetNode() == shown.GetSource().GetNode()
		return counts && on.GetState() == v1.GroupState_GROUP_STATE_ONLINE
	})
}
