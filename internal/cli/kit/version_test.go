package kit

import "testing"

func TestVersionOf(t *testing.T) {
	for module, suffix := range map[string]string{
		"v" + release:                                "",
		"v" + release + "+dirty":                     ".dirty",
		"v0.0.0-20270104170100-2494ec6f0123":         "+20270104170100.2494ec6",
		"v0.9.1-0.20270104170100-2494ec6f0123+dirty": "+20270104170100.2494ec6.dirty",
		"(devel)": "+devel",
		"":        "+devel",
	} {
		if got := versionOf(module); got != release+suffix {
			t.Errorf("%q: %s, want %s", module, got, release+suffix)
		}
	}
}
