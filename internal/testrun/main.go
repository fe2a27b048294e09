// Command testrun runs everything that a change must pass, in this order:
//
//	needs        as root: Debian packages that the tests use are there, or get installed
//	rules        internal/archtest: floors, pure cores, format, links
//	vet          go vet
//	staticcheck  the tool of this module
//	tests        all packages with the race detector
//	models       the protocol models of models/, all their states, and that broken variants are found out
//	alone        packages whose tests run real clusters and measure time: one at a time, nothing beside them
//	sim          the same seeds of the simulator each time, as many as half a minute allows, on all cores
//
// and, only if they are asked for,
//
//	peers        Debian packages of what benches compare with
//	explore      fresh seeds for the property tests and the simulator: what they find was there before
//	             the change, and becomes a test of its own
//
// If needs fails, nothing else runs. Other steps run even after one has failed; the last lines say which did. A
// test that was skipped is a failure for root, who can run them all. One that has
// failed while the machine itself stood still is run again by itself.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"time"
)

// alone are packages that need the machine for themselves, with the reason.
var alone = map[string]string{
	"internal/lab": "its nodes are real processes with real timers; a compiler beside them looks like a slow machine",
}

// plain are packages that gain nothing from the race detector, which makes
// them several times slower.
var plain = map[string]string{
	"internal/sim":               "one goroutine by design (rule A2 of internal/archtest)",
	"internal/sim/volumes":       "one goroutine, like the simulator that it lives in",
	"internal/cluster/witness":   "one goroutine by design, like the simulator",
	"internal/group/planner":     "a function of one goroutine (rule A2)",
	"internal/volume/target":     "one goroutine by design (rule A2)",
	"internal/volume/snapshot":   "one goroutine by design (rule A2)",
	"internal/volume/manager":    "one fiber runs at a time (rule A2); the tests of vold race it",
	"internal/volume/diskgroup":  "one goroutine by design (rule A2)",
	"internal/cluster/guard":     "one goroutine by design (rule A2)",
	"internal/cluster/state":     "one goroutine by design (rule A2)",
	"internal/cluster/consensus": "one goroutine by design (rule A2)",
	"internal/cluster/lockdisk":  "one goroutine by design (rule A2)",
	"internal/group/agent":       "one goroutine by design (rule A2)",
	"internal/node/engine":       "one goroutine by design (rule A2)",
	"internal/notify":            "one goroutine by design (rule A2)",
	"internal/volume/layout":     "one goroutine by design (rule A2)",
	"internal/config":            "parses and checks in one goroutine",
	"internal/protogen":          "waits for compilers",
	"internal/node/attach":       "its daemons get little memory: the detector alone needs more",
	"internal/archtest":          "reads files; ran as its own step",
}

// longest packages begin first: they mostly wait, and in the end there would be nothing left to run beside them.
var longest = []string{"./internal/node/vold", "./internal/node/clusterd"}

var machine stalls

type step struct {
	name string
	run  func(ctx context.Context) error
}

func main() {
	only := flag.String("only", "", "run these steps only (comma-separated)")
	simTime := flag.Duration("sim", 30*time.Second, "how long the simulator looks for a failing seed")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	machine.watch(ctx)

	steps := []step{
		{"needs", func(ctx context.Context) error { return install(ctx, programs) }},
		{"rules", func(ctx context.Context) error { return goTest(ctx, "-count=1", "./internal/archtest") }},
		{"vet", command("go", "vet", "./...")},
		{"staticcheck", command("go", "tool", "staticcheck", "./...")},
		{"tests", tests},
		{"models", models},
		{"alone", func(ctx context.Context) error {
			return goTest(ctx, append([]string{"-count=1", "-p=1", "-timeout=15m"}, existing(alone)...)...)
		}},
		{"sim", command("go", "run", "./internal/sim/simrun", "-first", "1", "-for", simTime.String())},
	}
	if *only != "" {
		steps = append(steps, step{"peers", func(ctx context.Context) error { return install(ctx, peers) }},
			step{"explore", func(ctx context.Context) error { return explore(ctx, *simTime) }})
		want := strings.Split(*only, ",")
		for _, name := range want {
			if !slices.ContainsFunc(steps, func(s step) bool { return s.name == name }) {
				fmt.Fprintf(os.Stderr, "testrun: no step %q; there are needs, rules, vet, staticcheck, tests, models, alone, sim, peers and explore\n", name)
				os.Exit(2)
			}
		}
		steps = slices.DeleteFunc(steps, func(s step) bool { return !slices.Contains(want, s.name) })
	} else {
		fmt.Println("All steps take about 20 minutes on two cores. make lint is the quick part.")
	}
	// With the race detector every process sleeps a second before it exits, and tests start many.
	_ = os.Setenv("GORACE", "atexit_sleep_ms=0 "+os.Getenv("GORACE"))
	if !run(ctx, steps) {
		os.Exit(1)
	}
}

