package clustercmd

import (
	"context"
	"errors"
	"io"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/base/errcode"
	"github.com/holdfast-ha/holdfast/internal/cli/kit"
)

func TestFollowEndsWithItsUser(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	detail, err := connect.NewErrorDetail(&v1.ErrorDetail{Code: errcode.NotAllowed})
	if err != nil {
		t.Fatal(err)
	}
	var calls atomic.Int32
	follow := func(_ context.Context, _ *connect.Request[v1.FollowEventsRequest],
		s *connect.ServerStream[v1.FollowEventsResponse]) error {
		if calls.Add(1) > 1 {
			cancel()
		}
		_ = s.Send(&v1.FollowEventsResponse{})
		refusal := connect.NewError(connect.CodePermissionDenied, errors.New("bob is no user"))
		refusal.AddDetail(detail)
		return refusal
	}
	daemon := httptest.NewServer(connect.NewServerStreamHandler(apiserver.EventServiceFollowProcedure, follow))
	defer daemon.Close()
	a := &kit.App{Streams: kit.Streams{Out: io.Discard, Err: io.Discard}}
	c := &kit.Client{Events: apiclient.NewEventService(daemon.Client(), daemon.URL)}
	if err := FollowEvents(ctx, a, c, &v1.ListEventsRequest{}); err == nil ||
		!strings.Contains(err.Error(), "bob") {
		t.Errorf("after %d calls: %v", calls.Load(), err)
	}
}
