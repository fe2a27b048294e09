package external

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
	"github.com/holdfast-ha/holdfast/internal/group/agent"
	"github.com/holdfast-ha/holdfast/internal/group/host"
)

const (
	// tellFor is how long a word to the other copies waits for a quorum.
	tellFor = 5 * time.Second
	// retellAfter is the pause before the end of a notification is reported again.
	retellAfter = time.Second
)

func read[T any](ctx context.Context, h *host.Host, get func(*statepb.State) T) (none T, err error) {
	if h.Cluster == nil {
		return none, errors.New("this node is in no cluster")
	}
	var got T
	if err := h.Cluster.Read(ctx, func(s *statepb.State) { got = get(s) }); err != nil {
		return none, err // get may be about to run
	}
	return got, nil
}

// A localCopy is this node's copy of a promotable OCF resource, from its first call to its last.
type localCopy struct {
	h    *host.Host
	key  host.Key
	stop context.CancelFunc
	// turn is full while the agent runs. A call holds it for one program, never while it waits for other copies: they
	// may be waiting for this one.
	turn chan struct{}

	mu sync.Mutex
	// call is the newest one, for the attributes of notifications.
	call agent.Call
	// record is what the state has; changed is closed when that is no longer so.
	record  *statepb.Clone
	changed chan struct{}
	// cutOff ends the latest notification, if that still runs.
	cutOff context.CancelFunc
}

// localCopies are those of one host.
type localCopies struct {
	mu    sync.Mutex
	byKey map[host.Key]*localCopy
}

var localCopyLists = host.State[*localCopies]{
	New: func(*host.Host) *localCopies { return &localCopies{byKey: map[host.Key]*localCopy{}} },
}

// localCopyOf returns nil unless the resource is promotable.
func localCopyOf(h *host.Host, c agent.Call) *localCopy {
	k := host.KeyOf(c)
	all := localCopyLists.Of(h)
	all.mu.Lock()
	defer all.mu.Unlock()
	cl := all.byKey[k]
	promoted := c.Definition.GetPromotable() || c.Definition.GetOcf().GetPromoteAll()
	switch wanted := promoted && c.Entry != agent.Close; {
	case cl == nil && !wanted:
		return nil
	case !wanted:
		cl.stop()
		delete(all.byKey, k)
		return nil
	case cl == nil:
		ctx, stop := context.WithCancel(h.Context())
		cl = &localCopy{h: h, key: k, stop: stop, turn: make(chan struct{}, 1), changed: make(chan struct{}), call: c,
			cutOff: func() {}}
		all.byKey[k] = cl
		h.Go(func() { cl.listen(ctx) })
	}
	cl.mu.Lock()
	defer cl.mu.Unlock()
	cl.call = c
	return cl
}

// ClonesChanged must be called after each change of the state. It does not wait.
func ClonesChanged(h *host.Host, s *statepb.State) {
	all := localCopyLists.Of(h)
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, c := range all.byKey {
		c.learn(s)
	}
}

func (c *localCopy) learn(s *statepb.State) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := s.GetClones()[c.key.Resource]; !proto.Equal(now, c.record) {
		close(c.changed)
		c.record, c.changed = proto.CloneOf(now), make(chan struct{})
	}
}

// current returns the record, which nobody changes, and a channel that is closed when there is a newer one.
func (c *localCopy) current(ctx context.Context) (*statepb.Clone, <-chan struct{}) {
	_, _ = read(ctx, c.h, func(s *statepb.State) bool { c.learn(s); return true }) // else the last one must do
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.record, c.changed
}

// tell the other copies something about this one.
func (c *localCopy) tell(ctx context.Context, t *statepb.TellClone) error {
	ctx, cancel := context.WithTimeout(ctx, tellFor)
	defer cancel()
	id, err := read(ctx, c.h, func(s *statepb.State) uint64 {
		if s.GetProtocol() < state.CloneProtocol {
			return 0
		}
		return state.MemberOf(s, c.h.Node).GetRaftId()
	})
	if err != nil {
		return err
	}
	if id == 0 {
		return errors.New("this node is not a member, or a member runs an older program")
	}
	t.Group, t.Resource, t.Node, t.RaftId = c.key.Group, c.key.Resource, c.h.Node, id
	return c.h.Cluster.Submit(ctx, &statepb.Command{Change: &statepb.Command_TellClone{TellClone: t}})
}

// awaitOthers waits until the running copies have got the notifications that there are now. It returns the nodes of
// those that have not when ctx ends.
func (c *localCopy) awaitOthers(ctx context.Context) []string {
	record, _ := c.current(ctx)
	return c.awaitNone(ctx, func(now *statepb.Clone) []string { return state.Unnotified(now, record.GetLastNumber()) })
}

// awaitNone waits until a list of nodes is empty. It returns that list when ctx ends.
func (c *localCopy) awaitNone(ctx context.Context, nodes func(*statepb.Clone) []string) []string {
	for {
		record, changed := c.current(ctx)
		missing := nodes(record)
		if len(missing) == 0 {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return missing
		}
	}
}

// take the turn. After half of its time, an urgent caller ends the notification that has it.
func (c *localCopy) take(ctx context.Context, urgent bool) (release func(), err error) {
	if urgent {
		defer time.AfterFunc(host.TimeLeft(ctx)/2, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.cutOff()
		}).Stop()
	}
	select {
	case c.turn <- struct{}{}:
		return func() { <-c.turn }, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("its agent is still busy with a notification: %w", ctx.Err())
	}
}

// listen gives the agent its notifications. Only a restarted daemon repeats one.
func (c *localCopy) listen(ctx context.Context) {
	var given uint64
	due := func() *statepb.CloneNotification {
		record, _ := c.current(ctx)
		return state.Due(record, c.h.Node)
	}
	for ctx.Err() == nil {
		record, changed := c.current(ctx)
		var retry <-chan time.Time
		switch n := state.Due(record, c.h.Node); {
		case n == nil:
		case n.Number != given:
			given = c.notify(ctx, due).GetNumber()
			continue
		case c.tell(ctx, &statepb.TellClone{What: &statepb.TellClone_Notified{Notified: given}}) == nil:
			continue
		default:
			retry = time.After(retellAfter)
		}
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
		}
	}
}
