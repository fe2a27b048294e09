package main

import (
	"strings"
	"testing"
	"time"
)

// oddTests end in all the ways that a test program can.
const oddTests = `package odd

import ("os"; "syscall"; "testing")

func TestMain(m *testing.M) {
	if os.Getenv("ODD") == "runs nothing" {
		os.Exit(0)
	}
	status := m.Run()
	if os.Getenv("ODD") == "fails late" {
		status = 1
	}
	os.Exit(status)
}

func TestPasses(t *testing.T) {}
func TestFails(t *testing.T)  { t.Error("wrong") }
func TestPanics(t *testing.T) { go panic("bang"); select {} }
func TestExits(t *testing.T)  { syscall.Exit(0) }
func TestKilled(t *testing.T) { syscall.Kill(os.Getpid(), syscall.SIGKILL); select {} }
func TestHangs(t *testing.T)  { select {} }
`

func TestOnlyPassedTestsPass(t *testing.T) {
	_, err := test2json() // with this module's toolchain
	check(t, err)
	inTree(t, map[string]string{
		"odd/odd_test.go":       oddTests,
		"broken/broken_test.go": "package broken\nimport \"testing\"\nfunc TestPasses(t *testing.T) { nothing() }\n",
	})
	for _, c := range []struct{ dir, test, odd, want string }{
		{"odd", "TestPasses", "", ""},
		{"odd", "TestPasses", "runs nothing", "odd: TestPasses: it has not run"},
		{"odd", "TestPasses", "fails late", "exit status 1"},
		{"odd", "TestFails", "", "wrong"},
		{"odd", "TestPanics", "", "odd: TestPanics"},
		{"odd", "TestExits", "", "odd: TestExits"},
		{"odd", "TestKilled", "", "odd: TestKilled"},
		{"odd", "TestHangs", "", "odd: TestHangs"},
		{"odd", "TestIsGone", "", "no test ran"},
		{"broken", "TestPasses", "", "undefined: nothing"},
	} {
		t.Setenv("ODD", c.odd)
		g := goTests{picks: named(c.dir, c.test)}
		if c.test == "TestHangs" {
			g.limit = 100 * time.Millisecond
		}
		_, err := g.run(t.Context())
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
