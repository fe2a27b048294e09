// Package messaging sends in-band messages through a replica's log, and stops the volumes where one stands: L7.
// Package inbox keeps the messages until an application takes them.
package messaging

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/inbox"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/needs"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/parts"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// ComparisonLabel begins the label of snapshots that are only compared between members.
const ComparisonLabel = "~verify"

// A Sender appends to the log of a Primary.
type Sender interface {
	// IsMember reports whether another member has this name.
	IsMember(name string) bool
	// AwaitAdmission waits until a write would pass, or says why none does.
	AwaitAdmission(limit time.Duration) error
	// Note appends a note, and returns its end. It returns nil if the role or the log is lost before.
	Note(n *replicapb.Note) *replicapb.Position
	// RequestFlushEverywhere has Safe, the offset up to which flushes are answered, reach an offset.
	RequestFlushEverywhere(offset int64)
	Safe() int64
}

// An Applier brings the log to the volumes.
type Applier interface {
	// Draining reports whether somebody needs the whole log applied.
	Draining() bool
	// Checkpoint makes durable what the volumes have, and Save a change of the header. Both report success.
	Checkpoint() bool
	Save(edit func(*replicapb.Header)) bool
}

// A Courier lasts while the log is open.
type Courier struct {
	*parts.Base
	inbox     *inbox.Box
	needs     *needs.Board
	sender    Sender
	applier   Applier
	atMessage bool
}

// New returns a courier that delivers to a box.
func New(b *parts.Base, box *inbox.Box, n *needs.Board, s Sender, a Applier) Courier {
	return Courier{Base: b, inbox: box, needs: n, sender: s, applier: a}
}

// NewInbox that announces what it drops.
func NewInbox(b *parts.Base) *inbox.Box {
	return inbox.New(b.Loop.Now, func(application string) {
		b.Announce("replica.message-dropped", "a message for %q was not received in time", application)
	})
}

// AtMessage reports whether the volumes stand still at a message.
func (c *Courier) AtMessage() bool { return c.atMessage }

// Limits of in-band messages.
const (
	MaxBody  = 128 << 10
	maxLabel = 64
	// snapshotPatience is how long the volumes wait at a message for its snapshots.
	snapshotPatience = 20 * time.Second
	maxWait          = 10 * time.Second
)

// Send appends a message, and returns when a flush would.
func (c *Courier) Send(m *replicapb.Message) (*replicapb.Answer, error) {
	_, unknown := c.inbox.Reader(m.Application)
	switch {
	case !c.Primary():
		return nil, fmt.Errorf("only the Primary sends messages: run that at %s", c.Header().Primary)
	case unknown != nil && m.Application != "":
		return nil, unknown
	case m.To != "" && !c.sender.IsMember(m.To):
		return nil, fmt.Errorf("EIBC_NO_RLINK: %s is not another member of this replica", m.To)
	case int64(len(m.Body)) > min(MaxBody, c.Unit/2) || len(m.Snapshot) > maxLabel:
		return nil, fmt.Errorf("EIBC_MSG_LENGTH: a message must not be larger than %d KiB", MaxBody>>10)
	case inbox.CheckTimeout(m.FreezeTimeout) != nil:
		return nil, inbox.CheckTimeout(m.FreezeTimeout)
	}
	if err := c.sender.AwaitAdmission(maxWait / 2); err != nil {
		return nil, err
	}
	m = proto.CloneOf(m)
	m.From = c.Table().Member
	end := c.sender.Note(&replicapb.Note{Kind: &replicapb.Note_Message{Message: m}})
	if end != nil {
		c.sender.RequestFlushEverywhere(end.Offset)
	}
	if end == nil || !c.WaitFor(maxWait/2, func() bool { return c.Primary() && c.sender.Safe() >= end.Offset }) {
		return nil, errors.New("EIO: the message is not known to be durable; it may still arrive")
	}
	return &replicapb.Answer{Position: end, Message: &replicapb.Message{Offset: m.Offset}}, nil
}

// Receive the next message of an application, or wait a moment for one.
func (c *Courier) Receive(q *replicapb.Receive) (*replicapb.Answer, error) {
	queue, err := c.inbox.Reader(q.Application)
	if err != nil {
		return nil, err
	}
	if c.Primary() {
		return nil, errors.New("only a Secondary receives messages")
	}
	c.WaitFor(min(time.Duration(max(q.Wait, 0))*time.Millisecond, maxWait), queue.HasNews)
	m, err := queue.Take()
	if err != nil {
		return nil, err
	}
	return &replicapb.Answer{Message: m}, nil
}

