package main

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// An event is one line of go test -json.
type event struct {
	Time       time.Time
	Action     string
	Package    string
	ImportPath string
	Test       string
	Output     string
	Elapsed    float64
}

// A tally is what a run of go test came to.
type tally struct {
	passed, failed, skipped []string // "package: test"; a package without a test name: the package itself
	// timed out of failed: tests that nothing but their time speaks against. What is left of a package is its own failure.
	timed []failure
	took  []timing // of the tests that have passed, without their subtests
	// causes has an excerpt of what each failed test has said first.
	causes map[string]string
}

type timing struct {
	test    string
	seconds float64
}

type failure struct {
	pkg, test string
	from, to  time.Time
}

// unsafe is what no slow machine excuses, even after a time-out: lost data, a service that runs twice, and what Go
// says.
var unsafe = []string{"UNSAFE: ", "acknowledged commits", "DATA RACE", "panic: "}

// excusable says whether a test has failed by nothing but a wait that it has marked as a time-out.
func excusable(said string) bool {
	harms := slices.ContainsFunc(unsafe, func(s string) bool { return strings.Contains(said, s) })
	return strings.Contains(said, testkit.TimeoutMark) && !harms
}

// ownLine finds a line that does not come from go test itself.
var ownLine = regexp.MustCompile(`(?m)^ *[^-= \n]`)

// reruns counts the tests that have passed only in a second run.
var reruns atomic.Int32

// goTest runs go test with args, prints a line per package and all that failed
// tests said, and fails when a test failed or, as root, was skipped.
func goTest(ctx context.Context, args ...string) error {
	if last := args[len(args)-1]; strings.HasPrefix(last, "-") {
		return nil // no packages
	}
	// vet is a step of its own. Compilers yield to tests that are running already.
	args = append([]string{"-vet=off", "-toolexec=env " + strings.Join(rareCollections, " ") + " nice"}, args...)
	cmd := program(ctx, "go", append([]string{"test", "-json"}, args...)...)
	cmd.Stderr = os.Stderr
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	t, readErr := read(pipe, os.Stdout)
	if err := cmd.Wait(); err != nil && len(t.failed) == 0 {
		return fmt.Errorf("go test: %w", err)
	}
	if readErr != nil {
		return readErr
	}
	t.printSlow(os.Stdout)
	t.again(ctx, os.Stdout, args)
	return t.verdict(os.Geteuid() == 0)
}

// printSlow names the tests that are worth a look when the whole run takes too long, the slowest first.
func (t *tally) printSlow(out io.Writer) {
	const slowSeconds = 20
	slices.SortFunc(t.took, func(a, b timing) int { return cmp.Compare(b.seconds, a.seconds) })
	for _, one := range t.took {
		if one.seconds >= slowSeconds {
			fmt.Fprintf(out, "slow  %s %.0fs\n", one.test, one.seconds)
		}
	}
}

// again runs tests that have timed out while this machine stood still, by themselves. That run counts.
func (t *tally) again(ctx context.Context, out io.Writer, args []string) {
	flags := args[:slices.IndexFunc(args, func(a string) bool { return !strings.HasPrefix(a, "-") })]
	for _, f := range t.timed {
		stood := machine.longest(f.from, f.to)
		if stood < stallLong || ctx.Err() != nil {
			continue
		}
		fmt.Fprintf(out, "%s timed out while this machine stood still for %v: again, by itself\n",
			f.test, stood.Round(time.Millisecond))
		which := []string{"-count=1", "-run", "^" + f.test + "$", f.pkg}
		cmd := program(ctx, "go", slices.Concat([]string{"test"}, flags, which)...)
		said, err := cmd.CombinedOutput()
		if err != nil {
			fmt.Fprintf(out, "%s\n", said)
			continue
		}
		reruns.Add(1)
		t.forgive(f)
	}
}

// forgive a test, and its package if nothing else has failed there.
func (t *tally) forgive(f failure) {
	t.passed = append(t.passed, f.pkg+": "+f.test)
	t.failed = slices.DeleteFunc(t.failed, func(name string) bool {
		return name == f.pkg+": "+f.test || strings.HasPrefix(name, f.pkg+": "+f.test+"/")
	})
	if !slices.ContainsFunc(t.failed, func(name string) bool { return strings.HasPrefix(name, f.pkg+": ") }) {
		t.failed = slices.DeleteFunc(t.failed, func(name string) bool { return name == f.pkg })
	}
}

