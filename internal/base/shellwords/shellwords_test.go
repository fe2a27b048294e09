package shellwords

import (
	"slices"
	"testing"
)

func TestBackslashWithinDoubleQuotes(t *testing.T) {
	const line = `echo "a\b" 'c\d' e\ f`
	if got, err := Split(line); err != nil || !slices.Equal(got, []string{"echo", `a\b`, `c\d`, "e f"}) {
		t.Errorf("as a shell: %q, %v", got, err)
	}
	if got, err := SplitEscapingAll(line); err != nil || !slices.Equal(got, []string{"echo", "ab", `c\d`, "e f"}) {
		t.Errorf("as a notifier: %q, %v", got, err)
	}
}
