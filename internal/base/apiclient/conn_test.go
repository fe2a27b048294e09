package apiclient_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
)

// operations is served by the API's own handler, as it would be for any other program.
type operations struct {
	apiserver.UnimplementedOperationServiceHandler
}

func (operations) Get(
	_ context.Context, q *connect.Request[v1.GetOperationRequest],
) (*connect.Response[v1.GetOperationResponse], error) {
	if q.Header().Get("Refuse") != "" {
		return nil, connect.NewError(connect.CodeNotFound, errors.New(q.Header().Get("Refuse")))
	}
	return connect.NewResponse(&v1.GetOperationResponse{Operation: &v1.Operation{Id: q.Msg.Id}}), nil
}

// Watch counts up to the id, and then fails.
func (operations) Watch(
	_ context.Context, q *connect.Request[v1.WatchOperationRequest],
	out *connect.ServerStream[v1.WatchOperationResponse],
) error {
	for id := range q.Msg.Id {
		if err := out.Send(&v1.WatchOperationResponse{Operation: &v1.Operation{Id: id + 1}}); err != nil {
			return err
		}
	}
	return connect.NewError(connect.CodeAborted, errors.New("enough"))
}

func newClient(t *testing.T) apiclient.OperationService {
	mux := http.NewServeMux()
	mux.Handle(apiserver.NewOperationServiceHandler(operations{}))
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return apiclient.NewOperationService(server.Client(), server.URL+"/")
}

func TestCall(t *testing.T) {
	c, q := newClient(t), &v1.GetOperationRequest{Id: 7}
	answer, err := c.Get(apiclient.WithHeader(t.Context(), "Refuse", "gone"), q)
	refusal, _ := errors.AsType[*connect.Error](err)
	if answer != nil || !connect.IsWireError(err) || refusal.Code() != connect.CodeNotFound ||
		refusal.Message() != "gone" {
		t.Errorf("with the header: %v, %v", answer, err)
	}
	if answer, err := c.Get(t.Context(), q); err != nil || answer.GetOperation().GetId() != 7 {
		t.Errorf("the next call, without the header: %v, %v", answer, err)
	}
}

func TestStream(t *testing.T) {
	stream, err := newClient(t).Watch(t.Context(), &v1.WatchOperationRequest{Id: 3})
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	var kept []*v1.WatchOperationResponse
	for stream.Receive() {
		kept = append(kept, stream.Msg())
	}
	var ids []uint64
	for _, answer := range kept {
		ids = append(ids, answer.GetOperation().GetId())
	}
	if !slices.Equal(ids, []uint64{1, 2, 3}) {
		t.Errorf("the answers that were kept have the ids %v", ids)
	}
	if connect.CodeOf(stream.Err()) != connect.CodeAborted || stream.Msg().Operation != nil {
		t.Errorf("after the end: %v, %v", stream.Msg(), stream.Err())
	}
}
