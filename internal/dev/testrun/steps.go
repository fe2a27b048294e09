package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

type step struct {
	name string
	run  func(ctx context.Context) error
	when occasion
	// beside: it begins in its turn, or when the previous such step has ended, and the steps after it do not wait.
	beside bool
}

type occasion int

const (
	always occasion = iota
	withAll
	ifNamed
)

// choose the steps that the flags ask for.
func choose(steps []step, only string, all bool) ([]step, error) {
	if only == "" {
		unwanted := func(s step) bool { return s.when == ifNamed || s.when == withAll && !all }
		return slices.DeleteFunc(steps, unwanted), nil
	}
	var names []string
	for _, s := range steps {
		names = append(names, s.name)
	}
	want := strings.Split(only, ",")
	for _, name := range want {
		if !slices.Contains(names, name) {
			return nil, fmt.Errorf("no step %q; there are %s", name, strings.Join(names, ", "))
		}
	}
	return slices.DeleteFunc(steps, func(s step) bool { return !slices.Contains(want, s.name) }), nil
}

// run runs steps, prints a summary, and says whether all have passed.
func run(ctx context.Context, steps []step) bool {
	begin := time.Now()
	summary, passed := make([]string, len(steps)), make([]bool, len(steps))
	do := func(ctx context.Context, i int) {
		if ctx.Err() != nil {
			return
		}
		s, start := steps[i], time.Now()
		fmt.Printf("== %s (step %d of %d, after %v)\n", s.name, i+1, len(steps), start.Sub(begin).Round(time.Second))
		verdict := "ok"
		err := s.run(ctx)
		if passed[i] = err == nil; err != nil {
			verdict = "FAIL"
			fmt.Printf("%s: %v\n", s.name, err)
		}
		summary[i] = fmt.Sprintf("%-4s %-12s %8s", verdict, s.name, time.Since(start).Round(100*time.Millisecond))
		if s.beside {
			summary[i] += " beside the others"
		} else if d := machine.longest(start, time.Now()); d >= stallLong {
			summary[i] += fmt.Sprintf("; this machine stood still for %v", d.Round(time.Millisecond))
		}
		summary[i] += "\n"
	}
	queue := make(chan int, len(steps))
	var beside sync.WaitGroup
	beside.Go(func() {
		for i := range queue {
			do(context.WithValue(ctx, yielding{}, true), i)
		}
	})
	for i, s := range steps {
		if s.beside {
			queue <- i
		} else if do(ctx, i); !passed[i] && s.name == "needs" {
			break
		}
	}
	close(queue)
	beside.Wait()
	fmt.Printf("\n%s     %-12s %8s\n", strings.Join(summary, ""), "total", time.Since(begin).Round(time.Second))
	fmt.Printf("     %d timed out while this machine stood still, and passed in a second run\n", reruns.Load())
	return !slices.Contains(passed, false)
}

// yielding marks the context of a step that runs beside others.
type yielding struct{}

// rareCollections is an environment that saves compilers, analysers and simulators much of their time.
var rareCollections = []string{"GOGC=400", "GOMEMLIMIT=3GiB"}

// program prepares a command of a step.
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
