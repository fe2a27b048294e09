package replication

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/manager/records"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	usualMessageTimeout = 10 * time.Minute
	longestReceive      = time.Minute
)

// messageService passes in-band messages to iod. It takes no lock: a receiver may wait for long.
type messageService struct{ *Node }

func (s messageService) order(ctx context.Context, q replicaRequest, o *replicapb.Order) (*replicapb.Answer, error) {
	r, err := s.replicaFor(q)
	if err != nil {
		return nil, err
	}
	if _, err := r.state(ctx); err != nil {
		return nil, err
	}
	return r.order(ctx, o)
}

// messageTimeout in milliseconds.
func messageTimeout(d *durationpb.Duration) (int64, error) {
	switch {
	case d == nil:
		return usualMessageTimeout.Milliseconds(), nil
	case d.AsDuration() < 0 || d.AsDuration() > 0 && d.AsDuration() < time.Millisecond:
		return 0, invalid("EIBC_RANGE: the timeout must be 0 (none), or at least a millisecond")
	}
	return d.AsDuration().Milliseconds(), nil
}

func (s messageService) Register(
	ctx context.Context, q *v1.RegisterApplicationRequest,
) (*v1.RegisterApplicationResponse, error) {
	timeout, err := messageTimeout(q.DeliverTimeout)
	if err == nil {
		registration := &replicapb.Registration{Application: q.Application, DeliverTimeout: timeout}
		_, err = s.order(ctx, q, &replicapb.Order{Kind: &replicapb.Order_Register{Register: registration}})
	}
	return &v1.RegisterApplicationResponse{}, err
}

func (s messageService) Unregister(
	ctx context.Context, q *v1.UnregisterApplicationRequest,
) (*v1.UnregisterApplicationResponse, error) {
	_, err := s.order(ctx, q, &replicapb.Order{Kind: &replicapb.Order_Unregister{Unregister: q.Application}})
	return &v1.UnregisterApplicationResponse{}, err
}

func (s messageService) Unfreeze(
	ctx context.Context, q *v1.UnfreezeReplicaRequest,
) (*v1.UnfreezeReplicaResponse, error) {
	_, err := s.order(ctx, q, &replicapb.Order{Kind: &replicapb.Order_Unfreeze{Unfreeze: q.Application}})
	return &v1.UnfreezeReplicaResponse{}, err
}

func (s messageService) Send(ctx context.Context, q *v1.SendMessageRequest) (*v1.SendMessageResponse, error) {
	timeout, err := messageTimeout(q.FreezeTimeout)
	switch {
	case err != nil:
		return nil, err
	case q.Application == "":
		return nil, invalid("EIBC_NO_APPLICATION: a message needs the name of a registered application")
	case q.NoSnapshot && q.Label != "":
		return nil, invalid("a message without snapshots needs no label")
	}
	message := &replicapb.Message{Application: q.Application, Body: q.Body, To: q.Site, Freeze: q.Freeze}
	if q.Freeze {
		message.FreezeTimeout = timeout
	}
	m := &v1.SendMessageResponse{}
	if q.Label != "" || !q.Freeze && !q.NoSnapshot {
		stem := q.Application[:min(len(q.Application), 20)]
		if layout.CheckName("label", stem) != nil {
			stem = "message"
		}
		m.Label = cmp.Or(q.Label, stem+"-"+s.TimeLabel())
		if message.Snapshot, err = s.newMark(m.Label); err != nil {
			return nil, err
		}
	}
	answer, err := s.order(ctx, q, &replicapb.Order{Kind: &replicapb.Order_Send{Send: message}})
	m.Position = answer.GetMessage().GetOffset() // as the receiver sees it
	return m, err
}

func (s messageService) Receive(ctx context.Context, q *v1.ReceiveMessageRequest) (*v1.ReceiveMessageResponse, error) {
	r, err := s.replicaFor(q)
	if err != nil {
		return nil, err
	}
	if wait := q.Wait.AsDuration(); wait < 0 || wait > longestReceive {
		return nil, invalid("EIBC_RANGE: the wait must be between 0 and %v", longestReceive)
	}
	// iod does not wait: it would not notice that the receiver has gone, and would give the next message to nobody.
	receive := &replicapb.Order{Kind: &replicapb.Order_Receive{Receive: &replicapb.Receive{Application: q.Application}}}
	for end := s.Now() + q.Wait.AsDuration(); ctx.Err() == nil; {
		answer, err := s.order(ctx, q, receive)
		if err == nil {
			return r.received(answer.GetMessage()), nil
		}
		if s.Now() >= end || !errtag.Of(err).Has(errtag.NoMessage) {
			return nil, err
		}
		r.await(ctx, end-s.Now(), func(live *replicapb.State) bool { return !nothingFor(live, q.Application) })
	}
	return nil, ctx.Err()
}

// nothingFor says whether a Secondary has a registered application, and no news for it.
func nothingFor(live *replicapb.State, application string) bool {
	idle := func(a *replicapb.Application) bool {
		return a.Name == application && a.Registered && a.Pending == 0 && a.Dropped == 0
	}
	return live.GetRole() != rolePrimary && slices.ContainsFunc(live.GetApplications(), idle)
}

// received describes a message. Its label is that of its snapshots here, which may have got a number. Without
// snapshots it has none, since the sender's label may name older ones.
func (r Replica) received(m *replicapb.Message) *v1.ReceiveMessageResponse {
	got := &v1.ReceiveMessageResponse{
		Body: m.GetBody(), Site: m.GetFrom(), Position: m.GetOffset(), Frozen: m.GetFreeze(),
		Snapshots: records.VolumeNames(r.marked(m.GetSnapshot())),
	}
	if len(got.Snapshots) == 0 {
		return got
	}
	got.Label = labelOf(m.GetSnapshot())
	if dot := strings.LastIndex(got.Snapshots[0], "."+got.Label); dot >= 0 {
		got.Label = got.Snapshots[0][dot+1:]
	}
	return got
}

func (s messageService) Status(ctx context.Context, q *v1.MessageStatusRequest) (*v1.MessageStatusResponse, error) {
	r, err := s.replicaFor(q)
	if err != nil {
		return nil, err
	}
	live, err := r.state(ctx)
	if err != nil {
		return nil, err
	}
	m := &v1.MessageStatusResponse{Frozen: live.Frozen}
	for _, a := range live.Applications {
		m.Applications = append(m.Applications,
			&v1.MessageApplication{Name: a.Name, Registered: a.Registered, Pending: a.Pending, Dropped: a.Dropped})
	}
	return m, nil
}
