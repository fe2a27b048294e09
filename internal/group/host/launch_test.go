package host

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/base/printable"
)

// Messages stand in tables: however much a program prints, they are one line, and have the last thing that it said.
func TestWhatProgramsSayLast(t *testing.T) {
	trace := strings.Repeat("\tat com.example.Store.open(Store.java:1)\n", 100)
	long := strings.Repeat("é", 400)
	for _, c := range []struct{ printed, want string }{
		{"", ""},
		{" \n\n", ""},
		{"one\r\n\n  two \n", "one; two"},
		{"\x1b[1;31mERROR\x1b[0m no space left", "ERROR no space left"},
		{trace + "no space left\n", "… " + strings.Repeat("at com.example.Store.open(Store.java:1); ", 7) +
			"no space left"},
		{"why\n" + long, "… " + long[len(long)-300:]},
	} {
		if got := LastLines(printable.Output([]byte(c.printed))); got != c.want {
			t.Errorf("%q became %q, not %q", c.printed, got, c.want)
		}
	}
	if text := (Outcome{How: "exited with status 1",
		Output: trace + "no space left"}).Failure(Launch{Argv: []string{"/x"}}).Error(); len(text) > 400 ||
		strings.Contains(text, "\n") || !strings.HasSuffix(text, "no space left") {
		t.Errorf("%q", text)
	}
}

func TestDoing(t *testing.T) {
	self, err := ReadStat(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	if s := self.doing(); !strings.Contains(s, fmt.Sprintf("[%d] ", os.Getpid())) {
		t.Errorf("%q", s)
	}
	if s := (ProcStat{Process: Process{Pid: 1 << 30}}).doing(); !strings.HasSuffix(s, "had just ended") {
		t.Errorf("%q", s)
	}
}

func TestEnvironment(t *testing.T) {
	got := Environment([]string{"A=1", "B=2", "A=3"}, []string{"B=4", "C=5", "B=", "D"})
	if want := []string{"A=3", "B=", "C=5", "D"}; !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

// A process that is just becoming another program is known by its environment all the same.
func TestEnvironDuringExec(t *testing.T) {
	restless := filepath.Join(t.TempDir(), "restless")
	if err := os.WriteFile(restless, []byte("#!/bin/sh\nexec \"$0\"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), restless)
	cmd.Env = []string{"MARK=mine"}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = cmd.Wait() }()
	defer func() { _ = cmd.Process.Kill() }()
	for i := range 3000 {
		if got := environ(cmd.Process.Pid, "MARK"); got != "mine" {
			t.Fatalf("look %d: %q", i, got)
		}
	}
}

func TestTailBufferKeepsTheEnd(t *testing.T) {
	var tail TailBuffer
	tail.Size = 10
	for range 100 {
		if n, err := tail.Write([]byte("0123456789abc")); n != 13 || err != nil {
			t.Fatal(n, err)
		}
	}
	if tail.String() != "3456789abc" || cap(tail.b) > 100 {
		t.Errorf("%q, %d", tail.String(), cap(tail.b))
	}
}