// run runs steps, prints a summary, and says whether all have passed.
func run(ctx context.Context, steps []step) bool {
	var summary []string
	failed, begin := false, time.Now()
	for i, s := range steps {
		fmt.Printf("== %s (step %d of %d, after %v)\n", s.name, i+1, len(steps), time.Since(begin).Round(time.Second))
		start := time.Now()
		err := s.run(ctx)
		took := time.Since(start).Round(100 * time.Millisecond)
		stood := ""
		if d := machine.longest(start, time.Now()); d >= stallLong {
			stood = fmt.Sprintf("; this machine stood still for %v", d.Round(time.Millisecond))
		}
		if err != nil {
			failed = true
			fmt.Printf("%v\n", err)
			summary = append(summary, fmt.Sprintf("FAIL %-12s %8s%s", s.name, took, stood))
		} else {
			summary = append(summary, fmt.Sprintf("ok   %-12s %8s%s", s.name, took, stood))
		}
		if ctx.Err() != nil || err != nil && s.name == "needs" {
			failed = true
			break
		}
	}
	fmt.Printf("\n%s\n     %-12s %8s\n", strings.Join(summary, "\n"), "total", time.Since(begin).Round(time.Second))
	return !failed
}

func command(name string, args ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		cmd := exec.CommandContext(ctx, name, args...)
		cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
		return cmd.Run()
	}
}

// tests runs all packages but those of alone: with the race detector where it
// can find something.
func tests(ctx context.Context) error {
	out, err := exec.CommandContext(ctx, "go", "list", "./...").Output()
	if err != nil {
		return fmt.Errorf("go list: %w", err)
	}
	raced := slices.Clone(longest)
	for _, name := range strings.Fields(string(out)) {
		dir := strings.TrimPrefix(name, "github.com/holdfast-ha/holdfast/")
		if alone[dir] == "" && plain[dir] == "" && !slices.Contains(longest, "./"+dir) {
			raced = append(raced, "./"+dir)
		}
	}
	rest := slices.DeleteFunc(existing(plain), func(p string) bool { return p == "./internal/archtest" })
	return errors.Join(
		goTest(ctx, append([]string{"-race", "-timeout=20m"}, raced...)...),
		goTest(ctx, append([]string{"-timeout=10m"}, rest...)...),
	)
}

// explore runs the property tests and the simulator with seeds that nobody has seen.
func explore(ctx context.Context, simTime time.Duration) error {
	out, err := exec.CommandContext(ctx, "go", "list", "-f", "{{.ImportPath}} {{.TestImports}} {{.XTestImports}}", "./...").Output()
	if err != nil {
		return fmt.Errorf("go list: %w", err)
	}
	args := []string{"-count=1", "-timeout=30m"}
	for line := range strings.Lines(string(out)) {
		if name, imports, _ := strings.Cut(line, " "); strings.Contains(imports, "/internal/fixedseed") {
			args = append(args, name)
		}
	}
	return errors.Join(
		goTest(ctx, append(args, "-args", "-rapid.seed=0", "-rapid.checks", "2000")...),
		command("go", "run", "./internal/sim/simrun", "-k", "-for", simTime.String())(ctx),
		command("go", "run", "./internal/sim/simrun", "-volumes", "-k", "-for", simTime.String())(ctx),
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
