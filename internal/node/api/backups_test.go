package api_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// An idleWorker is asked for nothing that a test allows.
type idleWorker struct {
	namedMachine
	t *testing.T
}

func (w idleWorker) WorkOnBackups(_ context.Context, q *v1.BackupWorkRequest, _ func(string)) (
	*v1.BackupWorkResponse, error,
) {
	w.t.Errorf("it works on %v", q)
	return nil, errors.New("refused")
}

func TestRefusalsOfBackups(t *testing.T) {
	s := newShop(t)
	s.configure(`{kind: Group, name: files, systemList: [n1], service: {name: files, recipe: samba}}`)
	s.configure(`{kind: Group, name: far, systemList: [n2], service: {name: far, recipe: samba}}`)
	s.Change(func(st *statepb.State, _ *api.Local) {
		st.Users["olaf"] = &v1.User{Name: "olaf", Role: v1.Role_ROLE_OPERATOR}
	})
	backend := idleWorker{namedMachine{Node: s.Node, others: http.NotFoundHandler()}, t} // n2 is of an older release
	as := func(user string) (*http.Client, string) {
		srv := httptest.NewServer(api.NewHandler(backend, func(*http.Request) api.Caller {
			return api.Caller{User: user, Who: user, Trusted: user == "root"}
		}))
		t.Cleanup(srv.Close)
		return srv.Client(), srv.URL
	}
	start := func(user string, request proto.Message) error {
		packed, _ := anypb.New(request)
		return refusal(t, v1.NewRunServiceClient(as(user)).Start, &v1.StartRunRequest{Request: packed})
	}
	root, stranger := v1.NewBackupServiceClient(as("root")), v1.NewBackupServiceClient(as("webadmin"))
	for what, err := range map[string]error{
		"an operator backs up":      start("olaf", &v1.RunBackupRequest{Name: "files"}),
		"an operator restores":      start("olaf", &v1.RestoreBackupRequest{Name: "files", NewName: "copy"}),
		"another group's user asks": refusal(t, stranger.List, &v1.ListBackupsRequest{Group: "files"}),
		"root takes a step":         refusal(t, root.Work, &v1.BackupWorkRequest{}),
	} {
		if connect.CodeOf(err) != connect.CodePermissionDenied {
			t.Errorf("%s: %v", what, err)
		}
	}
	// None of these may look like a service without backups.
	for service, want := range map[string]string{
		"files": "are not known", "far": "node n2 runs an older release", "web": "there is no service",
	} {
		err := refusal(t, root.Show, &v1.ShowBackupsRequest{Group: service})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", service, err)
		}
	}
}
