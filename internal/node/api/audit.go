package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/audit"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/cluster/state/statepb"
)

// The event of a change is part of its command, so that neither is committed without the other. Package audit words
// it. This file records what has no command: refusals, failures and secrets that leave (S4).

const (
	// noteFor is how long an answer waits for its event.
	noteFor = 2 * time.Second
	// mishapsAMinute of one caller become events, so that nobody can flood the log.
	mishapsAMinute = 20
	// maxOwed is how many events may wait for a quorum.
	maxOwed = 256
)

type auditKey struct{}

// callOf returns the call for which changes are recorded; nil: they are not.
func callOf(ctx context.Context) *audit.Call {
	c, _ := ctx.Value(auditKey{}).(*audit.Call)
	return c
}

// Recorded returns what a command of the log keeps of its call, which may be nil.
func Recorded(c *audit.Call) *statepb.Audit {
	if c == nil {
		return nil
	}
	return &statepb.Audit{Who: c.Who, From: c.From, Procedure: c.Procedure, Object: c.Listed(), Event: c.Done()}
}

// withChanges makes the event of a call list what it changes in the configuration.
func withChanges(ctx context.Context, changes []*v1.Change) context.Context {
	by := callOf(ctx)
	if by == nil {
		return ctx
	}
	const most = 30
	var parts, paths []string
	for _, c := range changes[:min(len(changes), most)] {
		paths = append(paths, c.GetPath())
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
	by = by.With(human.Count(len(changes), "change") + ": " + audit.Line(strings.Join(parts, "; ")))
	by.Object = cmp.Or(by.Object, audit.Line(strings.Join(paths, "; ")))
	return context.WithValue(ctx, auditKey{}, by)
}

// outcome is the event of a call that was allowed; failure is empty if it was done.
func outcome(by *audit.Call, failure string) *v1.Event {
	if failure == "" {
		return by.Done()
	}
	return by.Failed(failure)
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
func (s *server) noteMishap(ctx context.Context, by *audit.Call, err error) {
	why := err.Error()
	if answer, ok := errors.AsType[*connect.Error](err); ok {
		why = answer.Message()
	}
	if d, ok := errors.AsType[denial](err); ok {
		why = d.why
	}
	e := by.Failed(why)
	if connect.CodeOf(err) == connect.CodePermissionDenied {
		e = by.Refused(why)
	}
	who := accountOf(by.Who)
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
	e := audit.Describe(caller.Who, caller.From, procedure, nil).Received(what)
	e.TimeMs = s.now().UnixMilli()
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

// noteDone records a call whose change is no command of the log.
func (s *server) noteDone(ctx context.Context, by *audit.Call) {
	e := by.Done()
	e.TimeMs = s.now().UnixMilli()
	s.noteOrOwe(ctx, e)
}
