package inband

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/apiserver"
)

// vold notes its calls. It refuses with the next of its texts, and succeeds where that is empty or none is left.
type vold struct {
	mu       sync.Mutex
	calls    []string
	refusals []string
}

func (v *vold) answer(_ context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	name := filepath.Base(r.Spec().Procedure)
	if q, ok := r.Any().(*v1.ReceiveMessageRequest); ok {
		name += fmt.Sprint(" ", q.Wait.AsDuration())
	}
	if v.calls = append(v.calls, name); len(v.refusals) > 0 {
		text := v.refusals[0]
		if v.refusals = v.refusals[1:]; text != "" {
			return nil, connect.NewError(connect.CodeFailedPrecondition, errors.New(text))
		}
	}
	if strings.HasPrefix(name, "Receive") {
		return connect.NewResponse(&v1.ReceiveMessageResponse{Body: []byte("hello"), Frozen: true}), nil
	}
	return connect.NewResponse(&v1.UnfreezeReplicaResponse{}), nil // as empty as all others
}

func (v *vold) open(t *testing.T) *Replica {
	socket := filepath.Join(t.TempDir(), "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	answer := connect.UnaryInterceptorFunc(func(connect.UnaryFunc) connect.UnaryFunc { return v.answer })
	_, h := apiserver.NewMessageServiceHandler(apiserver.UnimplementedMessageServiceHandler{}, connect.WithInterceptors(answer))
	server := &http.Server{Handler: h}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { server.Close() })
	return Open(socket, "data", "db")
}

func (v *vold) expect(t *testing.T, want string) {
	t.Helper()
	v.mu.Lock()
	defer v.mu.Unlock()
	if got := strings.Join(v.calls, ", "); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

func TestErrorNames(t *testing.T) {
	for _, want := range sentinels {
		text := want.Error() + ": why"
		_, err := (&vold{refusals: []string{text}}).open(t).Register(t.Context(), "a", 0)
		for _, name := range sentinels {
			if errors.Is(err, name) != (name == want) || err.Error() != text {
				t.Errorf("%q and %v", err, name)
			}
		}
	}
}

func TestReceiveWaitsInTurns(t *testing.T) {
	v := &vold{refusals: []string{"ENOENT: none", "ENOENT: none", "", "ENOENT: none"}}
	a := v.open(t).Application("a")
	if _, err := a.Receive(t.Context(), 0); !errors.Is(err, ErrNoMessage) {
		t.Error(err)
	}
	for _, wait := range []time.Duration{Forever, time.Hour} {
		if m, err := a.Receive(t.Context(), wait); err != nil || string(m.Body) != "hello" {
			t.Error(m, err)
		}
	}
	v.expect(t, "Receive 0s, Receive 10s, Receive 10s, Receive 10s, Receive 10s")
}

func TestInterruptedHandlerLeavesNothingFrozen(t *testing.T) {
	v := &vold{}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	err := v.open(t).With(ctx, "a", 0, func(a *Application) error {
		return a.Handle(ctx, time.Second, func(*Message) error {
			cancel()
			return ctx.Err()
		})
	})
	if !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	v.expect(t, "Register, Receive 1s, Unfreeze, Unfreeze, Unregister")
}
