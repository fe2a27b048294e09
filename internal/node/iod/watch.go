//go:build linux

package iod

import (
	"context"
	"sync"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// watchers are the streams of events. Any goroutine may use them.
type watchers struct {
	mu      sync.Mutex
	streams map[chan *iodpb.Event]struct{}
}

// Watch implements iodpb.IodServiceHandler.
func (d *daemon) Watch(
	ctx context.Context, _ *connect.Request[iodpb.WatchRequest], s *connect.ServerStream[iodpb.Event],
) error {
	// An event that comes while the loops are asked is told twice. In the other order it would be lost.
	events := d.watchers.add()
	defer d.watchers.remove(events)
	var first []*iodpb.Event
	if err := d.inAll(func(s *shard) { first = append(first, s.Waiting()...) }); err != nil {
		return err
	}
	for _, e := range append(first, &iodpb.Event{Kind: &iodpb.Event_Current{Current: &iodpb.Current{}}}) {
		if err := s.Send(e); err != nil {
			return err
		}
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case e, ok := <-events:
			if !ok {
				return refuse(connect.CodeResourceExhausted,
					"something else has changed, or events come faster than they are read: watch again")
			}
			if err := s.Send(e); err != nil {
				return err
			}
		}
	}
}

func (w *watchers) add() chan *iodpb.Event {
	w.mu.Lock()
	defer w.mu.Unlock()
	events := make(chan *iodpb.Event, 1024)
	w.streams[events] = struct{}{}
	return events
}

func (w *watchers) remove(events chan *iodpb.Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.streams, events)
}

// tell all watchers. One that does not keep up begins anew, and then hears of all that still waits.
func (w *watchers) tell(e *iodpb.Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for events := range w.streams {
		select {
		case events <- e:
		default:
			close(events)
			delete(w.streams, events)
		}
	}
}

// dismiss all watchers: they begin anew, and look at everything then.
func (w *watchers) dismiss() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for events := range w.streams {
		close(events)
	}
	clear(w.streams)
}