func (t *tally) verdict(root bool) error {
	switch {
	case len(t.failed) > 0:
		return fmt.Errorf("%d failed:\n  %s", len(t.failed), strings.Join(t.failuresWithCauses(), "\n  "))
	case len(t.skipped) > 0 && root:
		return fmt.Errorf("%d skipped, and as root all must run:\n  %s", len(t.skipped), strings.Join(t.skipped, "\n  "))
	case len(t.passed) == 0:
		return fmt.Errorf("no test ran")
	}
	return nil
}

// failuresWithCauses repeats the causes, since a test's own output may bury them under the logs of its nodes.
func (t *tally) failuresWithCauses() []string {
	var all []string
	for _, name := range t.failed {
		all = append(all, name+t.causes[name])
	}
	return all
}

// messageStart finds the first line of what a test has logged or failed with.
var messageStart = regexp.MustCompile(`(?m)^ +\S+\.go:\d+: `)

// firstMessage of a test, with a line break before each line. Of a long one it keeps the beginning and the end.
func firstMessage(said string) string {
	const headLines, tailLines = 2, 10
	starts := messageStart.FindAllStringIndex(said, 2)
	if len(starts) == 0 {
		return ""
	}
	if len(starts) == 2 {
		said = said[:starts[1][0]]
	}
	message, _, _ := strings.Cut(said[starts[0][0]:], "--- FAIL")
	lines := strings.Split(strings.TrimRight(message, " \n"), "\n")
	if len(lines) > headLines+tailLines {
		lines = slices.Replace(lines, headLines, len(lines)-tailLines, "        ...")
	}
	return "\n" + strings.Join(lines, "\n")
}

// read follows go test -json and prints what a person wants to see of it.
func read(in io.Reader, out io.Writer) (tally, error) {
	t := tally{causes: map[string]string{}}
	said := map[string]*strings.Builder{} // by package and test, until it passes
	began := map[string]time.Time{}
	harmed := map[string]bool{} // tests with a subtest that no slow machine excuses
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var e event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			fmt.Fprintln(out, lines.Text()) // not from the test itself: a tool's complaint
			continue
		}
		if e.Package == "" {
			e.Package, _, _ = strings.Cut(e.ImportPath, " ")
		}
		name := e.Package
		if e.Test != "" {
			name += ": " + e.Test
		}
		top, _, sub := strings.Cut(e.Test, "/")
		whole := e.Package + ": " + top
		switch e.Action {
		case "run":
			began[name] = e.Time
		case "output", "build-output":
			b := said[name]
			if b == nil {
				b = &strings.Builder{}
				said[name] = b
			}
			b.WriteString(e.Output)
		case "pass", "skip":
			delete(said, name)
			switch {
			case e.Test == "" && e.Action == "pass":
				fmt.Fprintf(out, "ok    %s %.1fs\n", e.Package, e.Elapsed)
			case e.Test != "" && e.Action == "pass":
				t.passed = append(t.passed, name)
				if !sub {
					t.took = append(t.took, timing{path.Base(e.Package) + "." + e.Test, e.Elapsed})
				}
			case e.Test != "":
				t.skipped = append(t.skipped, name)
			}
		case "fail", "build-fail":
			text := ""
			if b := said[name]; b != nil {
				text = b.String()
				fmt.Fprintf(out, "%s\n", strings.TrimRight(text, "\n"))
				delete(said, name)
			}
			t.causes[name] = firstMessage(text)
			// A parent that has said nothing of its own has failed by its subtests.
			bySubtests := !ownLine.MatchString(text) && slices.ContainsFunc(t.failed, func(failed string) bool {
				return strings.HasPrefix(failed, name+"/")
			})
			harmed[whole] = harmed[whole] || !bySubtests && !excusable(text)
			if e.Test != "" && !sub && !harmed[name] {
				t.timed = append(t.timed, failure{e.Package, e.Test, began[name], e.Time})
			}
			if e.Test == "" {
				fmt.Fprintf(out, "FAIL  %s %.1fs\n", e.Package, e.Elapsed)
			}
			t.failed = append(t.failed, name)
		}
	}
	return t, lines.Err()
}
