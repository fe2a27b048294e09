package vold

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/holdfast-ha/holdfast/internal/base/apiclient"
	"github.com/holdfast-ha/holdfast/internal/base/fiber/live"
)

// A service is another daemon. It implements [manager.Service].
type service struct {
	loop   *live.Loop
	client *http.Client
	url    string
	// caller in whose name another node is asked.
	caller string
	// most bytes of an answer. 0: no limit.
	most int
}

// localService listens on a unix socket.
func localService(loop *live.Loop, socket string) service {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", socket)
	}
	client := &http.Client{Transport: &http.Transport{DialContext: dial, MaxIdleConnsPerHost: 16}}
	return service{loop: loop, client: client, url: "http://localhost"}
}

// Call the method that takes the request.
func (s service) Call(ctx context.Context, q proto.Message) (proto.Message, error) {
	method := apiclient.MethodOf(q)
	kind, err := protoregistry.GlobalTypes.FindMessageByName(method.Output().FullName())
	if err != nil {
		return nil, err
	}
	answer := kind.New().Interface()
	procedure := fmt.Sprintf("/%s/%s", method.Parent().FullName(), method.Name())
	if s.caller != "" {
		ctx = apiclient.WithHeader(ctx, callerHeader, s.caller)
	}
	conn := apiclient.NewConn(s.client, s.url, apiclient.Uncompressed, connect.WithReadMaxBytes(s.most))
	s.loop.Outside(func() { err = conn.Call(ctx, procedure, q, answer) })
	return answer, forManager(err)
}

const (
	watchFirst = 10 * time.Millisecond
	watchMost  = 250 * time.Millisecond
)

// A stream has the messages of another daemon.
type stream[R any] interface {
	Receive() bool
	Msg() *R
	Err() error
	Close() error
}

// watch a stream for as long as ctx lasts. each gets every message, and whether it is the first of its connection.
// ended gets the end of each connection that has brought something.
func watch[R any](ctx context.Context, open func() (stream[R], error), each func(*R, bool), ended func(error)) {
	for pause := watchFirst; ctx.Err() == nil; pause = min(pause+watchFirst, watchMost) {
		if stream, err := open(); err == nil {
			first := true
			for ; stream.Receive(); first = false {
				pause = watchFirst
				each(stream.Msg(), first)
			}
			if !first && ctx.Err() == nil {
				ended(stream.Err())
			}
			_ = stream.Close()
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		}
	}
}
