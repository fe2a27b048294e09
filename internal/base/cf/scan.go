package cf

import (
	"strings"
	"unicode/utf8"

	"github.com/holdfast-ha/holdfast/internal/base/source"
)

type class byte

const (
	end class = iota
	word
	quoted
	sign
	// damaged tokens have been reported.
	damaged
)

type token struct {
	class        class
	text         string
	line, column int
}

const signs = "(){}[]=,;@"

// scan splits a text into tokens. The last one is its end.
func scan(file, text string, errs *source.Errors) (tokens []token) {
	line, column := 1, 1
	for text != "" && !errs.Full() {
		t, at := token{line: line, column: column}, source.Pos{File: file, Line: line, Column: column}
		n := 1
		switch c := text[0]; {
		case c == ' ' || c == '\t' || c == '\n' || c == '\f':
		case c == '#' || strings.HasPrefix(text, "//"):
			n = until(text, "\n")
		case strings.HasPrefix(text, "/*"):
			if n = strings.Index(text[2:], "*/") + 4; n < 4 {
				errs.Add(at, "a comment that begins with /* has no end", "close it with */")
				n = len(text)
			}
		case c == '"':
			if t.text, n, t.class = unquote(text); t.class == damaged {
				errs.Add(at, "a quoted value has no end", `close it with " in the same line`)
			}
		case strings.IndexByte(signs, c) >= 0:
			t.class, t.text = sign, text[:1]
		case source.Typographic(errs, at, text):
			t.class, n = damaged, until(text, "\n")
		default:
			n = until(text, " \t\n\f\""+signs)
			if comment := strings.Index(text[:n], "//"); comment > 0 && text[comment-1] != ':' {
				n = comment
			}
			t.class, t.text = word, text[:n]
		}
		if t.class != end {
			tokens = append(tokens, t)
		}
		passed := text[:n]
		if last := strings.LastIndexByte(passed, '\n'); last >= 0 {
			line, column, passed = line+strings.Count(passed, "\n"), 1, passed[last+1:]
		}
		column += utf8.RuneCountInString(passed)
		text = text[n:]
	}
	return append(tokens, token{line: line, column: column})
}

func until(text, stops string) int {
	if n := strings.IndexAny(text, stops); n >= 0 {
		return n
	}
	return len(text)
}

// unquote reads a quoted value at the beginning of text. A backslash keeps a quote or a backslash.
func unquote(text string) (value string, length int, c class) {
	var b strings.Builder
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '"':
			return b.String(), i + 1, quoted
		case '\n':
			return "", i, damaged
		case '\\':
			if i+1 < len(text) && (text[i+1] == '"' || text[i+1] == '\\') {
				i++
			}
		}
		b.WriteByte(text[i])
	}
	return "", len(text), damaged
}
