package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
)

// A size says which command runs a suite.
type size string

const (
	quick   size = "quick"
	system  size = "system"
	release size = "release"
	// tool is no size of test. It runs only if -only names it.
	tool size = "tool"
)

// An action is what a suite does.
type action = func(context.Context) error

// A suite is one row of the table with which a run ends.
type suite struct {
	name string
	size size
	area string
	// about says what it proves.
	about string

	// needs are installed before anything runs.
	needs []need
	// root: it is left out without root.
	root bool
	// lacks says why it can't run, if that is so. Nil: it can.
	lacks func() string
	// beside: it only computes. It begins in its turn, or when the previous such suite has ended, and the suites
	// after it do not wait.
	beside bool
	// vital: if it fails, no later suite begins.
	vital bool

	// The actions run first, and then the tests, if there are any.
	actions []action
	tests   *goTests
	// machines of internal/dev/vmtest that it boots, after the actions.
	machines []string
}

// leftOut says why the suite can't run here. Empty: it can.
func (s *suite) leftOut() string {
	isRoot := os.Geteuid() == 0
	if s.root && !isRoot {
		return "it needs root"
	}
	if lacking := missing(s.needs); len(lacking) > 0 && !isRoot {
		return "as root, run: " + strings.Join(installCommand(lacking), " ")
	}
	if s.lacks != nil {
		return s.lacks()
	}
	return ""
}

// run the suite. The tally is nil if no Go tests have run.
func (s *suite) run(ctx context.Context) (*tally, error) {
	for _, do := range s.actions {
		if err := do(ctx); err != nil {
			return nil, err
		}
	}
	if len(s.machines) > 0 {
		return nil, goTool("run", "./internal/dev/vmtest", "-limit=45m", "-only="+strings.Join(s.machines, ","))(ctx)
	}
	if s.tests == nil {
		return nil, nil
	}
	return s.tests.run(ctx)
}

// choose the suites of a size, or those that only names. A release has the suites of all sizes.
func choose(all []suite, what, only string) ([]suite, error) {
	sizes, known := map[string][]size{
		"quick": {quick}, "system": {system}, "release": {quick, system, release}, "": {quick, system, release, tool},
	}[what]
	if !known {
		return nil, fmt.Errorf("there is no size %q; there are quick, system and release", what)
	}
	all = slices.DeleteFunc(all, func(s suite) bool { return !slices.Contains(sizes, s.size) })
	if only == "" {
		return all, nil
	}
	var names, areas []string
	for _, s := range all {
		names = append(names, s.name)
		if s.area != "" && !slices.Contains(areas, s.area) {
			areas = append(areas, s.area)
		}
	}
	wanted := strings.FieldsFunc(strings.ToLower(only), func(r rune) bool { return r == ',' || r == ' ' })
	if len(wanted) == 0 {
		wanted = []string{only}
	}
	for _, name := range wanted {
		if !slices.Contains(names, name) && !slices.Contains(areas, name) {
			return nil, fmt.Errorf("there is no suite or area %q. The areas are %s; make test-list shows the suites",
				name, strings.Join(areas, ", "))
		}
	}
	return slices.DeleteFunc(all, func(s suite) bool {
		return !slices.Contains(wanted, s.name) && !slices.Contains(wanted, s.area)
	}), nil
}

// list prints a table of the suites.
func list(out io.Writer, all []suite) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "SUITE\tSIZE\tAREA\tABOUT")
	for _, s := range all {
		if s.size != tool {
			fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", s.name, s.size, s.area, s.about)
		}
	}
	return table.Flush()
}

// needsOf the suites that will run.
func needsOf(chosen []suite, passed *journal) (all []need) {
	for _, s := range chosen {
		if _, done := passed.has(s.name); !done {
			all = append(all, s.needs...)
		}
	}
	return all
}
