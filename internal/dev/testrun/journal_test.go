package main

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
)

func TestReleaseGoesOn(t *testing.T) {
	inTree(t, map[string]string{"source": "one"})
	var ran []string
	// during runs within each suite, and decides its result.
	during := func(string, context.CancelFunc) error { return nil }
	want := func(why, suites string, passes, fresh bool) {
		t.Helper()
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		ran = nil
		var all, afresh []suite
		for _, name := range []string{"a", "b", "c"} {
			all = append(all, doing(name, func(context.Context) error {
				ran = append(ran, name)
				return during(name, interrupt)
			}))
		}
		if fresh {
			afresh = all
		}
		passed, err := openJournal(ctx, journalFile, afresh)
		check(t, err)
		if got := report(io.Discard, run(ctx, all, passed)); got != passes || strings.Join(ran, " ") != suites {
			t.Errorf("%s: %q ran, and passed is %v; want %q and %v", why, ran, got, suites, passes)
		}
		during = func(string, context.CancelFunc) error { return nil }
	}
	interruptAt := func(at string) {
		during = func(name string, interrupt context.CancelFunc) error {
			if name != at {
				return nil
			}
			interrupt()
			return context.Canceled
		}
	}

	interruptAt("b")
	want("interrupted", "a b", false, false)
	during = func(name string, _ context.CancelFunc) error {
		return map[string]error{"b": errors.New("broken")}[name]
	}
	want("after the interruption", "b c", false, false)
	want("after a failure", "b", true, false)
	want("after all have passed", "", true, false)

	interruptAt("a")
	want("a fresh start", "a", false, true)
	want("after a fresh start", "a b c", true, false)

	write(t, "source", "two")
	want("with a changed file", "a b c", true, false)
	write(t, "unknown to git", "")
	want("with a new file", "a b c", true, false)
	t.Setenv("SEEDS", "1")
	want("with another setting", "a b c", true, false)
	outside := t.TempDir()
	t.Setenv("SUITE", outside)
	want("with a directory outside of the tree", "a b c", true, false)
	write(t, outside+"/new.xml", "")
	want("with a new file there", "a b c", true, false)

	_, err := openJournal(t.Context(), journalFile, []suite{{name: "b"}})
	check(t, err)
	want("after a fresh start of one suite", "b", true, false)

	during = func(name string, _ context.CancelFunc) error {
		if name == "b" {
			write(t, "source", "three")
		}
		return nil
	}
	want("with a change during the run", "a b c", false, true)
	write(t, "source", "two")
	want("with that change undone", "b c", true, false)
}
