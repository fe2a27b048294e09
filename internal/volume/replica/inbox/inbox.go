// Package inbox queues a replica's in-band messages for the applications at this site. It never waits, and stores
// nothing: the replica saves [Box.Offsets], delivers those messages again after a restart, and calls Expire regularly.
package inbox

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-ha/holdfast/internal/base/errtag"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	maxApplications = 32
	maxName         = 32
	// maxPending messages wait on a Secondary. The next one drops the oldest.
	maxPending = 64
	// unregisteredPatience is how long a message waits for its application to register.
	unregisteredPatience = 10 * time.Minute
	maxTimeout           = 366 * 24 * time.Hour
)

// A Box has the applications of one replica, and their messages.
type Box struct {
	now          func() time.Duration
	dropped      func(application string)
	applications []*application
	frozen       *Letter
}

// New returns an empty box. It calls dropped for each message that was not received in time.
func New(now func() time.Duration, dropped func(application string)) *Box {
	return &Box{now: now, dropped: dropped}
}

// An application sends or receives messages under a name. Registrations end with the process.
type application struct {
	name       string
	registered bool
	// deliverTimeout counts from the arrival or the registration, whichever is later. With 0 there is no time-out.
	deliverTimeout time.Duration
	since          time.Duration
	// unregistered is true if the application has left, and wants no more messages.
	unregistered bool
	pending      []*Letter
	dropped      uint32
}

// A Letter is a message in a queue.
type Letter struct {
	*replicapb.Message
	application *application
	// at is when it arrived, or when it was delivered.
	at        time.Duration
	delivered bool
}

func milliseconds(n int64) time.Duration { return time.Duration(n) * time.Millisecond }

// CheckTimeout refuses milliseconds that are out of range.
func CheckTimeout(ms int64) error {
	if ms < 0 || ms > maxTimeout.Milliseconds() {
		return errors.New("EIBC_RANGE: the time-out must be between 0 and one year")
	}
	return nil
}

func (b *Box) application(name string, create bool) *application {
	for _, a := range b.applications {
		if a.name == name {
			return a
		}
	}
	if !create {
		return nil
	}
	if len(b.applications) >= 2*maxApplications+maxPending {
		b.applications = slices.DeleteFunc(b.applications, func(a *application) bool {
			return !a.registered && len(a.pending) == 0
		})
	}
	b.applications = append(b.applications, &application{name: name})
	return b.applications[len(b.applications)-1]
}

func (b *Box) registered(name string) (*application, error) {
	if a := b.application(name, false); a != nil && a.registered {
		return a, nil
	}
	return nil, fmt.Errorf("EIBC_NO_APPLICATION: %q is not registered here", name)
}

// Register an application.
func (b *Box) Register(q *replicapb.Registration) error {
	count := 0
	for _, a := range b.applications {
		if a.registered {
			count++
		}
	}
	_, unknown := b.registered(q.Application)
	switch {
	case q.Application == "" || len(q.Application) > maxName:
		return fmt.Errorf("EIBC_RANGE: the application name must be 1 to %d bytes long", maxName)
	case CheckTimeout(q.DeliverTimeout) != nil:
		return CheckTimeout(q.DeliverTimeout)
	case unknown == nil:
		return fmt.Errorf("EIBC_DUP_APPLICATION: %q is registered already", q.Application)
	case count == maxApplications:
		return fmt.Errorf("EIBC_NOMEM: %d applications are registered: unregister one", maxApplications)
	}
	a := b.application(q.Application, true)
	a.deliverTimeout = milliseconds(q.DeliverTimeout)
	a.registered = true
	a.unregistered = false
	a.since = b.now()
	return nil
}

// Unregister an application for which nothing waits.
func (b *Box) Unregister(name string) error {
	a, err := b.registered(name)
	if err != nil {
		return err
	}
	if len(a.pending) > 0 || b.frozen != nil && b.frozen.application == a {
		return fmt.Errorf("EIBC_IBC_PENDING: a message for %q waits to be received or unfrozen", name)
	}
	a.registered = false
	a.unregistered = true
	a.dropped = 0
	return nil
}

// Unfreeze ends the freeze of an application, if it has one.
func (b *Box) Unfreeze(name string) error {
	a, err := b.registered(name)
	if err == nil && b.frozen != nil && b.frozen.application == a {
		b.frozen.remove()
		b.frozen = nil
	}
	return err
}

