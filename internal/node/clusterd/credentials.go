//go:build linux

package clusterd

import (
	"context"
	"errors"
	"maps"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter"
	"github.com/holdfast-ha/holdfast/internal/cluster/arbiter/arbiterpb"
	"github.com/holdfast-ha/holdfast/internal/cluster/identity"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// What time, and files that people change, do to credentials. A node looks at both with each inspection: a timer
// would miss a clock that is set.

const (
	// endingPatience gives the nodes time to renew, after a start or a jump of the clock.
	endingPatience = 3 * inspectEvery
	// olderArbiterPause is how long an arbiter that knows no revocations is left alone. It may be upgraded.
	olderArbiterPause = 10 * time.Minute
)

// A reminder is what this leader has said about one certificate that ends.
type reminder struct {
	since    time.Duration
	severity v1.Severity
	at       time.Time
}

// toldArbiter is what this leader has told one.
type toldArbiter struct {
	revocations *arbiterpb.Revocations
	// witness is its raft id. A cluster registers again for a new one, and the arbiter then begins without any.
	witness   uint64
	notBefore time.Duration
}

// credentialsTick takes what the state directory has now.
func (n *node) credentialsTick(keyless bool, consoleEndsMs int64) {
	n.life.keyless, n.life.consoleEndsMs = keyless, consoleEndsMs
	if n.guard.lease.GetHeld() {
		clear(n.life.answered) // an answer may have been lost
	}
	n.lifeOn()
	if s := n.engine.State(); n.engine.Leader() == n.id.Node && n.guard.lease.GetHeld() && n.ending == "" {
		n.remind(s)
		n.tellRevocations(s)
	}
}

// remind people of the certificates that end. A new leader repeats the last reminder.
func (n *node) remind(s *statepb.State) {
	now, before := identity.Now(), n.life.reminders
	n.life.reminders = map[string]reminder{}
	for _, e := range state.Endings(s, now) {
		r, known := before[e.What]
		if !known {
			r.since = n.now()
		}
		due := e.Severity != r.severity || now.Sub(r.at).Abs() >= e.RemindEvery
		if due && n.now()-r.since >= endingPatience {
			r.severity, r.at = e.Severity, now
			n.note(&v1.Event{Severity: e.Severity, Code: "certificate.ending", Message: e.Message()})
		}
		n.life.reminders[e.What] = r
	}
}

func (n *node) note(e *v1.Event) {
	n.propose(&statepb.Command{Change: &statepb.Command_Note{Note: &statepb.Note{Events: []*v1.Event{e}}}})
}

// tellRevocations to each arbiter that lacks some. Status names one that does not answer.
func (n *node) tellRevocations(s *statepb.State) {
	all := identity.RevocationsOf(s)
	news := &arbiterpb.Revocations{Generations: maps.Clone(all.Generations), Newest: all.Newest}
	maps.DeleteFunc(news.Generations, func(holder string, _ uint64) bool {
		return !strings.HasPrefix(holder, state.CertificateOf(""))
	})
	before := n.life.told
	n.life.told = map[*arbiter.Client]*toldArbiter{}
	for _, client := range n.arbiters() {
		told := before[client]
		if witness := s.GetWitness().GetRaftId(); told == nil || told.witness != witness {
			told = &toldArbiter{witness: witness}
		}
		n.life.told[client] = told
		if n.now() < told.notBefore || proto.Equal(told.revocations, news) {
			continue
		}
		told.notBefore = n.now() + tellLimit
		go n.tellArbiter(client, told, news) // it ends when the client is closed
	}
}

func (n *node) tellArbiter(client *arbiter.Client, told *toldArbiter, news *arbiterpb.Revocations) {
	ctx, cancel := context.WithTimeout(context.Background(), tellLimit)
	defer cancel()
	err := client.Revoke(ctx, news)
	n.post(func() {
		switch {
		case err == nil:
			// The arbiter may have missed the end of a rotation, and the nodes forget that when they restart.
			if told.revocations == nil && n.id.AuthorityGeneration() > 1 {
				n.life.tell = true
			}
			told.revocations, told.notBefore = news, 0
		case errors.Is(err, arbiter.ErrProtocol):
			told.notBefore = n.now() + olderArbiterPause
		}
	})
}

// noteUserCertificate has the state know when a certificate ends that was issued or shown. Any goroutine may call it.
func (n *node) noteUserCertificate(user string, ends time.Time) {
	note := &statepb.NoteUserCertificate{User: user, EndsMs: ends.UnixMilli()}
	n.post(func() {
		if state.IsNewerUserCertificate(n.engine.State(), user, note.EndsMs) && n.guard.lease.GetHeld() {
			n.propose(&statepb.Command{Change: &statepb.Command_NoteUserCertificate{NoteUserCertificate: note}})
		}
	})
}
