package fscompare

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// FC1
func TestDifferencesAreInTheManual(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/cluster-fs.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "## What differs from a local file system")
	for name, d := range differences {
		if !strings.Contains(table, d.quote) {
			t.Errorf("%s is tolerated, but the manual's table does not say %q", name, d.quote)
		}
	}
}

// drawn returns the calls of some seeds, as if each had succeeded.
func drawn() (calls []Call) {
	for seed := range uint64(200) {
		g := newGenerator(seed)
		for range callsOfASeed {
			c := g.next()
			g.learn(c)
			calls = append(calls, c)
		}
	}
	return calls
}

func TestEachOperationIsDrawn(t *testing.T) {
	calls := drawn()
	for name, op := range operationsByName {
		if op.weight > 0 && !slices.ContainsFunc(calls, func(c Call) bool { return c.Op == name }) {
			t.Errorf("%s is never drawn", name)
		}
	}
}

// FC4
func TestNoPathLeadsOutside(t *testing.T) {
	for _, c := range drawn() {
		if line := c.String(); strings.Contains(line, " /") || strings.Contains(line, "..") {
			t.Fatal(line)
		}
	}
}

func TestFailuresCanBeReplayed(t *testing.T) {
	calls := drawn()
	failure := Failure{calls: calls, results: make([]string, len(calls)), want: "two\nlines"}
	parsed, err := Parse(failure.String())
	if err != nil || !slices.EqualFunc(parsed, calls, func(a, b Call) bool { return a.String() == b.String() }) {
		t.Errorf("%d calls are read as %d others: %v", len(calls), len(parsed), err)
	}
	for _, line := range []string{"p0", "p4 root getcwd", "p0 eve getcwd", "p0 root fly", "p0 root close"} {
		if _, err := Parse(line); err == nil {
			t.Errorf("%q is accepted", line)
		}
	}
}
