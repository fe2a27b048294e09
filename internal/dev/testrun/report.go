package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"
)

type verdict string

const (
	ok      verdict = "ok"
	failed  verdict = "FAIL"
	leftOut verdict = "left out"
	notRun  verdict = "NOT RUN"
)

// A result is what has come of a suite.
type result struct {
	suite   suite
	verdict verdict
	note    string
	err     error
	// began is zero unless it has run now.
	began time.Time
	took  time.Duration
	// tests is nil unless Go tests have run.
	tests *tally
}

// report prints why suites have failed, and then the table of a run. It says whether the run has passed.
func report(out io.Writer, all []result) (passed bool) {
	sum, verdicts := newTally(), map[verdict]int{}
	for _, r := range all {
		verdicts[r.verdict]++
		if r.tests != nil {
			sum.add(r.tests)
		}
		if r.verdict == failed {
			fmt.Fprintf(out, "\n%s: %v\n", r.suite.name, r.err)
		}
	}
	if len(sum.skipped) > 0 {
		fmt.Fprintf(out, "\nThese tests were skipped:\n  %s\n", strings.Join(sum.skipped, "\n  "))
	}
	fmt.Fprintln(out)
	printTable(out, all)
	if n := reruns.Load(); n > 0 {
		fmt.Fprintf(out, "Tests that timed out while this machine stood still, and passed in a second run: %d\n", n)
	}
	if n := verdicts[leftOut]; n > 0 {
		fmt.Fprintf(out, "%d of %d suites were left out, and prove nothing.\n", n, len(all))
	}
	if tests := len(sum.passed) + len(sum.failed); tests > 0 {
		fmt.Fprintf(out, "tests: %d passed, %d failed, %d skipped\n",
			len(sum.passed), len(sum.failed), len(sum.skipped))
	}
	return verdicts[failed]+verdicts[notRun] == 0 && verdicts[ok] > 0
}

func printTable(out io.Writer, all []result) {
	var first, last time.Time
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "RESULT\tSUITE\tAREA\tTESTS\tTIME\tNOTE")
	for _, r := range all {
		tests, took := "-", "-"
		if r.tests != nil {
			tests = fmt.Sprint(len(r.tests.passed))
		}
		if r.took > 0 {
			took = r.took.Round(time.Second).String()
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\t%s\n", r.verdict, r.suite.name, r.suite.area, tests, took, r.note)
		if r.began.IsZero() {
			continue
		}
		if first.IsZero() || r.began.Before(first) {
			first = r.began
		}
		if end := r.began.Add(r.took); end.After(last) {
			last = end
		}
	}
	fmt.Fprintf(table, "\ttotal\t\t\t%v\t\n", last.Sub(first).Round(time.Second))
	_ = table.Flush() // the verdict does not depend on it
}
