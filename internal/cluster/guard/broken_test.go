package guard

import (
	"testing"

	"github.com/holdfast-ha/holdfast/internal/dev/testkit"
)

var deadlineVariants = []testkit.Variant{
	{"T6 guard stops a group only for a running clusterd", "deadline.go",
		"if expired && c.Protects(", "if expired && c.engineUp && c.Protects("},
	{"T6 a new guard forgets the deadlines", "core.go", "range s.GetDeadlines()", "range s.GetDeadlines()[:0]"},
	{"T6 an expired group starts again", "deadline.go", "d == nil || !d.GetExpired()", "d == nil || true"},
}

func TestBrokenVariants(t *testing.T) {
	testkit.BrokenVariants(t, deadlineVariants, "Deadline", "UNSAFE")
}
