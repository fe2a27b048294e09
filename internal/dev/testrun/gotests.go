package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"
)

// goTests are the Go tests of a suite, and how they run.
type goTests struct {
	build
	picks func(test) bool
	// flags of the test programs.
	flags []string
	// atOnce is how many processes run at the same time. 0: one for each processor.
	atOnce int
	// limit is the time of one process. 0: defaultLimit.
	limit time.Duration
	// verbose tests show their output as they run.
	verbose bool
}

const defaultLimit = 20 * time.Minute

// A job is one process of a test program.
type job struct {
	dir   string
	names []string
	// whole: these are all the tests of the package.
	whole bool
}

// title of a job, for people.
func (j job) title() string {
	if len(j.names) == 1 && !j.whole {
		return test{j.dir, j.names[0]}.String()
	}
	return j.dir
}

// jobs of the picked tests. The longest come first, or in the end nothing would be left to run beside them.
func (g *goTests) jobs(ctx context.Context) ([]job, error) {
	packages, err := listPackages(ctx, g.tags)
	if err != nil {
		return nil, err
	}
	var jobs []job
	for _, p := range packages {
		all, err := p.tests()
		if err != nil {
			return nil, err
		}
		together := job{dir: p.dir()}
		for _, t := range all {
			switch {
			case !g.picks(t):
			case runsApart(t.dir):
				jobs = append(jobs, job{dir: t.dir, names: []string{t.name}})
			default:
				together.names = append(together.names, t.name)
			}
		}
		if len(together.names) > 0 {
			together.whole = len(together.names) == len(all)
			jobs = append(jobs, together)
		}
	}
	rank := func(j job) int {
		if i := slices.Index(longest, j.title()); i >= 0 {
			return i
		}
		return len(longest)
	}
	slices.SortStableFunc(jobs, func(a, b job) int { return cmp.Compare(rank(a), rank(b)) })
	return jobs, nil
}

// run the tests. It prints a line for each package, and all that failed tests have said.
func (g *goTests) run(ctx context.Context) (*tally, error) {
	jobs, err := g.jobs(ctx)
	if err != nil {
		return nil, err
	}
	if len(jobs) == 0 {
		return nil, errNoTest
	}
	progress := newProgress(jobs)
	if err := g.compilePackages(ctx, progress.packages()); err != nil {
		return nil, err
	}
	tallies := make([]*tally, len(jobs))
	do := func(i int) {
		start := time.Now()
		tallies[i] = g.runJob(ctx, jobs[i])
		if ctx.Err() == nil {
			progress.ended(jobs[i], tallies[i], time.Since(start))
		}
	}
	var lonely []int
	var running sync.WaitGroup
	slots := make(chan struct{}, cmp.Or(g.atOnce, runtime.GOMAXPROCS(0)))
	for i, j := range jobs {
		if alone[j.title()] != "" {
			lonely = append(lonely, i)
			continue
		}
		slots <- struct{}{}
		running.Go(func() {
			do(i)
			<-slots
		})
	}
	running.Wait()
	for _, i := range lonely {
		do(i)
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	sum := newTally()
	for _, t := range tallies {
		g.again(ctx, t)
		t.dropPackages()
		sum.add(t)
	}
	sum.printSlow(os.Stdout)
	return sum, sum.verdict(os.Geteuid() == 0)
}

// again runs tests that have timed out while this machine stood still, by themselves. That run counts.
func (g *goTests) again(ctx context.Context, t *tally) {
	for _, f := range t.timed {
		stood := machine.longest(f.from, f.to)
		if stood < stallLong {
			continue
		}
		fmt.Printf("%s timed out while this machine stood still for %v: again, by itself\n",
			f.test, stood.Round(time.Millisecond))
		if second := g.runJob(ctx, job{dir: f.pkg, names: []string{f.test}}); second.verdict(true) == nil {
			reruns.Add(1)
			t.forgive(f)
		}
	}
}

// runJob compiles and runs one job. Whatever goes wrong is a failure in the result.
func (g *goTests) runJob(ctx context.Context, j job) *tally {
	t, err := g.runProcess(ctx, j)
	if t == nil {
		t = newTally()
	}
	if err != nil && len(t.failed) == 0 && ctx.Err() == nil {
		fmt.Printf("%s: %v\n", j.title(), err)
		t.fail(j.dir, fmt.Sprintf(": %v", err))
	}
	if len(t.failed) > 0 || ctx.Err() != nil {
		return t
	}
	for _, name := range j.names {
		full := j.dir + ": " + name
		ran := slices.Contains(t.passed, full) || slices.Contains(t.skipped, full)
		if !ran && !strings.HasPrefix(name, "Example") { // one without output is only compiled
			fmt.Println(full, "has not run")
			t.fail(full, ": it has not run")
		}
	}
	return t
}

func (g *goTests) runProcess(ctx context.Context, j job) (*tally, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	binary, err := g.testProgram(ctx, j.dir)
	if err != nil {
		return nil, err
	}
	args := []string{binary, "-test.paniconexit0", fmt.Sprint("-test.timeout=", cmp.Or(g.limit, defaultLimit))}
	args = append(args, "-test.v=test2json")
	if !j.whole {
		args = append(args, "-test.run=^("+strings.Join(j.names, "|")+")$")
	}
	args = append(args, g.flags...)
	if os.Geteuid() == 0 {
		// A new mount namespace copies all mounts, and so would keep the devices of another test in use.
		args = append([]string{"unshare", "--mount", "--propagation", "private"}, args...)
	}
	cmd := program(ctx, args[0], args[1:]...)
	if cmd.Dir, err = filepath.Abs(j.dir); err != nil {
		return nil, err
	}
	t, err := follow(ctx, cmd, j.dir, g.verbose)
	if state := cmd.ProcessState; t != nil && state != nil {
		t.processor = state.UserTime() + state.SystemTime()
	}
	if errors.Is(err, errOutputOpen) {
		err = fmt.Errorf("a test has left a process behind: %w", err)
	}
	return t, err
}
