package main

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// doing makes a suite of one action.
func doing(name string, do action) suite { return suite{name: name, actions: []action{do}} }

func passes(ctx context.Context, all ...suite) bool { return report(io.Discard, run(ctx, all, nil)) }

func TestSuitesBesideOverlapAndCount(t *testing.T) {
	takes := func(d time.Duration, beside bool, err error) suite {
		s := doing("", func(context.Context) error { time.Sleep(d); return err })
		s.beside = beside
		return s
	}
	for _, last := range []error{nil, errors.New("broken")} {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			passed := passes(t.Context(), takes(time.Minute, false, nil), takes(2*time.Minute, true, nil),
				takes(2*time.Minute, true, last), takes(3*time.Minute, false, nil))
			if took := time.Since(start); passed != (last == nil) || took != 5*time.Minute {
				t.Errorf("the last suite returns %v: passed %v after %v", last, passed, took)
			}
		})
	}
}

func TestInterruptedRunFails(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	interrupt := doing("a", func(context.Context) error { cancel(); return nil })
	if passes(ctx, interrupt, interrupt) {
		t.Error("it has passed without its second suite")
	}
}

func TestOnlyVitalSuitesStopTheRun(t *testing.T) {
	for _, vital := range []bool{false, true} {
		failing := doing("first", func(context.Context) error { return errors.New("broken") })
		failing.vital = vital
		next := false
		passed := passes(t.Context(), failing, doing("second", func(context.Context) error { next = true; return nil }))
		if passed || next == vital {
			t.Errorf("vital is %v: passed %v, next suite ran %v", vital, passed, next)
		}
	}
}

func TestWhatIsLeftOutIsNamed(t *testing.T) {
	good := doing("good", func(context.Context) error { return nil })
	lacking := doing("lacking", func(context.Context) error { return errors.New("it has run") })
	lacking.lacks = func() string { return "plug in a disk" }
	var out strings.Builder
	passed := report(&out, run(t.Context(), []suite{good, lacking}, nil))
	said := out.String()
	if !passed || !strings.Contains(said, "plug in a disk") || !strings.Contains(said, "1 of 2 suites") {
		t.Errorf("passed is %v, with\n%s", passed, &out)
	}
	if passes(t.Context(), lacking) {
		t.Error("a run has passed in which nothing ran")
	}
}

func TestChoose(t *testing.T) {
	for _, c := range []struct{ size, only, want string }{
		{"quick", "", "a"},
		{"system", "", "b"},
		{"release", "", "a b c"},
		{"release", "disks", "b c"},
		{"release", "Lint, c", "a c"},
		{"", "d,a", "a d"},
		{"quick", "b", ""},
		{"release", "disks,nothing", ""},
		{"", ",", ""},
		{"huge", "", ""},
	} {
		chosen, err := choose([]suite{
			{name: "a", size: quick, area: "lint"}, {name: "b", size: system, area: "disks"},
			{name: "c", size: release, area: "disks"}, {name: "d", size: tool},
		}, c.size, c.only)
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
		t.Errorf("a suite has the priority %q, and beside others %q", usual, low)
	}
}
