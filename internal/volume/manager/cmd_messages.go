package manager

import (
	"cmp"
	"context"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1"
	"github.com/holdfast-ha/holdfast/internal/volume/layout"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	usualMessageTimeout = 10 * time.Minute
	longestReceive      = time.Minute
	// longestOrder is how long iod waits for a message at a time.
	longestOrder = 10 * time.Second
)

// messageService passes in-band messages to iod. It takes no lock: a receiver may wait for long.
type messageService struct{ *Manager }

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
		return 0, invalid("EIBC_RANGE: a timeout is 0 (none), or a millisecond or more")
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
		m.Label = cmp.Or(q.Label, stem+"-"+s.timeLabel())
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
		return nil, invalid("EIBC_RANGE: one call waits for %v at most", longestReceive)
	}
	for end := s.Now() + q.Wait.AsDuration(); ; {
		left := max(end-s.Now(), 0)
		receive := &replicapb.Receive{Application: q.Application, Wait: min(left, longestOrder).Milliseconds()}
		answer, err := s.order(ctx, q, &replicapb.Order{Kind: &replicapb.Order_Receive{Receive: receive}})
		switch got := answer.GetMessage(); {
		case err == nil:
			return &v1.ReceiveMessageResponse{
				Body: got.GetBody(), Site: got.GetFrom(), Position: got.GetOffset(), Frozen: got.GetFreeze(),
				Label: labelOf(got.GetSnapshot()), Snapshots: volumeNames(r.marked(got.GetSnapshot())),
			}, nil
		case left <= longestOrder || !strings.HasPrefix(err.Error(), "ENOENT"):
			return nil, err
		}
	}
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