// StopAt a note that is next. The volumes have all before it, and stay so for a message's snapshots and its freeze.
func (c *Courier) StopAt(b *logformat.Batch) {
	m, was := b.Note.GetMessage(), c.Role()
	here := func() bool { return c.Role() == was && !c.applier.Draining() && !c.Table().Leaving && c.Usable() }
	switch {
	case m == nil:
		return
	case c.awaitsSnapshots(m) && (c.Primary() || !here()):
		c.Announce("replica.message-dropped", "snapshots %s were not taken: the volumes could not wait for them",
			m.Snapshot)
		return
	case !here():
		return
	case c.Primary() && !(m.SnapshotOnPrimary && b.Own): // after a restart the volumes may be beyond it
		return
	case !c.Primary() && (m.From == c.Table().Member || m.To != "" && m.To != c.Table().Member):
		return
	case !c.Primary() && b.End.Offset != c.Header().Bound: // it was dealt with before a restart
		return
	}
	c.atMessage = true
	defer func() { c.atMessage = false }()
	if !c.Primary() && !c.applier.Checkpoint() {
		return
	}
	if m.Snapshot != "" {
		n := c.needs.Post(&replicapb.Need{
			Kind: &replicapb.Need_Snapshot{Snapshot: m.Snapshot}, Purpose: replicapb.Purpose_PURPOSE_MESSAGE,
		})
		c.WaitFor(snapshotPatience, func() bool { return n.Met() || !here() })
		if !n.Met() && !c.Closing() {
			c.Announce("replica.message-dropped", "snapshots %s were not taken in time", m.Snapshot)
		}
		if c.needs.Posted() == n {
			c.needs.Clear()
		}
	}
	if c.Primary() || m.Application == "" || c.Closing() {
		return
	}
	pending := c.inbox.Deliver(m)
	switch {
	case pending == nil:
	case !m.Freeze || !here():
		c.applier.Save(func(h *replicapb.Header) { h.Messages = c.inbox.Offsets() })
	default:
		end := c.inbox.Freeze(pending)
		c.Announce("replica.frozen", "a message for %q has frozen this copy", m.Application)
		c.Wait(func() bool { return c.inbox.Frozen() == nil || !here() })
		end()
		c.Announce("replica.unfrozen", "this copy has resumed after a message for %q", m.Application)
	}
}

// awaitsSnapshots reports whether another site's message asks this one for snapshots that people will look for.
func (c *Courier) awaitsSnapshots(m *replicapb.Message) bool {
	forHere := m.GetFrom() != c.Table().Member && (m.GetTo() == "" || m.GetTo() == c.Table().Member)
	return forHere && m.GetSnapshot() != "" && !strings.HasPrefix(m.GetSnapshot(), ComparisonLabel)
}

// UntakenSnapshots returns the labels of the messages that the volumes have not reached. A new Primary does not stop
// there, because its application waits.
func (c *Courier) UntakenSnapshots() (labels []string) {
	for _, b := range c.Batches() {
		if m := b.Note.GetMessage(); c.awaitsSnapshots(m) {
			labels = append(labels, m.Snapshot)
		}
	}
	return labels
}

// Recover queues again what nobody had received before a restart.
func (c *Courier) Recover() {
	if len(c.Header().Messages) == 0 {
		return
	}
	buffer := c.Loop.Alloc(int(min(c.Unit, 2*MaxBody)))
	defer c.Loop.Free(buffer)
	for _, offset := range c.Header().Messages {
		note := &replicapb.Note{}
		if offset >= c.Ring().Oldest(c.Head().Offset) && c.ReadChosen(offset, buffer) == nil &&
			logformat.BatchHeader(buffer).At(offset, c.Ring().Salt) {
			if entries, err := logformat.DecodeEntries(buffer, nil); err == nil && entries[0].Volume == 0 {
				_ = proto.Unmarshal(entries[0].In(buffer), note) // else it has no message
			}
		}
		if m := note.GetMessage(); m != nil {
			c.inbox.Deliver(m)
		} else {
			c.Announce("replica.message-dropped", "a message was not received before the log overwrote it")
		}
	}
}
