//go:build linux

package main

import (
	"strings"
	"testing"
	"time"
)

// What a console must show for a machine to have passed.
func TestVerdict(t *testing.T) {
	passes := &machine{name: "passes"}
	resets := &machine{name: "resets", reset: true, console: "softdog: bite"}
	const pass, exit0, due, bite = "--- PASS: TestVMx (0.1s)", "vmtest: exit 0", "vmtest: the machine is to be reset within 4s", "[   20.1] softdog: bite"
	for _, c := range []struct {
		name  string
		m     *machine
		lines []string
		after time.Duration
		want  string
	}{
		{"passed", passes, []string{pass, exit0}, 0, ""},
		{"failed", passes, []string{"--- FAIL: TestVMx (0.1s)", "vmtest: exit 1"}, 0, `ended with status "1"`},
		{"skipped", passes, []string{pass, "    --- SKIP: TestVMx/a (0.1s)", exit0}, 0, "skipped"},
		{"nothing ran", passes, []string{exit0}, 0, "no test has run"},
		{"never ended", passes, []string{pass}, 0, `status ""`},
		{"panic", passes, []string{pass, "[ 1.0] Kernel panic - not syncing", exit0}, 0, "Kernel panic"},
		{"reset", resets, []string{due, bite}, 4 * time.Second, ""},
		{"reset by something else", resets, []string{due}, 4 * time.Second, "does not show"},
		{"reset too early", resets, []string{bite}, 0, "before it was due"},
		{"reset too late", resets, []string{due, bite}, 5 * time.Minute, "late"},
		{"not reset", resets, []string{due, bite, "vmtest: the machine was not reset", "vmtest: exit 1"}, time.Minute, "was not reset"},
		{"ended instead", resets, []string{due, bite, exit0}, 4 * time.Second, "should have been reset"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var con console
			start := time.Unix(0, 0)
			for _, l := range c.lines {
				con.line(l, start)
			}
			err := con.verdict(c.m, start.Add(c.after))
			if c.want == "" && err != nil || c.want != "" && (err == nil || !strings.Contains(err.Error(), c.want)) {
				t.Errorf("%v, want %q", err, c.want)
			}
		})
	}
}
