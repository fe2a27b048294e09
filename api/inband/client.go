package inband

import (
	"context"
	"strings"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// A Client calls holdfast.v1.MessageService. The MessageServiceClient of api/holdfast/v1 is one.
type Client interface {
	Register(context.Context, *connect.Request[v1.RegisterApplicationRequest]) (
		*connect.Response[v1.RegisterApplicationResponse], error)
	Unregister(context.Context, *connect.Request[v1.UnregisterApplicationRequest]) (
		*connect.Response[v1.UnregisterApplicationResponse], error)
	Send(context.Context, *connect.Request[v1.SendMessageRequest]) (
		*connect.Response[v1.SendMessageResponse], error)
	Receive(context.Context, *connect.Request[v1.ReceiveMessageRequest]) (
		*connect.Response[v1.ReceiveMessageResponse], error)
	Unfreeze(context.Context, *connect.Request[v1.UnfreezeReplicaRequest]) (
		*connect.Response[v1.UnfreezeReplicaResponse], error)
	Status(context.Context, *connect.Request[v1.MessageStatusRequest]) (
		*connect.Response[v1.MessageStatusResponse], error)
}

// A method of a Client.
type method[Q, R any] = func(context.Context, *connect.Request[Q]) (*connect.Response[R], error)

// New is Open for a client that the caller has made.
func New(client Client, group, name string) *Replica {
	return &Replica{
		group: group, name: name,
		register: client.Register, unregister: client.Unregister, send: client.Send, receive: client.Receive,
		unfreeze: client.Unfreeze, status: client.Status,
	}
}

// OpenURL is Open for a server that the caller's HTTP client reaches.
func OpenURL(client connect.HTTPClient, url, group, name string) *Replica {
	r := &Replica{group: group, name: name}
	service := strings.TrimRight(url, "/") + "/holdfast.v1.MessageService/"
	bind(&r.register, client, service+"Register")
	bind(&r.unregister, client, service+"Unregister")
	bind(&r.send, client, service+"Send")
	bind(&r.receive, client, service+"Receive")
	bind(&r.unfreeze, client, service+"Unfreeze")
	bind(&r.status, client, service+"Status")
	return r
}

func bind[Q, R any](m *method[Q, R], client connect.HTTPClient, url string) {
	*m = connect.NewClient[Q, R](client, url).CallUnary
}

func call[Q, R any](ctx context.Context, m method[Q, R], q *Q) (*R, error) {
	r, err := m(ctx, connect.NewRequest(q))
	if err != nil {
		return nil, named(err)
	}
	return r.Msg, nil
}
