// Package apiclient calls the API, for the commands and daemons of this program. Each service has an interface and a
// constructor in services.go, which make generate writes.
//
// Other programs use the clients in api/holdfast/v1. Those have generic types for each call, and the compiler makes
// the code of these types anew in every package that names a client. That takes seconds for each package, and a sixth
// of the program. Here all calls share one such type. What goes over the wire is the same.
package apiclient

import (
	"context"
	"crypto/rand"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// AnyMessage lets Connect, which wants a type for each call, carry a message of any type.
type AnyMessage struct{ proto.Message }

// A Conn calls the procedures of one server. It connects with the first call.
type Conn struct {
	client  connect.HTTPClient
	url     string
	options []connect.ClientOption
}

// NewConn takes the arguments of Connect's clients. Interceptors see each message as an *AnyMessage.
func NewConn(client connect.HTTPClient, url string, options ...connect.ClientOption) Conn {
	return Conn{client: client, url: strings.TrimRight(url, "/"), options: options}
}

// Uncompressed asks for plain answers: compressing what stays in a cluster costs more than it saves.
var Uncompressed = connect.WithAcceptCompression("gzip", nil, nil)

// WithHeader returns the context for one call that sends a header.
func WithHeader(ctx context.Context, name, value string) context.Context {
	ctx, call := connect.NewClientContext(ctx)
	call.RequestHeader().Set(name, value)
	return ctx
}

// Call a procedure, and read its answer into response.
func (c Conn) Call(ctx context.Context, procedure string, request, response proto.Message) error {
	client := c.clientOf(procedure, func() proto.Message { return response })
	_, err := client.CallUnary(ctx, connect.NewRequest(&AnyMessage{request}))
	return err
}

// clientOf a procedure, which reads each answer into a message from empty.
func (c Conn) clientOf(procedure string, empty func() proto.Message) *connect.Client[AnyMessage, AnyMessage] {
	receive := connect.WithResponseInitializer(func(_ connect.Spec, into any) error {
		into.(*AnyMessage).Message = empty()
		return nil
	})
	options := append(slices.Clip(c.options), receive)
	return connect.NewClient[AnyMessage, AnyMessage](c.client, c.url+procedure, options...)
}

// call returns the response, or nil with an error.
func call[R proto.Message](ctx context.Context, c Conn, procedure string, request proto.Message, into R) (R, error) {
	if err := c.Call(ctx, procedure, request, into); err != nil {
		var none R
		return none, err
	}
	return into, nil
}

// A Stream has the answers to one request. Its user closes it.
type Stream[R any] struct {
	stream *connect.ServerStreamForClient[AnyMessage]
	last   *R
}

// open the stream of a procedure.
func open[R any](ctx context.Context, c Conn, procedure string, request proto.Message) (*Stream[R], error) {
	client := c.clientOf(procedure, func() proto.Message { return any(new(R)).(proto.Message) })
	stream, err := client.CallServerStream(ctx, connect.NewRequest(&AnyMessage{request}))
	if err != nil {
		return nil, err
	}
	return &Stream[R]{stream: stream, last: new(R)}, nil
}

// Receive waits for the next answer. After false, Err says whether the stream has failed.
func (s *Stream[R]) Receive() bool {
	if !s.stream.Receive() {
		s.last = new(R)
		return false
	}
	s.last = any(s.stream.Msg().Message).(*R)
	return true
}

// Msg is the answer that Receive has just read, or an empty one.
func (s *Stream[R]) Msg() *R { return s.last }

// Err is nil unless the stream has failed.
func (s *Stream[R]) Err() error { return s.stream.Err() }

// Close the stream.
func (s *Stream[R]) Close() error { return s.stream.Close() }

// Simple gives a method of one of Connect's own clients, such as iod's, the form of the methods here.
func Simple[Q, R any](
	method func(context.Context, *connect.Request[Q]) (*connect.Response[R], error),
) func(context.Context, *Q) (*R, error) {
	return func(ctx context.Context, q *Q) (*R, error) {
		response, err := method(ctx, connect.NewRequest(q))
		if err != nil {
			return nil, err
		}
		return response.Msg, nil
	}
}

// MethodOf a request; nil: none takes it. Each has a type of its own, in the file of its service.
func MethodOf(q proto.Message) protoreflect.MethodDescriptor {
	input := q.ProtoReflect().Descriptor()
	services := input.ParentFile().Services()
	for i := range services.Len() {
		methods := services.Get(i).Methods()
		for j := range methods.Len() {
			if methods.Get(j).Input() == input {
				return methods.Get(j)
			}
		}
	}
	return nil
}

// NewRunID names a run that has yet to start.
func NewRunID() string { return "run-" + strings.ToLower(rand.Text()[:10]) }
