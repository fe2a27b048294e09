package replica

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/holdfast-ha/holdfast/internal/volume/replica/logformat"
	"github.com/holdfast-ha/holdfast/internal/volume/replica/terms"
	"github.com/holdfast-ha/holdfast/internal/volume/replicapb"
)

const (
	paused  = replicapb.Activity_ACTIVITY_PAUSED
	stopped = replicapb.Activity_ACTIVITY_STOPPED

	defaultTimeout = 5 * time.Second
	// windowUnits may be on their way to one member.
	windowUnits = 8
)

// A link is another member, whether it is connected or not.
type link struct {
	replica *replica
	name    string
	member  *replicapb.Member
	// end is this side of the connection, or nil while the member is disconnected.
	end *end
	// reason says why the last connection ended, or why a pass has failed on this one.
	reason string
	// hello is the member's last hello on this connection, or nil.
	hello *replicapb.Hello
	// heard is the number of that hello.
	heard uint32
	// greetings counts the hellos of this member. The other one must quote it when it asks for the log.
	greetings uint32
	// known is the member's last hello on any connection that named a term, or else its first one.
	known *replicapb.Hello
	// closedAt is when the last connection ended.
	closedAt time.Duration
	// condition is what the member has last said of its copy, or nil. It outlasts the connection.
	condition *replicapb.Condition
	// toldCondition is what this member has last told it about its own copy.
	toldCondition *replicapb.Condition
	// usable is true if the member has last called its volumes consistent.
	usable bool
	// examineWanted is the number of the member's last request for an examination.
	examineWanted uint64
	// examined is the number of the last request that this member has carried out.
	examined uint64
	// greeted is this member's last hello to it.
	greeted *replicapb.Hello
	// sender answers the member's request for this log. It is nil if there is no request.
	sender *sender
	peerProgress
	// advance counts the bytes by which the Secondary of the two has got on.
	advance int64
	rate    meter
	told    struct{ conflict, filling, override bool }
}

// An end is the replica's side of one connection.
type end struct {
	link *link
	conn Conn
	// lending counts the blocks that are being read for the other side.
	lending int
}

func (l *link) settings() *replicapb.Settings { return l.member.GetSettings() }

// activity of the link. A bunker lies near one site, so no other Primary sends it anything.
func (l *link) activity() replicapb.Activity {
	if l.isBunker() && l.member.BunkerOf != l.replica.table.Member {
		return stopped
	}
	return l.member.GetActivity()
}

func (l *link) timeout() time.Duration {
	return cmp.Or(time.Duration(l.settings().GetTimeout())*time.Millisecond, defaultTimeout)
}

// reachable is what protections call connected.
func (l *link) reachable() bool {
	if l.activity() != 0 || l.hello.GetPaused() || l.conflicts() || l.disabled() {
		return false
	}
	return l.end != nil || l.replica.Loop.Now() < l.graceUntil
}

func (r *replica) link(name string) *link {
	for _, l := range r.links {
		if l.name == name {
			return l
		}
	}
	return nil
}

// relink follows the table.
func (r *replica) relink() {
	var links []*link
	for _, m := range r.table.Config.Members {
		if m.Name != r.table.Member && !r.table.Leaving && !r.stopped {
			l := cmp.Or(r.link(m.Name), &link{replica: r, name: m.Name})
			l.member, links = m, append(links, l)
		}
	}
	for _, l := range r.links {
		if r.stopped {
			l.close(fmt.Errorf("%s has stopped serving the replica on that machine", r.table.Member))
		} else if !slices.Contains(links, l) {
			l.close(fmt.Errorf("%s and %s are no longer members of one replica", r.table.Member, l.name))
		}
	}
	slices.SortFunc(links, func(a, b *link) int { return strings.Compare(a.name, b.name) })
	r.links = links
	if r.open {
		r.answer()
	}
}

// Connect implements [Endpoint].
func (r *replica) Connect(member string, c Conn) Receiver {
	l := r.link(member)
	if l == nil {
		c.Close(fmt.Errorf("%s is not a member of replica %s", member, r.name()))
		return &end{link: &link{replica: r}}
	}
	if l.end == nil {
		r.announce("replica.connected", "%s is connected", l.name)
	} else {
		l.end.conn.Close(errors.New("a newer connection has replaced it"))
	}
	l.end = &end{link: l, conn: c}
	l.reason = ""
	l.hello = nil
	l.sender = nil
	l.greet()
	r.Wake()
	return l.end
}

// close the connection, if there is one.
func (l *link) close(why error) {
	if e := l.end; e != nil {
		e.Closed(why)
		e.conn.Close(why)
	}
}

