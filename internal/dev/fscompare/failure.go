package fscompare

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Failure is a sequence whose results differ.
type Failure struct {
	// At is the first call that shows it.
	At        Call
	want, got string
	calls     []Call
	// results are those on XFS.
	results []string
}

// String is a text that Parse reads.
func (f *Failure) String() string {
	var b strings.Builder
	for i, c := range f.calls {
		fmt.Fprintf(&b, "%-60v # %.50s\n", c, f.results[i])
	}
	fmt.Fprintf(&b, "# the results of %q differ\n", f.At)
	fmt.Fprintf(&b, "#   XFS:     %s\n", linesOnlyIn(f.want, f.got))
	fmt.Fprintf(&b, "#   cluster: %s\n", linesOnlyIn(f.got, f.want))
	return b.String()
}

func linesOnlyIn(text, other string) string {
	others := strings.Split(other, "\n")
	lines := strings.Split(text, "\n")
	lines = slices.DeleteFunc(lines, func(line string) bool { return slices.Contains(others, line) })
	return strings.Join(lines, "; ")
}

// Shorten leaves out ever smaller runs of calls, as long as the same operation fails and there is time.
func (c *Comparison) Shorten(f *Failure, limit time.Duration) *Failure {
	c.lagLimit = longestLag / 2 // each try that fails by it waits that long
	defer func() { c.lagLimit = longestLag }()
	began := time.Now()
	for size := max(1, len(f.calls)/2); size > 0; size /= 2 {
		for end := len(f.calls); end > 0; end = min(end-size, len(f.calls)) {
			if time.Since(began) > limit || c.Broken() != nil {
				return f
			}
			shorter := c.Replay(slices.Concat(f.calls[:max(0, end-size)], f.calls[end:]))
			if shorter != nil && shorter.At.Op == f.At.Op {
				f = shorter
			}
		}
	}
	return f
}
