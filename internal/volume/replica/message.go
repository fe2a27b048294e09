package replica

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

// Limits of in-band messages.
const (
	maxApplications = 32
	maxName         = 32
	maxBody         = 128 << 10
	maxLabel        = 64
	// maxPending messages wait on a Secondary. The next one drops the oldest.
	maxPending = 64
	// unregisteredPatience is how long a message waits for its application to register.
	unregisteredPatience = 10 * time.Minute
	// snapshotPatience is how long the volumes wait at a message for its snapshots.
	snapshotPatience = 20 * time.Second
	maxWait          = 10 * time.Second
	maxTimeout       = 366 * 24 * time.Hour
)

// An application sends or receives messages under a name. Registrations end with the process.
type application struct {
	name       string
	registered bool
	// deliverTimeout counts from the arrival or the registration, whichever is later. With 0 there is no time-out.
	deliverTimeout time.Duration
	since          time.Duration
	// unregistered is true if the application has left, and wants no more messages.
	unregistered bool
	pending      []*message
	dropped      uint32
}

type message struct {
	*replicapb.Message
	application *application
	// at is when it arrived, or when it was delivered.
	at        time.Duration
	delivered bool
}

func milliseconds(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

func (r *replica) application(name string, create bool) *application {
	for _, a := range r.applications {
		if a.name == name {
			return a
		}
	}
	if !create {
		return nil
	}
	if len(r.applications) >= 2*maxApplications+maxPending {
		r.applications = slices.DeleteFunc(r.applications, func(a *application) bool {
			return !a.registered && len(a.pending) == 0
		})
	}
	r.applications = append(r.applications, &application{name: name})
	return r.applications[len(r.applications)-1]
}

func (r *replica) registered(name string) (*application, error) {
	if a := r.application(name, false); a != nil && a.registered {
		return a, nil
	}
	return nil, fmt.Errorf("EIBC_NO_APPLICATION: %q is not registered here", name)
}

func checkTimeout(ms int64) error {
	if ms < 0 || ms > maxTimeout.Milliseconds() {
		return errors.New("EIBC_RANGE: the time-out must be between 0 and one year")
	}
	return nil
}

func (r *replica) register(q *replicapb.Registration) error {
	count := 0
	for _, a := range r.applications {
		if a.registered {
			count++
		}
	}
	_, unknown := r.registered(q.Application)
	switch {
	case q.Application == "" || len(q.Application) > maxName:
		return fmt.Errorf("EIBC_RANGE: the application name must be 1 to %d bytes long", maxName)
	case checkTimeout(q.DeliverTimeout) != nil:
		return checkTimeout(q.DeliverTimeout)
	case unknown == nil:
		return fmt.Errorf("EIBC_DUP_APPLICATION: %q is registered already", q.Application)
	case count == maxApplications:
		return fmt.Errorf("EIBC_NOMEM: %d applications are registered: unregister one", maxApplications)
	}
	a := r.application(q.Application, true)
	a.deliverTimeout = milliseconds(q.DeliverTimeout)
	a.registered = true
	a.unregistered = false
	a.since = r.Loop.Now()
	return nil
}

func (r *replica) unregister(name string) error {
	a, err := r.registered(name)
	if err != nil {
		return err
	}
	if len(a.pending) > 0 || r.frozen != nil && r.frozen.application == a {
		return fmt.Errorf("EIBC_IBC_PENDING: a message for %q waits to be received or unfrozen", name)
	}
	a.registered = false
	a.unregistered = true
	a.dropped = 0
	return nil
}

func (r *replica) unfreeze(name string) error {
	a, err := r.registered(name)
	if err == nil && r.frozen != nil && r.frozen.application == a {
		a.pending = without(a.pending, r.frozen)
		r.frozen = nil
	}
	return err
}

// sendMessage appends a message, and returns when a flush would.
func (r *replica) sendMessage(m *replicapb.Message) (*replicapb.Answer, error) {
	_, unknown := r.registered(m.Application)
	switch {
	case !r.primary():
		return nil, fmt.Errorf("only the Primary sends messages: run that at %s", r.header.Primary)
	case unknown != nil && m.Application != "":
		return nil, unknown
	case m.To != "" && r.link(m.To) == nil:
		return nil, fmt.Errorf("EIBC_NO_RLINK: %s is not another member of this replica", m.To)
	case int64(len(m.Body)) > min(maxBody, r.unit/2) || len(m.Snapshot) > maxLabel:
		return nil, fmt.Errorf("EIBC_MSG_LENGTH: a message must not be larger than %d KiB", maxBody>>10)
	case checkTimeout(m.FreezeTimeout) != nil:
		return nil, checkTimeout(m.FreezeTimeout)
	}
	passes := func() bool { return !r.starting && r.strictestThrottle() == throttle{} && r.fits(maxIndexed) }
	decided := func() bool { return !r.primary() || passes() || r.strictestThrottle().fails }
	if !r.waitFor(maxWait/2, decided) || !passes() {
		why := cmp.Or(r.strictestThrottle().String(), "try again")
		return nil, fmt.Errorf("EIO: the log is not accepting writes: %s", why)
	}
	m = proto.CloneOf(m)
	m.From = r.table.Member
	end := r.note(&replicapb.Note{Kind: &replicapb.Note_Message{Message: m}})
	if end != nil {
		r.requestFlushEverywhere(end.Offset)
	}
	if end == nil || !r.waitFor(maxWait/2, func() bool { return r.primary() && r.safe() >= end.Offset }) {
		return nil, errors.New("EIO: the message is not known to be durable; it may still arrive")
	}
	return &replicapb.Answer{Position: end, Message: &replicapb.Message{Offset: m.Offset}}, nil
}

func (r *replica) receiveMessage(q *replicapb.Receive) (*replicapb.Answer, error) {
	a, err := r.registered(q.Application)
	if err != nil {
		return nil, err
	}
	if r.primary() {
		return nil, errors.New("only a Secondary receives messages")
	}
	r.waitFor(min(milliseconds(max(q.Wait, 0)), maxWait), func() bool { return len(a.pending) > 0 || a.dropped > 0 })
	if dropped := a.dropped; dropped > 0 {
		a.dropped = 0
		return nil, fmt.Errorf("EIBC_MSG_DROPPED: %d messages were not received in time", dropped)
	}
	if len(a.pending) == 0 {
		return nil, errors.New("ENOENT: no message has arrived")
	}
	m := a.pending[0]
	a.pending = a.pending[1:]
	m.delivered = true
	m.at = r.Loop.Now()
	return &replicapb.Answer{Message: m.Message}, nil
}

// stopAt a note that is next. The volumes have all before it, and stay so for a message's snapshots and its freeze.
func (r *replica) stopAt(b *batch) {
	m, was := b.note.GetMessage(), r.role
	here := func() bool { return r.role == was && r.draining == 0 && !r.table.Leaving && r.usable() }
	switch {
	case m == nil:
		return
	case r.awaitsSnapshots(m) && (r.primary() || !here()):
		r.announce("replica.message-dropped", "snapshots %s were not taken: the volumes could not wait for them",
			m.Snapshot)
		return
	case !here():
		return
	case r.primary() && !(m.SnapshotOnPrimary && b.own): // after a restart the volumes may be beyond it
		return
	case !r.primary() && (m.From == r.table.Member || m.To != "" && m.To != r.table.Member):
		return
	case !r.primary() && b.end.offset != r.header.Bound: // it was dealt with before a restart
		return
	}
	r.atMessage = true
	defer func() { r.atMessage = false }()
	if !r.primary() && !r.checkpoint(nil) {
		return
	}
	if m.Snapshot != "" {
		n := r.post(&replicapb.Need{
			Kind: &replicapb.Need_Snapshot{Snapshot: m.Snapshot}, Purpose: replicapb.Purpose_PURPOSE_MESSAGE,
		})
		r.waitFor(snapshotPatience, func() bool { return n.met || !here() })
		if !n.met && !r.closing() {
			r.announce("replica.message-dropped", "snapshots %s were not taken in time", m.Snapshot)
		}
		if r.need == n {
			r.need = nil
		}
	}
	if r.primary() || m.Application == "" || r.closing() {
		return
	}
	pending := r.deliver(m)
	switch {
	case pending == nil:
	case !m.Freeze || !here():
		r.save(func(h *replicapb.Header) { h.Messages = r.pendingMessages() })
	default:
		r.frozen = pending
		r.announce("replica.frozen", "a message for %q has frozen this copy", m.Application)
		r.wait(func() bool { return r.frozen == nil || !here() })
		pending.application.pending = without(pending.application.pending, pending)
		r.frozen = nil
		r.announce("replica.unfrozen", "this copy has resumed after a message for %q", m.Application)
	}
}

// awaitsSnapshots reports whether another site's message asks this one for snapshots that people will look for.
func (r *replica) awaitsSnapshots(m *replicapb.Message) bool {
	forHere := m.GetFrom() != r.table.Member && (m.GetTo() == "" || m.GetTo() == r.table.Member)
	return forHere && m.GetSnapshot() != "" && !strings.HasPrefix(m.GetSnapshot(), ComparisonLabel)
}

// untakenSnapshots returns the labels of the messages that the volumes have not reached. A new Primary does not stop
// there, because its application waits.
func (r *replica) untakenSnapshots() (labels []string) {
	for _, b := range r.batches {
		if m := b.note.GetMessage(); r.awaitsSnapshots(m) {
			labels = append(labels, m.Snapshot)
		}
	}
	return labels
}

// deliver puts a message in its application's queue. It returns nil if the application has unregistered.
func (r *replica) deliver(m *replicapb.Message) *message {
	a := r.application(m.Application, true)
	i := slices.IndexFunc(a.pending, func(p *message) bool { return p.Offset == m.Offset })
	if i >= 0 {
		return a.pending[i]
	}
	if a.unregistered {
		return nil
	}
	if r.countPending() == maxPending {
		r.drop(slices.MinFunc(r.allPending(), func(a, b *message) int { return cmp.Compare(a.Offset, b.Offset) }))
	}
	a.pending = append(a.pending, &message{Message: m, application: a, at: r.Loop.Now()})
	return a.pending[len(a.pending)-1]
}

func (r *replica) drop(m *message) {
	a := m.application
	a.pending = without(a.pending, m)
	a.dropped = a.dropped + 1
	if r.frozen == m {
		r.frozen = nil
	}
	r.announce("replica.message-dropped", "a message for %q was not received in time", a.name)
}

// expire ends what has waited too long: messages, and the freeze.
func (r *replica) expire() {
	now := r.Loop.Now()
	if m := r.frozen; m != nil && m.delivered && m.FreezeTimeout > 0 && now-m.at >= milliseconds(m.FreezeTimeout) {
		r.frozen = nil
	}
	for _, m := range r.allPending() {
		a := m.application
		unclaimed := !a.registered && now-m.at >= unregisteredPatience
		timedOut := a.registered && a.deliverTimeout > 0 && now-max(m.at, a.since) >= a.deliverTimeout
		if unclaimed || timedOut {
			r.drop(m)
		}
	}
}

func (r *replica) allPending() (all []*message) {
	for _, a := range r.applications {
		all = append(all, a.pending...)
	}
	return all
}

func (r *replica) countPending() (n int) {
	for _, a := range r.applications {
		n += len(a.pending)
	}
	return n
}

// pendingMessages are the offsets of those that a restart is to find again. One that freezes is met again anyway.
func (r *replica) pendingMessages() (offsets []int64) {
	for _, m := range r.allPending() {
		if !m.Freeze {
			offsets = append(offsets, m.Offset)
		}
	}
	slices.Sort(offsets)
	return offsets
}

// readMessages queues again what nobody had received before a restart.
func (r *replica) readMessages() {
	if len(r.header.Messages) == 0 {
		return
	}
	buffer := r.Loop.Alloc(int(min(r.unit, 2*maxBody)))
	defer r.Loop.Free(buffer)
	for _, offset := range r.header.Messages {
		note := &replicapb.Note{}
		if offset >= r.ring().oldest(r.head.offset) && r.readChosen(offset, buffer) == nil &&
			batchHeader(buffer).at(offset, r.ring().Salt) {
			if entries, err := decodeEntries(buffer, nil); err == nil && entries[0].volume == 0 {
				_ = proto.Unmarshal(entries[0].in(buffer), note) // else it has no message
			}
		}
		if m := note.GetMessage(); m != nil {
			r.deliver(m)
		} else {
			r.announce("replica.message-dropped", "a message was not received before the log overwrote it")
		}
	}
}
