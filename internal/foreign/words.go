package foreign

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/secret"
)

// Quote writes a value so that a shell, or an attribute that is a list, reads it as one word.
func Quote(s string) string {
	if s != "" && !strings.ContainsAny(s, " \t\r\n'\"\\$`|&;<>()*?[]~#") {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}

// Join makes a list attribute of words.
func Join(words []string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		quoted[i] = Quote(w)
	}
	return strings.Join(quoted, " ")
}

// Split reads words as a shell does. shell says that it would do more than that: expand, redirect or start several
// programs.
func Split(s string) (words []string, shell bool, err error) {
	var word []byte
	var quote byte
	in := false
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c == '\\' && quote != '\'' && i+1 < len(s):
			if i++; quote == '"' && !strings.ContainsRune("\"\\$`", rune(s[i])) {
				word = append(word, c)
			}
			word, in = append(word, s[i]), true
		case c == quote && quote != 0:
			quote = 0
		case quote == 0 && (c == '\'' || c == '"'):
			quote, in = c, true
		case quote == 0 && (c == ' ' || c == '\t' || c == '\n'):
			if in {
				words = append(words, string(word))
			}
			word, in = nil, false
		default:
			shell = shell || quote == 0 && strings.ContainsRune("|&;<>()*?~", rune(c)) ||
				quote != '\'' && (c == '$' || c == '`')
			word, in = append(word, c), true
		}
	}
	if quote != 0 {
		return nil, false, errors.New("a quote has no end")
	}
	if in {
		words = append(words, string(word))
	}
	return words, shell, nil
}

// Command makes a command of a line that the old product gave to a shell. Holdfast runs none unless it is named.
func Command(line string) string {
	line = strings.TrimSpace(line)
	words, shell, err := Split(line)
	if err != nil || len(words) == 0 || !shell && strings.HasPrefix(words[0], "/") {
		return line
	}
	return "/bin/sh -c " + Quote(line)
}

// Setting writes a name with its value for a finding, unless the name is that of a password (I4).
func Setting(name, between, value string) string {
	if secret.Name(name) {
		return name
	}
	return name + between + value
}

// Keys of a map, sorted.
func Keys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// Name makes a name that Holdfast takes of any text.
func Name(s string) string {
	const longest = 63
	name := strings.TrimLeft(strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9' || strings.ContainsRune("-_.", r) {
			return r
		}
		return '_'
	}, s), "-_.")
	return name[:min(len(name), longest)]
}
