package shellwords

import (
	"regexp"
	"strings"
)

var plain = regexp.MustCompile(`^[\w.:/@+,=-]+$`)

// Quote a word so that a shell, and [Split], read it as it is.
func Quote(word string) string {
	if plain.MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// Join quotes words, and makes a command line of them.
func Join(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = Quote(word)
	}
	return strings.Join(quoted, " ")
}
