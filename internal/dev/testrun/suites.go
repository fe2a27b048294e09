package main

import (
	"context"
	"os"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"time"
)

// testTags are all the build tags of tests. They only add files.
const testTags = "vm,machines,long,actions,speed,seaweedfs"

const installDir = "internal/dev/installtest"

// suites in the order in which they begin.
func suites() []suite {
	return slices.Concat(quickSuites(), systemSuites(), releaseSuites(), tools())
}

// waiting is how many tests run at once that wait more than they compute.
var waiting = 2 * runtime.GOMAXPROCS(0)

// clusters is how many labs run at once. With more, their nodes would miss their leases.
var clusters = runtime.GOMAXPROCS(0) + 1

var (
	// holdfast is built once, however many suites need it.
	holdfast = once(buildHoldfast)
	npm      = once(consolePackages)
)

func quickSuites() []suite {
	return []suite{
		{
			name: "build", size: quick, area: "lint", about: "the tree compiles",
			vital: true, needs: forCompiling, actions: []action{goTool("build", "./...")},
		},
		{
			name: "rules", size: quick, area: "lint", about: "floors, pure cores, format and links",
			tests: &goTests{picks: isRule},
		},
		{
			name: "vet", size: quick, area: "lint", about: "go vet",
			beside: true, actions: []action{goTool("vet", "-tags="+testTags, "./...")},
		},
		{
			name: "staticcheck", size: quick, area: "lint", about: "staticcheck",
			beside: true, actions: []action{goTool("tool", "staticcheck", "-tags="+testTags, "./...")},
		},
		{
			name: "cores", size: quick, area: "code", about: "protocol cores and their simulators",
			beside: true, tests: &goTests{picks: isCore, limit: 40 * time.Minute},
		},
		{
			name: "units", size: quick, area: "code", about: "unit tests",
			tests: &goTests{picks: isUnit, atOnce: waiting},
		},
		{
			name: "drivers", size: quick, area: "code", about: "unit tests with real devices and other programs",
			needs: forDrivers, tests: &goTests{picks: isDriver, atOnce: waiting},
		},
		{
			name: "tour", size: quick, area: "code", about: "real clusters that touch every feature",
			root: true, needs: forTour, actions: []action{holdfast},
			tests: &goTests{picks: isTour, atOnce: clusters},
		},
	}
}

func systemSuites() []suite {
	isBuild := named(installDir, "TestBuildIsReproducible", "TestBuildInstallsTheFilesOfThePackages",
		"TestBuildExecutesNoTemplates", "TestBuildOfTheRelease", "TestImage")
	isInstall := named(installDir, "TestTenCommandsAreTen", "TestTenCommands", "TestUnattended", "TestThreeNodes",
		"TestUpgrade")
	return []suite{
		{
			name: "packages", size: system, area: "installation", about: "the .deb, .rpm and tar are reproducible",
			beside: true, root: true, needs: forSystem,
			tests: &goTests{build: build{tags: "machines"}, picks: isBuild, limit: 40 * time.Minute},
		},
		{
			name: "ansible-lint", size: system, area: "lint", about: "ansible-lint on the collection",
			beside: true, needs: forAnsibleLint, actions: []action{lintAnsible},
		},
		{
			name: "later", size: system, area: "code", about: "the longer simulations, and other projects' judges",
			beside: true, needs: forSystem, tests: &goTests{picks: isLaterPlain, limit: 40 * time.Minute},
		},
		{
			name: "fixed-seeds", size: system, area: "cluster", about: "the same simulated clusters each time",
			beside: true, actions: []action{simrun("-first=1", "-seeds=48")},
		},
		{
			name: "race", size: system, area: "code", about: "drivers of data and safety, under the race detector",
			root: true, needs: forSystem, actions: []action{buildPlainIod},
			tests: &goTests{build: build{race: true}, picks: isRaced, atOnce: waiting},
		},
		{
			name: "daemons", size: system, area: "code", about: "vold and the agents, with the programs that they run",
			root: true, needs: forSystem, actions: []action{provideNewestPostgres, fetchKernels},
			tests: &goTests{picks: isPlainDaemon, atOnce: waiting},
		},
		{
			name: "labs", size: system, area: "code", about: "real clusters, the manual's examples and the console",
			root: true, needs: forSystem, actions: []action{npm, holdfast, provideNewestPostgres, fetchKernels},
			tests: &goTests{picks: isLab, atOnce: clusters},
		},
		{
			name: "install", size: system, area: "installation", about: "set-up and an upgrade on booted systems",
			root: true, needs: forSystem,
			tests: &goTests{build: build{tags: "machines"}, picks: isInstall, flags: []string{"-test.parallel=4"}},
		},
		{
			name: "vm", size: system, area: "kernels", about: "block devices, reservations and a watchdog in QEMU",
			needs: forSystem, machines: []string{"devices", "reservations", "softdog"},
		},
	}
}

// tools prepare a machine for benchmarks.
func tools() []suite {
	return []suite{
		{name: "needs", size: tool, about: "the programs of all tests", needs: forSystem},
		{name: "npm", size: tool, about: "the packages of the console", actions: []action{npm}},
		{name: "peers", size: tool, about: "what benchmarks compare with", needs: peers},
	}
}

// fetchKernels before several tests would at once.
var fetchKernels = once(goTool("run", "./internal/dev/vmtest", "-fetch"))

// named picks tests of one package by their names.
func named(dir string, names ...string) func(test) bool {
	return func(t test) bool { return t.dir == dir && slices.Contains(names, t.name) }
}

func either(picks ...func(test) bool) func(test) bool {
	return func(t test) bool {
		return slices.ContainsFunc(picks, func(picks func(test) bool) bool { return picks(t) })
	}
}

// goTool runs the go command, and shows its output.
func goTool(args ...string) action {
	return func(ctx context.Context) error {
		cmd := program(ctx, "go", args...)
		cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), rareCollections...), os.Stdout, os.Stderr
		if cmd.SysProcAttr == nil { // go run passes no signal on to its program
			cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
			cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) }
		}
		return cmd.Run()
	}
}

func simrun(flags ...string) action {
	return goTool(append([]string{"run", "./internal/dev/sim/simrun"}, flags...)...)
}

// once repeats the result of an action's first run.
func once(do action) action {
	var first sync.Once
	var err error
	return func(ctx context.Context) error {
		first.Do(func() { err = do(ctx) })
		return err
	}
}
