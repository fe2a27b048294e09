package attr

import (
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-ha/holdfast/internal/base/shellwords"
)

func TestWords(t *testing.T) {
	for in, want := range map[string][]string{
		"":                        nil,
		"  a  b\tc\n":             {"a", "b", "c"},
		`a 'b  c' "d e"`:          {"a", "b  c", "d e"},
		`a\ b '' ""`:              {"a b", "", ""},
		`x'y'"z"\"`:               {`xyz"`},
		`"\$HOME \a \\ \"" $PATH`: {`$HOME \a \ "`, "$PATH"},
	} {
		if got, err := shellwords.Split(in); err != nil || !slices.Equal(got, want) {
			t.Errorf("%q: %q, %v", in, got, err)
		}
	}
	for _, in := range []string{`'a`, `"a`, `a\`, "a\x00b", `"\`} {
		if got, err := shellwords.Split(in); err == nil {
			t.Errorf("%q: %q", in, got)
		}
	}
}

// quote is a naive inverse of words.
func quote(argv []string) string {
	var out []string
	for _, a := range argv {
		out = append(out, "'"+strings.ReplaceAll(a, "'", `'\''`)+"'")
	}
	return strings.Join(out, " ")
}

func FuzzWords(f *testing.F) {
	for _, s := range []string{"", "a 'b c' \"d\\\"\"", `\`, "'"} {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		argv, err := shellwords.Split(s)
		if err != nil {
			return
		}
		if again, err := shellwords.Split(quote(argv)); err != nil || !slices.Equal(again, argv) {
			t.Fatalf("%q: %q, then %q, %v", s, argv, again, err)
		}
	})
}
