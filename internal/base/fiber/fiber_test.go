package fiber

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// virtual returns a scheduler whose time jumps to the next timer.
func virtual(t *testing.T) *Scheduler {
	var now time.Duration
	s := &Scheduler{Now: func() time.Duration { return now }}
	s.Drive = func(_ context.Context, done func() bool) {
		for wake := s.Run(); !done(); wake = s.Run() {
			if now = wake; wake == Never {
				t.Fatal("all fibers wait for ever")
			}
		}
	}
	t.Cleanup(s.Kill)
	return s
}

func TestLockKeepsOrder(t *testing.T) {
	s := virtual(t)
	var l Lock
	var story []string
	Each(s, []time.Duration{3, 1, 2}, 3, func(d time.Duration) {
		s.Sleep(t.Context(), d)
		defer s.Lock(&l)()
		s.Sleep(t.Context(), 10)
		story = append(story, fmt.Sprintf("%d at %d", d, s.Now()))
	})
	if want := []string{"1 at 11", "2 at 21", "3 at 31"}; !slices.Equal(story, want) || l.Held() {
		t.Errorf("%q, want %q; held: %t", story, want, l.Held())
	}
}

func TestEachIsBounded(t *testing.T) {
	s := virtual(t)
	Each(s, make([]int, 5), 2, func(int) { s.Sleep(t.Context(), time.Second) })
	if s.Now() != 3*time.Second {
		t.Errorf("five seconds of work took two fibers %v", s.Now())
	}
}

func TestWaitsEnd(t *testing.T) {
	s := virtual(t)
	ctx, cancel := s.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	member := true
	s.After(time.Second, func() { member = false })
	inner, cancel := s.While(ctx, func() bool { return member })
	defer cancel()
	if s.Sleep(inner, time.Hour) || s.Now() != time.Second {
		t.Errorf("the condition ended the wait at %v", s.Now())
	}
	if s.Sleep(ctx, time.Hour) || s.Now() != time.Minute || context.Cause(ctx) != context.DeadlineExceeded {
		t.Errorf("the limit ended the wait at %v: %v", s.Now(), context.Cause(ctx))
	}
	if wake := s.Run(); wake != Never {
		t.Errorf("a timer is left for %v", wake)
	}
}

// TestKill is C3.
func TestKill(t *testing.T) {
	s := virtual(t)
	unwound := false
	s.Go(func() {
		defer func() {
			unwound = true
			s.Until(t.Context(), func() bool { return true })
			t.Error("a deferred function continued beyond a wait")
		}()
		s.Sleep(t.Context(), time.Second)
		t.Error("the fiber continued")
	})
	s.Run()
	s.Go(func() { t.Error("a fiber began") })
	if s.Kill(); !unwound {
		t.Error("the fiber's stack is left")
	}
}

func TestPanicNamesItsPlace(t *testing.T) {
	s := virtual(t)
	s.Go(func() { _ = strings.Repeat("x", int(s.Now())-1) })
	defer func() {
		if r := fmt.Sprint(recover()); !strings.Contains(r, "strings.Repeat(") {
			t.Errorf("the panic lacks the fiber's stack: %s", r)
		}
	}()
	s.Run()
}
