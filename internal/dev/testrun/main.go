// Command testrun runs everything that a change must pass. These steps run one after the other:
//
//	needs        as root: Debian packages that the tests use are there, or get installed
//	images    *  kernels and a Debian system are downloaded while the tree is compiled
//	rules        internal/dev/archtest: floors, pure cores, format, links
//	vet          go vet
//	tests        packages with goroutines or processes, with the race detector
//	alone        packages whose tests run real clusters and measure time: one at a time
//	install   *  the pages on installation and upgrade, on booted Debian systems
//	vm        *  tests that need a kernel of their own
//
// Those from tests on mostly wait. Steps that only compute run beside them, and yield the processors to them:
//
//	staticcheck  the tool of this module
//	packages  *  the .deb, .rpm and tar are reproducible and complete, and the release builds
//	cores        packages that gain nothing from the race detector
//	models       the protocol models of models/, all their states, and that broken variants are found out
//	sim          the same seeds of the simulator each time
//
// Steps with a star run with -all. These run only if -only names them:
//
//	peers        Debian packages of what benches compare with
//	emulator     the Debian package that runs programs for arm64
//	explore      fresh seeds for the property tests and the simulator: what they find was there before
//	             the change, and becomes a test of its own
//
// If needs fails, nothing else runs. Other steps run even after one has failed; the last lines say which did. A
// test that was skipped is a failure for root, who can run them all. One that has
// timed out while the machine itself stood still is run again by itself.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// alone are packages that run without other timed tests and without the race detector, with the reason.
var alone = map[string]string{
	"internal/node/console": "a browser takes a core, and the detector would slow its cluster of 1,000 groups",
	"internal/lab":          "its nodes are real processes with real timers; other tests look like a slow machine",
	"internal/node/attach":  "its daemons get little memory: the detector alone needs more",
}

// plain are packages that gain nothing from the race detector, which makes
// them several times slower. They get little of the processors, so their tests must not depend on real time.
var plain = map[string]string{
	"internal/dev/sim":           "one goroutine by design (rule A2 of internal/dev/archtest)",
	"internal/dev/sim/volumes":   "one goroutine, like the simulator that it lives in",
	"internal/dev/sim/files":     "one fiber runs at a time (rule A2)",
	"internal/cluster/witness":   "one goroutine by design, like the simulator",
	"internal/group/planner":     "a function of one goroutine (rule A2)",
	"internal/volume/target":     "one goroutine by design (rule A2)",
	"internal/volume/snapshot":   "one goroutine by design (rule A2)",
	"internal/volume/replica":    "one goroutine by design (rule A2)",
	"internal/volume/manager":    "one fiber runs at a time (rule A2); the tests of vold race it",
	"internal/volume/diskgroup":  "one goroutine by design (rule A2)",
	"internal/cluster/guard":     "one goroutine by design (rule A2)",
	"internal/cluster/state":     "one goroutine by design (rule A2)",
	"internal/cluster/consensus": "one goroutine by design (rule A2)",
	"internal/cluster/lockdisk":  "one goroutine by design (rule A2)",
	"internal/group/agent":       "one goroutine by design (rule A2)",
	"internal/node/engine":       "one goroutine by design (rule A2)",
	"internal/node/sites":        "one goroutine by design (rule A2)",
	"internal/cluster/notify":    "one goroutine by design (rule A2)",
	"internal/volume/layout":     "one goroutine by design (rule A2)",
	"internal/config":            "parses and checks in one goroutine",
	"internal/dev/corpus":        "parses and checks in one goroutine",
	"internal/dev/protogen":      "waits for compilers",
	"internal/dev/archtest":      "reads files; ran as its own step",
}

// longest packages begin first: they mostly wait, and in the end there would be nothing left to run beside them.
var longest = []string{"./internal/node/vold", "./internal/node/clusterd", "./internal/group/agents/postgres",
	"./internal/group/agents/guest", "./internal/group/agents/external"}

var machine stalls

func main() {
	only := flag.String("only", "", "run these steps only (comma-separated)")
	all := flag.Bool("all", false, "also test the packages, on booted systems, and in virtual machines")
	simTime := flag.Duration("sim", 30*time.Second, "how long explore looks for a failing seed")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	machine.watch(ctx)

	chosen, err := choose(steps(*simTime), *only, *all)
	switch {
	case err != nil:
		fmt.Fprintln(os.Stderr, "testrun:", err)
		os.Exit(2)
	case *only != "":
	case *all:
		fmt.Println("All steps take about 40 minutes on two cores.")
	default:
		fmt.Println("All steps take about 20 minutes on two cores. make lint is the quick part.")
	}
	// With the race detector every process sleeps a second before it exits, and tests start many.
	_ = os.Setenv("GORACE", "atexit_sleep_ms=0 "+os.Getenv("GORACE"))
	if !run(ctx, chosen) {
		os.Exit(1)
	}
}

