package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

// An event is one line of test2json.
type event struct {
	Time    time.Time
	Action  string
	Package string
	Test    string
	Output  string
	Elapsed float64
}

// A tally is what a run of tests came to.
type tally struct {
	passed, failed, skipped []string // "package: test"; a package without a test name: the package itself
	// timed are the failed tests against which nothing speaks but their time.
	timed []failure
	took  []timing // of the tests that have passed, without their subtests
	// causes has an excerpt of what each failed test has said.
	causes map[string]string
	// processor is the time that the processes have computed.
	processor time.Duration
	// rest is what a program has printed outside of its tests.
	rest string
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

func newTally() *tally { return &tally{causes: map[string]string{}} }

func (t *tally) fail(name, cause string) {
	t.failed = append(t.failed, name)
	t.causes[name] = cause
}

// add the results of another process.
func (t *tally) add(more *tally) {
	t.passed = append(t.passed, more.passed...)
	t.failed = append(t.failed, more.failed...)
	t.skipped = append(t.skipped, more.skipped...)
	t.took = append(t.took, more.took...)
	t.processor += more.processor
	maps.Copy(t.causes, more.causes)
}

// dropPackages takes those packages out of the failures that have a failed test, so that each failure counts once.
func (t *tally) dropPackages() {
	all := slices.Clone(t.failed)
	t.failed = slices.DeleteFunc(t.failed, func(name string) bool {
		return slices.ContainsFunc(all, func(other string) bool { return strings.HasPrefix(other, name+": ") })
	})
}

func (t *tally) word() string {
	if len(t.failed) > 0 {
		return "FAIL"
	}
	return "ok"
}

func (t *tally) counts() string {
	text := fmt.Sprintf("%d passed", len(t.passed))
	if len(t.skipped) > 0 {
		text += fmt.Sprintf(", %d skipped", len(t.skipped))
	}
	return text + fmt.Sprintf(", %.1fs of processor time", t.processor.Seconds())
}

// slowTest is the time from which a test is worth a look when the whole run takes too long.
const slowTest = 20 * time.Second

// printSlow names the slow tests, the slowest first.
func (t *tally) printSlow(out io.Writer) {
	slices.SortFunc(t.took, func(a, b timing) int { return cmp.Compare(b.seconds, a.seconds) })
	for _, one := range t.took {
		if one.seconds >= slowTest.Seconds() {
			fmt.Fprintf(out, "slow  %s %.0fs\n", one.test, one.seconds)
		}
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

var errNoTest = errors.New("no test ran")

func (t *tally) verdict(root bool) error {
	switch {
	case len(t.failed) > 0:
		return fmt.Errorf("%d failed:\n  %s", len(t.failed), strings.Join(t.failuresWithCauses(), "\n  "))
	case len(t.skipped) > 0 && root:
		return fmt.Errorf("%d skipped, and as root all must run:\n  %s", len(t.skipped), strings.Join(t.skipped, "\n  "))
	case len(t.passed) == 0:
		return errNoTest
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

// excerpt of a test's messages, with a line break before each line. The first is the likeliest cause, and gets the
// most room. But go test does not mark errors, and a test may have named its steps before it failed.
func excerpt(said string) string {
	const mostMessages, headLines, tailLinesOfFirst = 20, 2, 10
	said, _, _ = strings.Cut(said, "--- FAIL")
	starts := append(messageStart.FindAllStringIndex(said, -1), []int{len(said)})
	text := ""
	tailLines := tailLinesOfFirst
	for i := range min(len(starts)-1, mostMessages) {
		message := said[starts[i][0]:starts[i+1][0]]
		lines := strings.Split(strings.TrimRight(message, " \n"), "\n")
		if len(lines) > headLines+tailLines {
			lines = slices.Replace(lines, headLines, len(lines)-tailLines, "        ...")
		}
		text += "\n" + strings.Join(lines, "\n")
		tailLines = 0
	}
	return text
}

// A reader follows the events of a test program.
type reader struct {
	*tally
	out     io.Writer
	verbose bool
	said    map[string]*strings.Builder // by package and test, until it ends
	began   map[string]time.Time
	harmed  map[string]bool // tests with a subtest that no slow machine excuses
}

// read counts the events of a test program. It prints what failed tests have said, or everything if verbose.
func read(in io.Reader, out io.Writer, verbose bool) (*tally, error) {
	r := &reader{tally: newTally(), out: out, verbose: verbose,
		said: map[string]*strings.Builder{}, began: map[string]time.Time{}, harmed: map[string]bool{}}
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var e event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			return r.tally, fmt.Errorf("test2json has printed %q: %w", lines.Text(), err)
		}
		r.take(e)
	}
	// A program that dies or reaches its time limit ends none of the tests that were running.
	for _, name := range slices.Sorted(maps.Keys(r.began)) {
		r.show(name)
		r.fail(name, ": it has not ended")
	}
	for _, text := range r.said {
		r.rest += text.String()
	}
	return r.tally, lines.Err()
}

func (r *reader) take(e event) {
	name := e.Package
	if e.Test != "" {
		name += ": " + e.Test
	}
	switch {
	case e.Action == "run":
		r.began[name] = e.Time
	case e.Action == "output":
		if r.said[name] == nil {
			r.said[name] = &strings.Builder{}
		}
		r.said[name].WriteString(e.Output)
		if r.verbose {
			fmt.Fprint(r.out, e.Output)
		}
	case e.Action == "fail":
		r.failure(e, name)
	case e.Test == "":
	case e.Action == "pass":
		r.forget(name)
		r.passed = append(r.passed, name)
		if !strings.Contains(e.Test, "/") {
			r.took = append(r.took, timing{test{e.Package, e.Test}.String(), e.Elapsed})
		}
	case e.Action == "skip":
		r.forget(name)
		r.skipped = append(r.skipped, name)
	}
}

func (r *reader) failure(e event, name string) {
	began := r.began[name]
	text := r.show(name)
	// A parent that has said nothing of its own has failed by its subtests.
	bySubtests := !ownLine.MatchString(text) && slices.ContainsFunc(r.failed, func(failed string) bool {
		return strings.HasPrefix(failed, name+"/")
	})
	top, _, isSubtest := strings.Cut(e.Test, "/")
	whole := e.Package + ": " + top
	r.harmed[whole] = r.harmed[whole] || !bySubtests && !excusable(text)
	if e.Test != "" && !isSubtest && !r.harmed[name] {
		r.timed = append(r.timed, failure{e.Package, e.Test, began, e.Time})
	}
	r.fail(name, excerpt(text))
}

// show what a test that has ended has said, and return it.
func (r *reader) show(name string) (text string) {
	if said := r.said[name]; said != nil {
		text = said.String()
	}
	if text != "" && !r.verbose {
		fmt.Fprintf(r.out, "%s\n", strings.TrimRight(text, "\n"))
	}
	r.forget(name)
	return text
}

func (r *reader) forget(name string) {
	delete(r.said, name)
	delete(r.began, name)
}
