package testkit

import (
	"flag"
	"os"
	"strings"
	"testing"

	// It defines the flag -rewrite for its scripts. Golden files obey the same flag.
	_ "github.com/cockroachdb/datadriven"
)

// Rewriting reports whether the test runs with -rewrite, and should write what it would otherwise compare.
func Rewriting() bool { return flag.Lookup("rewrite").Value.String() == "true" }

// Golden compares a text with a committed file, such as a generated page or the output of a command.
func Golden(t testing.TB, file, got string) {
	t.Helper()
	compare(t, file, got, "If the change is meant, run this test with -rewrite and read the difference.")
}

// GoldenFormat is Golden for a dump of bytes that are stored or sent.
func GoldenFormat(t testing.TB, file, got string) {
	t.Helper()
	compare(t, file, got, "Releases have written the old bytes. A change needs a new version; see docs/formats.")
}

func compare(t testing.TB, file, got, advice string) {
	t.Helper()
	if Rewriting() {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if string(want) == got {
		return
	}
	// The last element stands for the end, so the two lists differ before either runs out.
	gotLines := append(strings.SplitAfter(got, "\n"), "(the end)")
	wantLines := append(strings.SplitAfter(string(want), "\n"), "(the end)")
	i := 0
	for gotLines[i] == wantLines[i] {
		i++
	}
	t.Errorf("%s:%d differs. %s\n got: %q\nwant: %q", file, i+1, advice, gotLines[i], wantLines[i])
}
