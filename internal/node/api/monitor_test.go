package api_test

import (
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/node/api"
)

// A node whose volume manager does not carry out a view in time leaves the cluster, and says why.
func TestViewsAreAnswered(t *testing.T) {
	for range 20 {
		if missSecondView(t) {
			return
		}
	}
	t.Fatal("the first view was never answered in time")
}

// missSecondView returns false if the test was too slow for the first view, which rightly stops the node.
func missSecondView(t *testing.T) bool {
	const withinMs = 200
	n, client, url := serve(t)
	stops := make(chan string, 1)
	ticks, err := n.Watch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for range ticks {
			st, _ := n.State(t.Context())
			for _, o := range st.GetOperations() {
				if o.GetKind() == v1.OperationKind_OPERATION_KIND_NODE_STOP {
					select {
					case stops <- o.GetNode():
					default:
					}
				}
			}
		}
	}()
	monitor := v1.NewMonitorServiceClient(client, url)
	began := time.Now()
	stream, err := monitor.Watch(t.Context(), connect.NewRequest(&v1.WatchViewsRequest{AnswersWithin: withinMs}))
	if err != nil || !stream.Receive() {
		t.Fatal(err, stream.Err())
	}
	first := stream.Msg()
	if _, err := monitor.Answer(t.Context(), connect.NewRequest(&v1.AnswerViewRequest{Epoch: first.Epoch})); err != nil {
		t.Fatal(err)
	}
	n.Change(func(s *statepb.State, l *api.Local) { s.View.Epoch++; l.Lease.Held = false })
	if time.Since(began) >= withinMs*time.Millisecond {
		return false
	}
	if !stream.Receive() {
		t.Fatal(stream.Err())
	}
	select { // nothing can be committed
	case <-stops:
		t.Error("stopped without a lease")
	case <-time.After(300 * time.Millisecond):
	}
	n.Change(func(_ *statepb.State, l *api.Local) { l.Lease.Held = true })
	if node := <-stops; node != first.Node {
		t.Errorf("%q is stopped", node)
	}
	st, err := n.State(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(st.String(), "has not carried out view") {
		t.Errorf("nobody is told why: %v", st)
	}
	return true
}
