package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"
)

// run runs suites, and returns what has come of each. The journal may be nil.
func run(ctx context.Context, suites []suite, passed *journal) []result {
	begin := time.Now()
	all := make([]result, len(suites))
	for i, s := range suites {
		all[i] = result{suite: s, verdict: notRun}
	}
	do := func(ctx context.Context, i int) {
		if ctx.Err() == nil {
			after := time.Since(begin).Round(time.Second)
			fmt.Printf("== %s (%d of %d, after %v): %s\n", suites[i].name, i+1, len(suites), after, suites[i].about)
			all[i] = runOne(ctx, suites[i], passed)
		}
	}
	queue := make(chan int, len(suites))
	var beside sync.WaitGroup
	beside.Go(func() {
		for i := range queue {
			do(context.WithValue(ctx, yielding{}, true), i)
		}
	})
	for i, s := range suites {
		if s.beside {
			queue <- i
			continue
		}
		do(ctx, i)
		if s.vital && all[i].verdict == failed {
			break
		}
	}
	close(queue)
	beside.Wait()
	return all
}

func runOne(ctx context.Context, s suite, passed *journal) result {
	if took, done := passed.has(s.name); done {
		return result{suite: s, verdict: ok, took: took, note: "in an earlier run; FRESH=1 repeats it"}
	}
	if why := s.leftOut(); why != "" {
		return result{suite: s, verdict: leftOut, note: why}
	}
	r := result{suite: s, verdict: ok, began: time.Now()}
	r.tests, r.err = s.run(ctx)
	r.took = time.Since(r.began)
	if r.err == nil && (r.tests == nil || len(r.tests.skipped) == 0) {
		r.err = passed.add(ctx, s.name, r.took)
	}
	stood := machine.longest(r.began, time.Now())
	switch {
	case ctx.Err() != nil && r.err != nil:
		r.verdict, r.note = notRun, "interrupted"
	case r.err != nil:
		r.verdict = failed
		fmt.Printf("%s has failed; the last lines of the run repeat why\n", s.name)
	case s.beside:
		r.note = "beside the others"
	}
	if r.verdict != notRun && !s.beside && stood >= stallLong {
		r.note = fmt.Sprintf("this machine stood still for %v", stood.Round(time.Millisecond))
	}
	return r
}

// yielding marks the context of a suite that runs beside others.
type yielding struct{}

// program prepares a command of a suite.
func program(ctx context.Context, name string, args ...string) *exec.Cmd {
	if ctx.Value(yielding{}) == nil {
		return exec.CommandContext(ctx, name, args...)
	}
	// Most kernels share the processors among sessions first, and nice counts only within one. The lowest priority
	// would be too low: a process that waits for its turn may hold up the file system's journal for everybody.
	const script = `{ echo 12 >/proc/self/autogroup; } 2>/dev/null; exec nice -n 12 "$@"`
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", script, "sh", name}, args...)...)
	cmd.Env, cmd.SysProcAttr = append(os.Environ(), rareCollections...), &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) } // Ctrl-C does not reach it
	return cmd
}
