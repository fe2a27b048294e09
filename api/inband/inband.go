// Package inband puts messages of programs among the writes of a replica. A message reaches a Secondary after all
// earlier writes, and before all later ones. By default the Secondary takes snapshots there and goes on; with
// [SendOptions.Freeze] it holds its volumes still until the receiver is done.
//
// Programs run as root on a machine of the site. Each registers the same name at both sites.
//
//	I1  A message stands behind the writes that were acknowledged before it. Flush caches first.
//	I2  After a crash a message may arrive twice, with the same position.
//	I3  A registration ends with the data path, and when the disk group moves. Calls then fail with ErrNoApplication.
//	I4  A message that nobody receives in time is dropped, and the next Receive says so.
package inband

import (
	"context"
	"errors"
	"net"
	"net/http"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// Socket is where the volume manager listens by default.
const Socket = "/run/holdfast/vold.sock"

// Forever is a time-out that never ends.
const Forever time.Duration = -1

const (
	// waitMost is how long one call waits for a message.
	waitMost = 10 * time.Second
	// cleanUpLimit is how long undoing may take after the caller's context has ended.
	cleanUpLimit = 15 * time.Second
)

// A Replica is this site's copy. Its methods may be called concurrently.
type Replica struct {
	group, name string
	register    method[v1.RegisterApplicationRequest, v1.RegisterApplicationResponse]
	unregister  method[v1.UnregisterApplicationRequest, v1.UnregisterApplicationResponse]
	send        method[v1.SendMessageRequest, v1.SendMessageResponse]
	receive     method[v1.ReceiveMessageRequest, v1.ReceiveMessageResponse]
	unfreeze    method[v1.UnfreezeReplicaRequest, v1.UnfreezeReplicaResponse]
	status      method[v1.MessageStatusRequest, v1.MessageStatusResponse]
}

// Open a replica through the volume manager's socket. An empty name stands for the disk group's only one. It connects
// with the first call, and needs no closing.
func Open(socket, group, name string) *Replica {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "unix", socket)
	}
	h := &http.Client{Transport: &http.Transport{DialContext: dial, IdleConnTimeout: time.Minute}}
	return OpenURL(h, "http://holdfast", group, name)
}

// Status lists the applications, and says for which one the replica is frozen.
func (r *Replica) Status(ctx context.Context) (*v1.MessageStatusResponse, error) {
	return call(ctx, r.status, &v1.MessageStatusRequest{Group: r.group, Replica: r.name})
}

// An Application is a name under which messages are sent and received.
type Application struct {
	r    *Replica
	name string
}

// Register a name of up to 32 bytes. Its messages wait for the deliver time-out to be received; 0 means ten minutes.
func (r *Replica) Register(ctx context.Context, name string, deliver time.Duration) (*Application, error) {
	q := &v1.RegisterApplicationRequest{
		Group: r.group, Replica: r.name, Application: name, DeliverTimeout: timeout(deliver),
	}
	if _, err := call(ctx, r.register, q); err != nil {
		return nil, err
	}
	return r.Application(name), nil
}

// Application returns one that is registered already, perhaps by another process.
func (r *Replica) Application(name string) *Application { return &Application{r, name} }

// With registers a name, calls f, and unregisters it, even if ctx has ended.
func (r *Replica) With(ctx context.Context, name string, deliver time.Duration, f func(*Application) error) error {
	a, err := r.Register(ctx, name, deliver)
	if err != nil {
		return err
	}
	err = f(a)
	if ctx.Err() != nil { // a message may have been delivered to the call that was cut off
		_ = cleanUp(ctx, a.Unfreeze)
	}
	return errors.Join(err, cleanUp(ctx, a.Unregister))
}

// Unregister it. Messages that were sent still arrive.
func (a *Application) Unregister(ctx context.Context) error {
	_, err := call(ctx, a.r.unregister,
		&v1.UnregisterApplicationRequest{Group: a.r.group, Replica: a.r.name, Application: a.name})
	return err
}

// SendOptions say what happens at a message. With none, all Secondaries take snapshots.
type SendOptions struct {
	// Site is the only Secondary that gets it.
	Site string
	// Label names the snapshots VOLUME.LABEL. The default is the application's name and the time.
	Label      string
	NoSnapshot bool
	// Freeze holds the Secondary's volumes at the message, instead of a snapshot. That ends with
	// [Application.Unfreeze], or FreezeTimeout after the delivery; 0 means ten minutes.
	Freeze        bool
	FreezeTimeout time.Duration
}

// A Message stands at a position among the writes.
type Message struct {
	Body     []byte
	Position int64
	// Label of the snapshots at it; empty: there are none.
	Label string
	// Only the receiver learns these: the sender's site, the snapshots' names, and whether it must unfreeze.
	Site      string
	Snapshots []string
	Frozen    bool
}

// Send a message on the Primary. It returns as a flush does: when the logs here and of all synchronous Secondaries
// have it.
func (a *Application) Send(ctx context.Context, body []byte, o SendOptions) (*Message, error) {
	m, err := call(ctx, a.r.send, &v1.SendMessageRequest{
		Group: a.r.group, Replica: a.r.name, Application: a.name, Body: body, Site: o.Site, Label: o.Label,
		NoSnapshot: o.NoSnapshot, Freeze: o.Freeze, FreezeTimeout: timeout(o.FreezeTimeout),
	})
	if err != nil {
		return nil, err
	}
	return &Message{Body: body, Position: m.Position, Label: m.Label}, nil
}

// Receive the next message on a Secondary. If none comes within wait, which may be 0 or [Forever], the error is
// [ErrNoMessage].
func (a *Application) Receive(ctx context.Context, wait time.Duration) (*Message, error) {
	for end := time.Now().Add(wait); ; wait = rest(wait, end) {
		q := &v1.ReceiveMessageRequest{Group: a.r.group, Replica: a.r.name, Application: a.name}
		last := wait >= 0 && wait <= waitMost
		if q.Wait = durationpb.New(waitMost); last {
			q.Wait = durationpb.New(wait)
		}
		m, err := call(ctx, a.r.receive, q)
		if err == nil {
			return &Message{m.Body, m.Position, m.Label, m.Site, m.Snapshots, m.Frozen}, nil
		}
		if last || !errors.Is(err, ErrNoMessage) {
			return nil, err
		}
	}
}

func rest(wait time.Duration, end time.Time) time.Duration {
	if wait < 0 {
		return Forever
	}
	return max(0, time.Until(end))
}

// Unfreeze lets the Secondary apply the writes behind the message.
func (a *Application) Unfreeze(ctx context.Context) error {
	_, err := call(ctx, a.r.unfreeze,
		&v1.UnfreezeReplicaRequest{Group: a.r.group, Replica: a.r.name, Application: a.name})
	return err
}

// Handle receives one message and calls f. It then ends the message's freeze, even if f has failed or ctx has ended.
func (a *Application) Handle(ctx context.Context, wait time.Duration, f func(*Message) error) (err error) {
	m, err := a.Receive(ctx, wait)
	if err != nil {
		return err
	}
	if m.Frozen {
		defer func() { err = errors.Join(err, cleanUp(ctx, a.Unfreeze)) }()
	}
	return f(m)
}

func cleanUp(ctx context.Context, undo func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpLimit)
	defer cancel()
	return undo(ctx)
}

// timeout as the API has it: unset is the default, and 0 is none.
func timeout(d time.Duration) *durationpb.Duration {
	switch d {
	case 0:
		return nil
	case Forever:
		return durationpb.New(0)
	}
	return durationpb.New(d)
}