func steps(simTime time.Duration) []step {
	installtest := func(args ...string) func(context.Context) error {
		flags := append([]string{"-count=1", "-tags=machines"}, args...)
		return test(append(flags, "./internal/dev/installtest")...)
	}
	cores := slices.DeleteFunc(existing(plain), func(p string) bool { return p == "./internal/dev/archtest" })
	return []step{
		{name: "needs", run: func(ctx context.Context) error { return install(ctx, programs) }},
		{name: "npm", run: consolePackages},
		{name: "postgresql", run: provideNewestPostgres},
		{name: "images", when: withAll, run: together(
			tool("build", "./..."),
			tool("run", "./internal/dev/vmtest", "-fetch"),
			installtest("-run=^TestImage$"),
		)},
		{name: "rules", run: test("-count=1", "./internal/dev/archtest")},
		// These tags only add files.
		{name: "vet", run: tool("vet", "-tags=vm,machines,speed,actions,long", "./...")},

		{name: "staticcheck", beside: true, run: tool("tool", "staticcheck", "-tags=long,actions", "./...")},
		{name: "packages", beside: true, when: withAll, run: installtest("-timeout=40m", "-run=^TestBuild")},
		{name: "cores", beside: true, run: test(append([]string{"-timeout=40m"}, cores...)...)},
		{name: "models", beside: true, run: models},
		{name: "sim", beside: true, run: tool("run", "./internal/dev/sim/simrun", "-first", "1", "-seeds", "48")},

		{name: "tests", run: raced},
		{name: "alone", run: test(append([]string{"-count=1", "-p=1", "-timeout=45m"}, existing(alone)...)...)},
		{name: "install", when: withAll,
			run: installtest("-timeout=20m", "-parallel=4",
				"-skip=^TestBuild|^TestReboots|^TestAppArmor|^TestArm64|^TestDatabase$|^TestRecipes")},
		{name: "vm", when: withAll, run: tool("run", "./internal/dev/vmtest")},

		{name: "peers", when: ifNamed, run: func(ctx context.Context) error { return install(ctx, peers) }},
		{name: "emulator", when: ifNamed, run: func(ctx context.Context) error { return install(ctx, emulator) }},
		{name: "explore", when: ifNamed, run: func(ctx context.Context) error { return explore(ctx, simTime) }},
	}
}

// tool runs the go command for something other than tests.
func tool(args ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		cmd := program(ctx, "go", args...)
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), rareCollections...), os.Stdout, os.Stderr
		return cmd.Run()
	}
}

func test(args ...string) func(context.Context) error {
	return func(ctx context.Context) error { return goTest(ctx, args...) }
}

func together(all ...func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		failed := make([]error, len(all))
		var running sync.WaitGroup
		for i, one := range all {
			running.Go(func() { failed[i] = one(ctx) })
		}
		running.Wait()
		return errors.Join(failed...)
	}
}

// raced runs all packages but those of alone and plain, with the race detector.
func raced(ctx context.Context) error {
	out, err := exec.CommandContext(ctx, "go", "list", "./...").Output()
	if err != nil {
		return fmt.Errorf("go list: %w", err)
	}
	// The tests wait more than they compute, so there is one more of them than there are processors.
	args := append([]string{"-race", "-timeout=20m", fmt.Sprintf("-p=%d", runtime.GOMAXPROCS(0)+1)}, longest...)
	if os.Geteuid() == 0 {
		// A new mount namespace copies all mounts, and so would keep the devices of another package's test in use.
		args = append([]string{"-exec=unshare --mount --propagation private"}, args...)
	}
	for _, name := range strings.Fields(string(out)) {
		dir := strings.TrimPrefix(name, "github.com/holdfast-ha/holdfast/")
		if alone[dir] == "" && plain[dir] == "" && !slices.Contains(longest, "./"+dir) {
			args = append(args, "./"+dir)
		}
	}
	return goTest(ctx, args...)
}

// explore runs the property tests and the simulator with seeds that nobody has seen.
func explore(ctx context.Context, simTime time.Duration) error {
	const format = "{{.ImportPath}} {{.TestImports}} {{.XTestImports}}"
	out, err := exec.CommandContext(ctx, "go", "list", "-f", format, "./...").Output()
	if err != nil {
		return fmt.Errorf("go list: %w", err)
	}
	args := []string{"-count=1", "-timeout=30m"}
	for line := range strings.Lines(string(out)) {
		if name, imports, _ := strings.Cut(line, " "); strings.Contains(imports, "/internal/dev/fixedseed") {
			args = append(args, name)
		}
	}
	return errors.Join(
		goTest(ctx, append(args, "-args", "-rapid.seed=0", "-rapid.checks", "2000")...),
		tool("run", "./internal/dev/sim/simrun", "-k", "-for", simTime.String())(ctx),
		tool("run", "./internal/dev/sim/simrun", "-volumes", "-k", "-for", simTime.String())(ctx),
	)
}

// existing package directories of a table, sorted.
func existing(table map[string]string) []string {
	var dirs []string
	for dir := range table {
		if _, err := os.Stat(dir); err == nil {
			dirs = append(dirs, "./"+dir)
		}
	}
	slices.Sort(dirs)
	return dirs
}
