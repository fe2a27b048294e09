package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestRead(t *testing.T) {
	const run = `{"Action":"start","Package":"a"}
{"Action":"output","Package":"a","Test":"TestGood","Output":"quiet\n"}
{"Action":"pass","Package":"a","Test":"TestGood","Elapsed":0.1}
{"Action":"skip","Package":"a","Test":"TestShy"}
{"Action":"pass","Package":"a","Elapsed":0.2}
{"Action":"skip","Package":"empty"}
{"Action":"output","Package":"c","Test":"TestBad","Output":"c.go:1: broken\n"}
{"Action":"fail","Package":"c","Test":"TestBad"}
`
	var out strings.Builder
	got, err := read(strings.NewReader(run), &out, false)
	if err != nil {
		t.Fatal(err)
	}
	if len(got.passed) != 1 || len(got.skipped) != 1 || len(got.failed) != 1 {
		t.Errorf("tally is %+v", got)
	}
	if s := out.String(); !strings.Contains(s, "c.go:1: broken") || strings.Contains(s, "quiet") {
		t.Errorf("printed:\n%s", s)
	}
	if got.verdict(true) == nil {
		t.Error("a failure was forgiven")
	}
	got.failed = nil
	if err := got.verdict(true); err == nil || !strings.Contains(err.Error(), "a: TestShy") {
		t.Errorf("root's skipped test: %v", err)
	}
	if err := got.verdict(false); err != nil {
		t.Errorf("a skipped test without root: %v", err)
	}
	if (&tally{}).verdict(false) == nil {
		t.Error("a run without tests passed")
	}
}

func TestVerdictRepeatsTheCause(t *testing.T) {
	said := "=== RUN   TestDemo\n    demo_test.go:26: the demo has failed\n" +
		strings.Repeat("        a step\n", 100) + "        the disk is full\n" +
		"    demo_test.go:30: a later step has failed too\n" +
		"    demo_test.go:21: n1:\n" + strings.Repeat("        a line of its log\n", 100) +
		"--- FAIL: TestDemo (1.00s)\n"
	run := fmt.Sprintf(`{"Action":"output","Package":"a","Test":"TestDemo","Output":%q}
{"Action":"fail","Package":"a","Test":"TestDemo"}
`, said)
	got, err := read(strings.NewReader(run), io.Discard, false)
	if err != nil {
		t.Fatal(err)
	}
	verdict := got.verdict(true).Error()
	if !strings.Contains(verdict, "a: TestDemo\n    demo_test.go:26: the demo has failed") {
		t.Errorf("the beginning of the cause is missing:\n%s", verdict)
	}
	const causes = "the disk is full\n    demo_test.go:30: a later step has failed too"
	if !strings.Contains(verdict, causes) || strings.Count(verdict, "\n") > 20 {
		t.Errorf("the verdict is long, or lacks a cause:\n%s", verdict)
	}
}

func TestSlowTestsAreNamed(t *testing.T) {
	const run = `{"Action":"pass","Package":"x/a","Test":"TestQuick","Elapsed":1}
{"Action":"pass","Package":"x/a","Test":"TestSlow/part","Elapsed":29}
{"Action":"pass","Package":"x/a","Test":"TestSlow","Elapsed":30}
{"Action":"pass","Package":"x/b","Test":"TestSlower","Elapsed":90}
`
	got, err := read(strings.NewReader(run), io.Discard, false)
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	got.printSlow(&out)
	if want := "slow  x/b.TestSlower 90s\nslow  x/a.TestSlow 30s\n"; out.String() != want {
		t.Errorf("printed:\n%s", &out)
	}
}

// TestExcuses: a test that failed while the machine stood still may be forgiven, one that says more than that never.
func TestExcuses(t *testing.T) {
	const run = `{"Time":"2026-01-01T10:00:00Z","Action":"run","Package":"x/a","Test":"TestSlow"}
{"Time":"2026-01-01T10:00:05Z","Action":"output","Package":"x/a","Test":"TestSlow","Output":"x.go:1: TIMED OUT: slow\n"}
{"Time":"2026-01-01T10:00:05Z","Action":"fail","Package":"x/a","Test":"TestSlow"}
{"Action":"run","Package":"x/a","Test":"TestHarm"}
{"Action":"run","Package":"x/a","Test":"TestHarm/data"}
{"Action":"output","Package":"x/a","Test":"TestHarm/data","Output":"x.go:1: UNSAFE: a block is lost\n"}
{"Action":"fail","Package":"x/a","Test":"TestHarm/data"}
{"Action":"fail","Package":"x/a","Test":"TestHarm"}
{"Action":"run","Package":"b","Test":"TestRace"}
{"Action":"output","Package":"b","Test":"TestRace","Output":"WARNING: DATA RACE\n"}
{"Action":"fail","Package":"b","Test":"TestRace"}
{"Action":"output","Package":"b","Test":"TestLoss","Output":"x.go:1: block 7 reads as zeroes\n"}
{"Action":"fail","Package":"b","Test":"TestLoss"}
{"Action":"fail","Package":"x/a"}
{"Action":"fail","Package":"b"}
`
	got, err := read(strings.NewReader(run), io.Discard, false)
	if err != nil {
		t.Fatal(err)
	}
	if len(got.timed) != 1 || got.timed[0].test != "TestSlow" || got.timed[0].to.Sub(got.timed[0].from) != 5*time.Second {
		t.Fatalf("to be excused: %+v", got.timed)
	}
	got.forgive(got.timed[0])
	if want := []string{"x/a: TestHarm/data", "x/a: TestHarm", "b: TestRace", "b: TestLoss", "x/a",
		"b"}; !slices.Equal(got.failed, want) {
		t.Errorf("left: %q", got.failed)
	}
	got.failed = []string{"x/a: TestSlow", "x/a"}
	if got.forgive(got.timed[0]); len(got.failed) != 0 {
		t.Errorf("left: %q", got.failed)
	}
}

func TestStalls(t *testing.T) {
	at := func(ms int) time.Time { return time.Unix(0, 0).Add(time.Duration(ms) * time.Millisecond) }
	s := stalls{all: []stall{{at(100), at(300)}, {at(900), at(1000)}}}
	if got := s.longest(at(290), at(2000)); got != 200*time.Millisecond {
		t.Errorf("longest: %v", got)
	}
	if got := s.longest(at(301), at(899)); got != 0 {
		t.Errorf("between: %v", got)
	}
	if a, b := stolen(), stolen(); a < 0 || b < a {
		t.Errorf("the host gives time back: %v, %v", a, b)
	}
}
