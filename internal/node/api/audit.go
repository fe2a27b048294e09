package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// The event of a change is part of its command, so that neither is committed without the other. This file words it,
// and records what has no command: refusals, failures and secrets that leave (S4).

const (
	// noteFor is how long an answer waits for its event.
	noteFor = 2 * time.Second
	// mishapsAMinute of one caller become events, so that nobody can flood the log.
	mishapsAMinute = 20
	// maxOwed is how many events may wait for a quorum.
	maxOwed = 256
)

type auditKey struct{}

// describe a request: its object first, since holds finds events by it, then what else it says.
func describe(request any) string {
	parts := []string{objectOf(request)}
	switch r := request.(type) {
	case *v1.ApplyRequest, *v1.DiffRequest, *v1.SimulateRequest: // too long; withChanges says what matters
	case *v1.SetUserRequest:
		parts = append(parts, audit.Fields(r.GetUser(), "name")...)
	case proto.Message:
		parts = append(parts, audit.Fields(r, "group", "resource", "node", "name", "what")...)
	}
	return audit.Line(strings.Join(slices.DeleteFunc(parts, func(p string) bool { return p == "" }), ", "))
}

// withChanges makes the event of a call list what it changes in the configuration.
func withChanges(ctx context.Context, changes []*v1.Change) context.Context {
	by, _ := ctx.Value(auditKey{}).(*statepb.Audit)
	if by == nil {
		return ctx
	}
	const most = 30
	var parts []string
	for _, c := range changes[:min(len(changes), most)] {
		switch {
		case c.GetKind() == v1.ChangeKind_CHANGE_KIND_REMOVED:
			parts = append(parts, "removed "+c.GetPath())
		case c.GetKind() == v1.ChangeKind_CHANGE_KIND_CHANGED:
			parts = append(parts, fmt.Sprintf("%s: %s -> %s", c.GetPath(), c.GetOld(), c.GetNew()))
		case strings.Contains(c.GetNew(), "\n"):
			parts = append(parts, "added "+c.GetPath())
		default:
			parts = append(parts, c.GetPath()+": "+c.GetNew())
		}
	}
	by = proto.CloneOf(by)
	by.Object = strings.TrimSpace(fmt.Sprintf("%s (%s: %s)",
		by.GetObject(), human.Count(len(changes), "change"), audit.Line(strings.Join(parts, "; "))))
	return context.WithValue(ctx, auditKey{}, by)
}

// outcome is the event of a call that was allowed; failure is empty if it was done.
func outcome(by *statepb.Audit, failure string) *v1.Event {
	e := state.AuditEvent(by, "")
	if failure == "" {
		return e
	}
	message := e.GetMessage() + " failed: " + audit.Line(failure)
	return &v1.Event{Severity: v1.Severity_SEVERITY_INFORMATION, Code: "audit.failed", Message: message}
}

// note commits an event by itself, also if the caller has gone.
func (s *server) note(ctx context.Context, e *v1.Event) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(context.WithValue(ctx, auditKey{}, nil)), noteFor)
	defer cancel()
	return s.submit(ctx, &statepb.Command{Change: &statepb.Command_Note{Note: &statepb.Note{Events: []*v1.Event{e}}}})
}

// mishaps counts refused and failed calls by caller.
type mishaps struct {
	mu sync.Mutex
	by map[string]*mishapCount
}

type mishapCount struct {
	since          time.Time
	noted, skipped int
}

// count one. If it may become an event, skipped is how many before it did not.
func (m *mishaps) count(who string, now time.Time) (skipped int, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := m.by[who]
	if c == nil {
		c = &mishapCount{}
		m.by[who] = c
	}
	if now.Sub(c.since).Abs() >= time.Minute {
		c.since, c.noted = now, 0
	}
	if c.noted == mishapsAMinute {
		c.skipped++
		return 0, false
	}
	c.noted++
	skipped, c.skipped = c.skipped, 0
	return skipped, true
}

// noteMishap records a call that was refused or has failed. Without a quorum only this node's log has it.
func (s *server) noteMishap(ctx context.Context, by *statepb.Audit, err error) {
	why := err.Error()
	if answer, ok := errors.AsType[*connect.Error](err); ok {
		why = answer.Message()
	}
	e := outcome(by, why)
	if connect.CodeOf(err) == connect.CodePermissionDenied {
		e = state.AuditEvent(by, audit.Line(why))
	}
	who := accountOf(by.GetWho())
	if !callerOf(ctx).known {
		who = "" // there is no end to the names of strangers
	}
	skipped, ok := s.mishaps.count(who, s.now())
	if !ok {
		return
	}
	if skipped > 0 {
		e.Message += "; and " + human.Count(skipped, "other refusal") + " before"
	}
	if s.note(ctx, e) != nil {
		slog.Warn(e.GetMessage(), "code", e.GetCode())
	}
}

// noteSecret records that a secret leaves. A backup must work without a quorum: then this node's log has the event
// at once, and the cluster gets it when a quorum is back.
func (s *server) noteSecret(ctx context.Context, procedure, what string) {
	caller := callerOf(ctx)
	e := &v1.Event{Severity: v1.Severity_SEVERITY_INFORMATION, Code: "audit.secret", TimeMs: s.now().UnixMilli(),
		Message: fmt.Sprintf("%s from %s: %s handed out %s", caller.Who, caller.From, procedure, audit.Line(what))}
	s.noteOrOwe(ctx, e)
}

// noteOrOwe commits an event now, or when a quorum is back.
func (s *server) noteOrOwe(ctx context.Context, e *v1.Event) {
	if s.note(ctx, e) == nil {
		return
	}
	slog.Warn(e.GetMessage(), "code", e.GetCode())
	go func() {
		defer s.owed.Add(-1)
		if s.owed.Add(1) > maxOwed {
			return
		}
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		_ = s.follow(ctx, func(l *look) (bool, error) { return l.quorum() && s.note(ctx, e) == nil, nil })
	}()
}
