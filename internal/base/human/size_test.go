package human

import "testing"

func TestSizes(t *testing.T) {
	for text, want := range map[string]string{"0": "0 B", "1mb": "1 MiB", "1.5 GiB": "1.5 GiB", "700K": "700 KiB"} {
		if n, err := ParseSize(text); err != nil || Size(n) != want {
			t.Errorf("%q is %s, %v; want %s", text, Size(n), err, want)
		}
	}
	for _, text := range []string{"", "-1", "much", "NaN", "9E", "1,5G"} {
		if n, err := ParseSize(text); err == nil {
			t.Errorf("%q is taken for %d", text, n)
		}
	}
}
