package main

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestStepsBesideOverlapAndCount(t *testing.T) {
	takes := func(d time.Duration, err error) func(context.Context) error {
		return func(context.Context) error { time.Sleep(d); return err }
	}
	for _, last := range []error{nil, errors.New("broken")} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			passed := run(t.Context(), []step{
				{name: "first", run: takes(time.Minute, nil)},
				{name: "a", beside: true, run: takes(2*time.Minute, nil)},
				{name: "b", beside: true, run: takes(2*time.Minute, last)},
				{name: "second", run: takes(3*time.Minute, nil)},
			})
			if took := time.Since(start); passed != (last == nil) || took != 5*time.Minute {
				t.Errorf("the last step returns %v: passed %v after %v", last, passed, took)
			}
		})
	}
}

func TestInterruptedRunFails(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	interrupt := step{name: "a", run: func(context.Context) error { cancel(); return nil }}
	if run(ctx, []step{interrupt, interrupt}) {
		t.Error("it has passed without its second step")
	}
}

func TestChoose(t *testing.T) {
	for _, c := range []struct {
		only string
		all  bool
		want string
	}{
		{"", false, "needs npm postgresql rules vet staticcheck cores models sim tests alone"},
		{"", true, "needs npm postgresql images rules vet staticcheck " +
			"packages cores models sim tests alone install vm"},
		{"peers,vm", false, "vm peers"},
		{"vet,nothing", false, ""},
	} {
		chosen, err := choose(steps(0), c.only, c.all)
		var names []string
		for _, s := range chosen {
			names = append(names, s.name)
		}
		if got := strings.Join(names, " "); got != c.want || (err != nil) != (c.want == "") {
			t.Errorf("%+v: %s, %v", c, got, err)
		}
	}
}

func TestProgramsBesideYield(t *testing.T) {
	const script = "nice; cat /proc/self/autogroup 2>/dev/null || true"
	usual, err := program(t.Context(), "sh", "-c", script).Output()
	if err != nil {
		t.Fatal(err)
	}
	low, err := program(context.WithValue(t.Context(), yielding{}, true), "sh", "-c", script).Output()
	if err != nil {
		t.Fatal(err)
	}
	// The first group has no name: a process that no session leader has started reads an empty file.
	_, noGroups := os.Stat("/proc/self/autogroup")
	nice, group, _ := strings.Cut(string(usual), "\n")
	lowNice, lowGroup, _ := strings.Cut(string(low), "\n")
	if nice == lowNice && nice != "19" || noGroups == nil && group == lowGroup {
		t.Errorf("a step has the priority %q, and beside others %q", usual, low)
	}
}
