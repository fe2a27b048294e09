package disksig

import "testing"

func TestFind(t *testing.T) {
	head := make([]byte, HeadBytes)
	if what := Find(head); what != "" {
		t.Error(what)
	}
	for _, s := range signatures {
		clear(head)
		copy(head[s.at:], s.magic)
		if what := Find(head); what != s.what {
			t.Errorf("%s was taken for %q", s.what, what)
		}
		if what := Find(head[:s.at]); what != "" {
			t.Errorf("%s in %d bytes", what, s.at)
		}
	}
}
