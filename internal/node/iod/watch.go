//go:build linux

package iod

import (
	"context"

	"connectrpc.com/connect"

	"github.com/holdfast-ha/holdfast/internal/volume/iodpb"
)

// watcher is one stream of events.
type watcher struct {
	events chan *iodpb.Event
}

// Watch implements iodpb.IodServiceHandler.
func (d *daemon) Watch(ctx context.Context, _ *connect.Request[iodpb.WatchRequest], s *connect.ServerStream[iodpb.Event]) error {
	w := &watcher{events: make(chan *iodpb.Event, 1024)}
	var first []*iodpb.Event
	err := d.in(func() error {
		first = d.Waiting()
		d.watchers[w] = struct{}{}
		return nil
	})
	if err != nil {
		return err
	}
	defer func() { _ = d.in(func() error { delete(d.watchers, w); return nil }) }()
	for _, e := range append(first, &iodpb.Event{Kind: &iodpb.Event_Current{Current: &iodpb.Current{}}}) {
		if err := s.Send(e); err != nil {
			return err
		}
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case e, ok := <-w.events:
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

// tell all watchers. One that does not keep up begins anew, and then hears of all that still waits.
func (d *daemon) tell(e *iodpb.Event) {
	for w := range d.watchers {
		select {
		case w.events <- e:
		default:
			d.dismiss(w)
		}
	}
}

// dismiss a watcher: it begins anew, and looks at everything then.
func (d *daemon) dismiss(w *watcher) {
	close(w.events)
	delete(d.watchers, w)
}
