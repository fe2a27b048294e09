package printable

import "testing"

func TestForms(t *testing.T) {
	const text = "ä\x1b[1m\tb\nc\xff"
	for want, got := range map[string]string{
		"ä?[1m b c?":         Line(text),
		"ä?[1m b\nc?":        Lines(text),
		`ä\x1b[1m\tb\nc\xff`: Name(text),
		"ä\tb\nc\ufffd":      Output([]byte(text)),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