// Deliver puts a message in its application's queue. It returns nil if the application has unregistered.
func (b *Box) Deliver(m *replicapb.Message) *Letter {
	a := b.application(m.Application, true)
	i := slices.IndexFunc(a.pending, func(p *Letter) bool { return p.Offset == m.Offset })
	if i >= 0 {
		return a.pending[i]
	}
	if a.unregistered {
		return nil
	}
	if b.Len() == maxPending {
		b.drop(slices.MinFunc(b.allPending(), func(x, y *Letter) int { return cmp.Compare(x.Offset, y.Offset) }))
	}
	a.pending = append(a.pending, &Letter{Message: m, application: a, at: b.now()})
	return a.pending[len(a.pending)-1]
}

func (b *Box) drop(m *Letter) {
	a := m.application
	m.remove()
	a.dropped = a.dropped + 1
	if b.frozen == m {
		b.frozen = nil
	}
	b.dropped(a.name)
}

// Expire ends what has waited too long: messages, and the freeze.
func (b *Box) Expire() {
	now := b.now()
	if m := b.frozen; m != nil && m.delivered && m.FreezeTimeout > 0 && now-m.at >= milliseconds(m.FreezeTimeout) {
		b.frozen = nil
	}
	for _, m := range b.allPending() {
		a := m.application
		unclaimed := !a.registered && now-m.at >= unregisteredPatience
		timedOut := a.registered && a.deliverTimeout > 0 && now-max(m.at, a.since) >= a.deliverTimeout
		if unclaimed || timedOut {
			b.drop(m)
		}
	}
}

func (b *Box) allPending() (all []*Letter) {
	for _, a := range b.applications {
		all = append(all, a.pending...)
	}
	return all
}

// Len counts the messages that wait.
func (b *Box) Len() (n int) {
	for _, a := range b.applications {
		n += len(a.pending)
	}
	return n
}

// Offsets are the offsets of those that a restart is to find again. One that freezes is met again anyway.
func (b *Box) Offsets() (offsets []int64) {
	for _, m := range b.allPending() {
		if !m.Freeze {
			offsets = append(offsets, m.Offset)
		}
	}
	slices.Sort(offsets)
	return offsets
}

// Reader returns the queue of a registered application.
func (b *Box) Reader(name string) (Reader, error) {
	a, err := b.registered(name)
	return Reader{b, a}, err
}

// A Reader takes the messages of one application.
type Reader struct {
	box         *Box
	application *application
}

// HasNews reports whether a message waits, or some were dropped.
func (q Reader) HasNews() bool { return len(q.application.pending) > 0 || q.application.dropped > 0 }

// Take the oldest message. Those that were dropped come first, as an error.
func (q Reader) Take() (*replicapb.Message, error) {
	a := q.application
	if dropped := a.dropped; dropped > 0 {
		a.dropped = 0
		return nil, fmt.Errorf("EIBC_MSG_DROPPED: %d messages were not received in time", dropped)
	}
	if len(a.pending) == 0 {
		return nil, errtag.NoMessage.Errorf("ENOENT: no message has arrived")
	}
	m := a.pending[0]
	a.pending = a.pending[1:]
	m.delivered = true
	m.at = q.box.now()
	return m.Message, nil
}

// Applications lists those that are registered or have messages.
func (b *Box) Applications() (all []*replicapb.Application) {
	for _, a := range b.applications {
		if a.registered || len(a.pending) > 0 {
			all = append(all, &replicapb.Application{
				Name: a.name, Registered: a.registered, Pending: uint32(len(a.pending)), Dropped: a.dropped,
			})
		}
	}
	return all
}

// Freeze at a message, until its application unfreezes or a time-out passes. The caller then calls end.
func (b *Box) Freeze(m *Letter) (end func()) {
	b.frozen = m
	return func() {
		m.remove()
		b.frozen = nil
	}
}

// Frozen returns the message at which the volumes stand still, or nil.
func (b *Box) Frozen() *replicapb.Message {
	if b.frozen == nil {
		return nil
	}
	return b.frozen.Message
}

// remove it from its queue.
func (m *Letter) remove() {
	m.application.pending = slices.DeleteFunc(m.application.pending, func(other *Letter) bool { return other == m })
}
