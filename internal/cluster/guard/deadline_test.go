package guard

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/holdfast-ha/holdfast/internal/cluster/guard/guardpb"
)

// deadlineRig is a sole member that runs the groups db and web. The ticket of db expires after a second.
type deadlineRig struct {
	*Core
	t   *testing.T
	now time.Duration
	// stops counts the attempts to stop db, which fail while it is stuck.
	stops int
	stuck bool
	told  *guardpb.Deadline
	// refusal is the answer to the last call.
	refusal string
	saved   *Saved
}

func newDeadlineRig(t *testing.T) *deadlineRig {
	r := &deadlineRig{Core: New(0, Config{Node: "a", Incarnation: 1}), t: t}
	r.EngineConn(0, true)
	alone := goodConfigure()
	alone.Peers = alone.Peers[:1]
	r.say(&guardpb.ToGuard{Body: &guardpb.ToGuard_Configure{Configure: alone}})
	r.protect("db")
	r.protect("web")
	r.renew(time.Second)
	return r
}

func (r *deadlineRig) say(m *guardpb.ToGuard) {
	r.Engine(r.now, m)
	r.carryOut()
}

func (r *deadlineRig) protect(group string) {
	r.say(&guardpb.ToGuard{Call: 1, Body: &guardpb.ToGuard_Protect{Protect: &guardpb.Protect{Group: group}}})
}

func (r *deadlineRig) tell(all ...*guardpb.Deadline) {
	r.say(&guardpb.ToGuard{Body: &guardpb.ToGuard_Deadlines{Deadlines: &guardpb.Deadlines{Deadlines: all}}})
}

func (r *deadlineRig) renew(until time.Duration) {
	r.tell(&guardpb.Deadline{Group: "db", Term: 1, Until: durationpb.New(until)})
}

func (r *deadlineRig) quiet() {
	r.say(&guardpb.ToGuard{Body: &guardpb.ToGuard_QuietGroup{QuietGroup: "db"}})
}

func (r *deadlineRig) carryOut() (wake time.Duration) {
	out := r.Take()
	if out.Save != nil {
		r.saved = out.Save
	}
	for _, f := range out.Engine {
		for _, d := range f.GetDeadlines().GetDeadlines() {
			r.told = d
		}
		if done := f.GetDone(); done != nil {
			r.refusal = done.GetError()
		}
	}
	if out.StopGroups == nil {
		return out.Wake
	}
	if slices.ContainsFunc(out.StopGroups.Protected, func(p *guardpb.Protect) bool { return p.GetGroup() != "db" }) {
		r.t.Fatalf("it stops %v", out.StopGroups.Protected)
	}
	r.stops++
	var left []string
	if r.stuck {
		left = []string{"db"}
	}
	r.GroupsStopped(r.now, left)
	return r.carryOut()
}

// runTo wakes the core only when it asks for that.
func (r *deadlineRig) runTo(end time.Duration) {
	for wake := r.carryOut(); wake <= end; wake = r.carryOut() {
		r.now = wake
		r.Tick(wake)
	}
	r.now = end
}

func TestDeadlineStopsItsGroupAlone(t *testing.T) {
	r := newDeadlineRig(t)
	r.renew(1234 * time.Millisecond)
	if r.runTo(1233 * time.Millisecond); r.stops > 0 {
		t.Fatal("it stops too early")
	}
	if r.runTo(1234 * time.Millisecond); r.stops != 1 || !r.told.GetStopping() || r.LeaseUntil() <= r.now {
		t.Fatalf("%d stops, %v, lease until %v", r.stops, r.told, r.LeaseUntil())
	}
	r.stuck = true
	r.quiet()
	if r.runTo(1600 * time.Millisecond); r.stops < 4 || !r.told.GetStopping() {
		t.Fatalf("while it does not end: %d stops, %v", r.stops, r.told)
	}
	r.stuck = false
	if r.runTo(2 * time.Second); r.told.GetStopping() || !r.told.GetExpired() {
		t.Fatalf("after its end: %v", r.told)
	}
	before := r.stops
	if r.protect("db"); r.refusal == "" || r.stops == before {
		t.Fatal("UNSAFE: it may start again")
	}
}

func TestLateRenewalEndsNoStop(t *testing.T) {
	r := newDeadlineRig(t)
	r.runTo(990 * time.Millisecond)
	r.now = 1010 * time.Millisecond // guard is late too
	r.renew(4 * time.Second)
	if r.runTo(1500 * time.Millisecond); r.stops < 3 || !r.told.GetStopping() || r.told.GetExpired() {
		t.Fatalf("%d stops, %v", r.stops, r.told)
	}
	r.quiet()
	if r.protect("db"); r.refusal != "" || r.told.GetStopping() {
		t.Fatalf("%q, %v", r.refusal, r.told)
	}
}

func TestDeadlineOutlastsTheDaemons(t *testing.T) {
	for name, happen := range map[string]func(*deadlineRig){
		"clusterd dies":             func(r *deadlineRig) { r.EngineConn(r.now, false) },
		"a new one has no deadline": func(r *deadlineRig) { r.renew(0) },
		"the site loses its grant":  func(r *deadlineRig) { r.tell() },
		"guard restarts": func(r *deadlineRig) {
			r.Core = New(r.now, Config{Node: "a", Incarnation: 2, Saved: r.saved, LeaseUntil: r.LeaseKept()})
		},
	} {
		r := newDeadlineRig(t)
		r.runTo(800 * time.Millisecond)
		happen(r)
		if r.runTo(999 * time.Millisecond); r.stops > 0 {
			t.Errorf("%s: it stops too early", name)
		}
		if r.runTo(time.Second); r.stops == 0 {
			t.Errorf("UNSAFE: %s, and the group goes on", name)
		}
	}
}

func TestDeadlineGoesWithItsGroup(t *testing.T) {
	r := newDeadlineRig(t)
	r.tell()
	r.runTo(time.Second)
	r.quiet()
	r.say(&guardpb.ToGuard{Body: &guardpb.ToGuard_Protect{Protect: &guardpb.Protect{Group: "db", Gone: true}}})
	if r.protect("db"); r.refusal != "" {
		t.Fatalf("a group that has no ticket any more: %s", r.refusal)
	}
}

func TestPinEndsTheDeadline(t *testing.T) {
	r := newDeadlineRig(t)
	r.tell(&guardpb.Deadline{Group: "db", Term: 1, Confirms: 7})
	if r.runTo(2 * time.Second); r.stops > 0 || r.told.GetConfirms() != 7 {
		t.Fatalf("%d stops, %v", r.stops, r.told)
	}
}
