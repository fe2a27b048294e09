package console

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/dev/apifake"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// TestBrowser lets a browser go through console/tests/memory.test.ts.
func TestBrowser(t *testing.T) {
	needPackages(t)
	// No apply would take this name. The page must not rely on that.
	const markup = `<img src=x onerror="alert(1)">/#%`
	groups := []string{markup}
	for i := 1; i < 1000; i++ {
		groups = append(groups, fmt.Sprintf("g%04d", i))
	}
	small, large := newRig(t, 2, "web"), newRig(t, 64, groups...)
	medium := newRig(t, 2, groups[1:51]...)
	small.provider(func(map[string]any) {})
	control := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/ticket":
			fmt.Fprint(w, large.ticket(root).Ticket)
		case "/medium-ticket":
			fmt.Fprint(w, medium.ticket(root).Ticket)
		case "/migrate":
			medium.change(migrate)
		case "/isolate":
			medium.Change(isolate)
		case "/touch":
			medium.change(func(*statepb.State) {})
		case "/move":
			large.change(func(s *statepb.State) { apifake.Runs(s, "g0999", "n2") })
		case "/cut":
			large.n1.transport.Close()
		case "/heal":
			large.n1.listen(t, strings.TrimPrefix(large.n1.url, "https://"))
		}
	}))
	defer control.Close()
	t.Setenv("SMALL", small.n1.url)
	t.Setenv("CLIENT", filepath.Join(small.dir, "alice"))
	t.Setenv("MEDIUM", medium.n1.url)
	t.Setenv("LARGE", large.n1.url)
	t.Setenv("CONTROL", control.URL)
	t.Setenv("MARKUP", markup)
	npm(t, "run", "--silent", "test:memory")
}

// migrate lets the group and its operation tell of the same migration.
func migrate(s *statepb.State) {
	const progress = "g0003 is being moved from n1 to n2 while it runs"
	s.GroupStatus["g0003"].Instances[""].Waiting = progress
	s.Operations = append(s.Operations, &v1.Operation{Id: 1, Kind: v1.OperationKind_OPERATION_KIND_GROUP_MIGRATE,
		Group: "g0003", Node: "n2", State: v1.OperationState_OPERATION_STATE_RUNNING, Message: progress})
}

// isolate takes the node's only link, and so its quorum.
func isolate(_ *statepb.State, l *api.Local) {
	const down = guardpb.LinkState_LINK_STATE_DOWN
	l.Lease, l.Leader = api.Lease{Stopped: true}, ""
	l.Peers.Peers[0].State, l.Peers.Peers[0].Links = down, []guardpb.LinkState{down}
	l.Links = []*guardpb.LinkStats{proto.CloneOf(l.Links[0])}
	l.Links[0].State = down
}
