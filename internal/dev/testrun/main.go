// Command testrun runs the suites of tests. Each suite has one of three sizes:
//
//	testrun quick      make test: what to run before each commit
//	testrun system     make test-system: what CI runs after that
//	testrun release    make test-release: the first two, and all long and emulated suites
//
// It also takes these:
//
//	testrun changed    make test-changed: the tests that recent changes can affect
//	testrun list       all suites, with their sizes and areas
//	testrun -only A,B  the named suites or areas
//
// suites.go and release.go have the suites, and sizes.go sorts the tests into them. Suites that mostly wait run one
// after the other. Those that only compute run beside them, and yield the processors to them.
//
//	T1  Every test of the tree belongs to a suite.
//	T2  A suite runs even after another one has failed, unless that has compiled the tree. The last lines say which did.
//	T3  As root, a skipped test is a failure. Without root, the last lines name what was left out.
//	T4  A failed test runs again only if it has timed out while the machine itself stood still.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

var machine stalls

// errFailed ends a run whose table says what has failed.
var errFailed = errors.New("tests have failed")

func main() {
	only := flag.String("only", "", "run these suites or areas only (comma-separated)")
	since := flag.String("since", "HEAD~1", "changed: the commit after which changes count")
	fresh := flag.Bool("fresh", false, "release: also run the suites that have passed on this tree before")
	flag.Usage = func() {
		fmt.Fprintln(os.Stderr, "usage: testrun [FLAGS] [quick|system|release|changed|list]")
		flag.PrintDefaults()
	}
	flag.Parse()
	endWithParent()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := command(ctx, flag.Args(), *only, *since, *fresh)
	stop()
	switch {
	case errors.Is(err, errFailed):
		os.Exit(1)
	case err != nil:
		fmt.Fprintln(os.Stderr, "testrun:", err)
		os.Exit(2)
	}
}

// endWithParent asks for SIGTERM when the parent ends. go run passes no signal on, and would leave the tests running.
func endWithParent() {
	runtime.LockOSThread() // the wish ends with its thread
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(syscall.SIGTERM), 0, 0, 0); err != nil {
		fmt.Fprintln(os.Stderr, "testrun: this run will outlive make:", err)
	}
}

func command(ctx context.Context, args []string, only, since string, fresh bool) error {
	if _, err := os.Stat("internal/dev/testrun"); err != nil {
		return errors.New("run this in the root of the repository")
	}
	if len(args) > 1 || len(args) == 0 && only == "" {
		flag.Usage()
		return errors.New("name one size, or suites with -only")
	}
	if err := checkSettings(); err != nil {
		return err
	}
	what := ""
	if len(args) == 1 {
		what = args[0]
	}
	var chosen []suite
	var err error
	switch what {
	case "list":
		return list(os.Stdout, suites())
	case "changed":
		chosen, err = changedSuites(ctx, since)
	default:
		chosen, err = choose(suites(), what, only)
	}
	if err != nil {
		return err
	}
	var passed *journal
	if what == "release" {
		var afresh []suite
		if fresh {
			afresh = chosen
		}
		if passed, err = openJournal(ctx, journalFile, afresh); err != nil {
			return err
		}
	}
	return runAll(ctx, chosen, passed)
}

// runAll prepares the machine, runs the suites, and prints their table.
func runAll(ctx context.Context, chosen []suite, passed *journal) (err error) {
	if err := os.MkdirAll(results, 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(timesFile, []byte(timesHead), 0o644); err != nil {
		return err
	}
	if scratch, err = os.MkdirTemp("", "holdfast-tests-"); err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	if err := os.Chmod(scratch, 0o755); err != nil {
		return err
	}
	// With the race detector every process sleeps a second before it exits, and tests start many.
	if err := os.Setenv("GORACE", "atexit_sleep_ms=0 "+os.Getenv("GORACE")); err != nil {
		return err
	}
	// Tests also use the programs of administrators, which an ordinary user's PATH lacks.
	if err := os.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:/sbin"); err != nil {
		return err
	}
	if os.Geteuid() == 0 {
		if err := install(ctx, needsOf(chosen, passed)); err != nil {
			return err
		}
	}
	machine.watch(ctx)
	all := run(ctx, chosen, passed)
	if !report(os.Stdout, all) {
		return errFailed
	}
	return nil
}
