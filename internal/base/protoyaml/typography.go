package protoyaml

import (
	"fmt"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// typography finds quotes and dashes that a word processor has put in place of those that were typed: YAML takes them
// for text, and a program that gets them does not know them. Whoever means them puts the value into quotes.
func (d *Decoder) typography(n *yaml.Node, p Path) {
	if n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle|yaml.LiteralStyle|yaml.FoldedStyle) != 0 {
		return
	}
	if !typographic.MatchString(n.Value) {
		return
	}
	typed := strings.NewReplacer("“", `"`, "”", `"`, "„", `"`, "‘", "'", "’", "'", "‚", "'", "–", "-", "—",
		"--").Replace(n.Value)
	d.at(n, p, fmt.Sprintf("has quotes or dashes of a word processor: %s", clip(n.Value)),
		fmt.Sprintf("write %s; or '%s', if they are meant", typed, n.Value))
}

// typographic quotes around a word or around all, and dashes that begin an option.
var typographic = regexp.MustCompile(`^[“”„‘’‚]|(^|\s)[“„‘‚]|[“”]$|(^|\s)[–—]\pL`)
