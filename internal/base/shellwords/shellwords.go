// Package shellwords splits command lines at blanks, with quotes and backslashes. It expands nothing.
package shellwords

import (
	"fmt"
	"strings"
)

// Split a command line as a shell does. Within double quotes a backslash escapes only ", \, $ and `.
func Split(s string) ([]string, error) { return split(s, false) }

// SplitEscapingAll is [Split], except that a backslash within double quotes escapes every character. The commands of
// notifiers are read so.
func SplitEscapingAll(s string) ([]string, error) { return split(s, true) }

func split(s string, escapesAll bool) ([]string, error) {
	if i := strings.IndexByte(s, 0); i >= 0 {
		return nil, fmt.Errorf("a zero byte at character %d can't be part of a command", i+1)
	}
	var out []string
	var w strings.Builder
	inWord := false
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch c {
		case ' ', '\t', '\n', '\r':
			if inWord {
				out = append(out, w.String())
				w.Reset()
				inWord = false
			}
		case '\'':
			end := strings.IndexByte(s[i+1:], '\'')
			if end < 0 {
				return nil, fmt.Errorf("a single quote at character %d is not closed in %q", i+1, s)
			}
			w.WriteString(s[i+1 : i+1+end])
			i += end + 1
			inWord = true
		case '"':
			start := i
			for i++; i < len(s) && s[i] != '"'; i++ {
				if s[i] == '\\' && i+1 < len(s) && (escapesAll || strings.IndexByte("\"\\$`", s[i+1]) >= 0) {
					i++
				}
				w.WriteByte(s[i])
			}
			if i >= len(s) {
				return nil, fmt.Errorf("a double quote at character %d is not closed in %q", start+1, s)
			}
			inWord = true
		case '\\':
			if i+1 >= len(s) {
				return nil, fmt.Errorf("nothing follows the backslash at the end of %q", s)
			}
			i++
			w.WriteByte(s[i])
			inWord = true
		default:
			w.WriteByte(c)
			inWord = true
		}
	}
	if inWord {
		out = append(out, w.String())
	}
	return out, nil
}