// Closed implements [Receiver].
func (e *end) Closed(why error) {
	l := e.link
	if l.end != e {
		return
	}
	r := l.replica
	if s := l.sender; s != nil && s.passing {
		r.announce("replica.resync-paused", "the resynchronisation of %s waits for its link", l.name)
	}
	l.end = nil
	l.hello = nil
	l.sender = nil
	l.reason = fmt.Sprint(why)
	l.closedAt = r.Loop.Now()
	l.graceUntil = 0
	l.patientUntil = 0
	if !errors.Is(why, ErrSilence) { // else the time-out is over already
		l.patientUntil = r.Loop.Now() + l.timeout()
	}
	if !r.stopped {
		r.announce("replica.disconnected", "%s is disconnected: %v", l.name, why)
	}
	r.Wake()
}

func (l *link) send(f *replicapb.Frame, data []byte) {
	if l.end != nil {
		l.end.conn.Send(f, data)
	}
}

// greet describes this member. That ends the sessions on the link, in both directions.
func (l *link) greet() {
	r := l.replica
	hello := &replicapb.Hello{}
	h := r.Header()
	if r.open {
		hello = &replicapb.Hello{
			Role: r.role, Term: h.Term, Primary: h.Primary, Epochs: r.Head().Epochs, End: r.Written(),
			Usable: r.usable(), Paused: r.table.Paused && !r.primary(), Offer: h.Offer, Horizon: h.Horizon,
			Lineage: h.Lineage, Refused: h.Refused, Oldest: r.Ring().Oldest(r.Head().Offset), Time: r.Head().Time,
			Loss: r.lossWithoutPrimary(),
		}
		hello.Mends = true
		hello.Activity, hello.Stale = l.withheld()
		if r.role != h.Role || r.primary() && !r.leading {
			hello.Role = 0
		}
	}
	hello.Condition = r.conditionFor(l)
	l.toldCondition = hello.Condition
	l.greeted = hello
	l.greetings++
	l.sender = nil
	l.send(&replicapb.Frame{Session: uint64(l.greetings), Kind: &replicapb.Frame_Hello{Hello: hello}}, nil)
}

// withheld says why this member, as a Primary, sends the other one nothing.
func (l *link) withheld() (activity replicapb.Activity, stale bool) {
	if !l.replica.primary() {
		return 0, false
	}
	return l.activity(), l.stale
}

func (r *replica) greetAll() {
	for _, l := range r.links {
		l.greet()
	}
}

// checkHello refuses what the header could not keep.
func checkHello(h *replicapb.Hello) error {
	if proto.Size(h) > maxConfig || h.Term > logformat.MaxSane || h.Horizon > logformat.MaxSane || !terms.Sane(h) {
		return errors.New("a hello with values out of range")
	}
	return nil
}

// hear a hello.
func (l *link) hear(hello *replicapb.Hello, number uint32) {
	l.hello = hello
	l.heard = number
	l.sender = nil
	l.usable = hello.Usable
	if hello.Usable && hello.Role == secondary && logformat.SaneOffset(hello.End) {
		// Damage to its last batch looks like a torn write, so it may lack what it has acknowledged, and not know.
		l.acked = min(l.acked, hello.End)
	}
	l.condition = cmp.Or(hello.Condition, assumedCondition(hello.Usable))
	if hello.Term > 0 || l.known == nil {
		l.known = hello
	}
}

// Receive implements [Receiver].
func (e *end) Receive(f *replicapb.Frame, data []byte) {
	l := e.link
	if l.end != e {
		return
	}
	r := l.replica
	defer r.Wake()
	var err error
	switch kind := f.Kind.(type) {
	case *replicapb.Frame_Hello:
		if err = checkHello(kind.Hello); err == nil {
			l.hear(kind.Hello, uint32(f.Session))
		}
	case *replicapb.Frame_Condition:
		l.condition = cmp.Or(kind.Condition, l.condition)
	case *replicapb.Frame_Examine:
		l.examineWanted = kind.Examine.GetNumber()
	case *replicapb.Frame_Probe:
		l.greet()
	case *replicapb.Frame_Borrow:
		l.lend(f.Session, kind.Borrow)
	case *replicapb.Frame_Lend:
		l.replica.mender.TakeLoan(lender{l}, f.Session, kind.Lend, data)
	case *replicapb.Frame_Follow:
		err = l.serve(f.Session, kind.Follow, data)
	case *replicapb.Frame_Ack, *replicapb.Frame_Sums:
		if s := l.sender; s != nil && s.id == f.Session {
			err = s.receive(f, data)
		}
	default:
		if s := r.session; s != nil && s.id == f.Session && s.link == l && s.alive() {
			err = s.receive(f, data)
		}
	}
	if err != nil {
		l.close(fmt.Errorf("protocol error: %w", err))
	}
}
