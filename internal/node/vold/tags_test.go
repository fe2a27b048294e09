package vold

import (
	"context"
	"errors"
	"net/http/httptest"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/manager"
)

// overCall returns a handler's error as it arrives at a manager.
func overCall(t *testing.T, failure error) error {
	fail := connect.UnaryInterceptorFunc(func(connect.UnaryFunc) connect.UnaryFunc {
		return func(context.Context, connect.AnyRequest) (connect.AnyResponse, error) { return nil, failure }
	})
	_, handler := apiserver.NewReplicaServiceHandler(apiserver.UnimplementedReplicaServiceHandler{},
		connect.WithInterceptors(fail))
	server := httptest.NewServer(handler)
	defer server.Close()
	_, err := apiclient.NewReplicaService(server.Client(), server.URL).Migrate(t.Context(), &v1.MigrateReplicaRequest{})
	return forManager(err)
}

func TestTagsCrossNodes(t *testing.T) {
	const oldWords = "it does not follow the log yet"
	for failure, want := range map[error]errtag.Set{
		answered(manager.Refused.Errorf("%v", errtag.SlowLink.Errorf("new words"))): errtag.SlowLink,
		answered(manager.Refused.Errorf(oldWords)):                                  0,
		connect.NewError(connect.CodeFailedPrecondition, errors.New(oldWords)):      errtag.SlowLink,
	} {
		forwarded := overCall(t, answered(overCall(t, failure)))
		if got := errtag.Of(forwarded); got != want || manager.KindOf(forwarded) != manager.Refused {
			t.Errorf("%v arrives as %#v, want a refusal with the tags %b", failure, forwarded, want)
		}
	}
}
