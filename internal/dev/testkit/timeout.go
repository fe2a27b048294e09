// Package testkit has what the tests of many packages share.
package testkit

import "testing"

// TimeoutMark begins the only failures that internal/dev/testrun may rerun after a stall of the machine.
const TimeoutMark = "TIMED OUT: "

// TimedOut ends a test that has waited in vain. A test that has failed before gets no mark.
func TimedOut(t testing.TB, format string, args ...any) {
	t.Helper()
	if !t.Failed() {
		format = TimeoutMark + format
	}
	t.Fatalf(format, args...)
}
