package serviceguard

import (
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-ha/holdfast/internal/base/source"
	"github.com/holdfast-ha/holdfast/internal/foreign"
)

// The importer never runs a control script, so it can't know what an assignment under a condition or in a loop does.

var (
	quotedOrComment = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|'[^']*'|(?:^|\s)#.*`)
	blockWord       = regexp.MustCompile(`(?:^|[;&|)]|\b(?:then|else|do)\s)\s*(if|case|for|while|until|fi|esac|done)\b`)
	anyAssignment   = regexp.MustCompile(`(?:^|[\s;&|)])([A-Za-z_]\w*)(?:\[[^\]]*\])?=`)
)

// follow counts the blocks that a line outside of functions opens and closes.
func (c *control) follow(text string) {
	for _, m := range blockWord.FindAllStringSubmatch(quotedOrComment.ReplaceAllString(text, ""), -1) {
		if slices.Contains([]string{"fi", "esac", "done"}, m[1]) {
			c.depth = max(0, c.depth-1)
		} else {
			c.depth++
		}
	}
}

// doubt notes the variables that a text may set. The product's own code has nothing of the package.
func (c *control) doubt(at source.Pos, text string) {
	for _, m := range anyAssignment.FindAllStringSubmatch(quotedOrComment.ReplaceAllString(text, ""), -1) {
		if c.template == 0 {
			c.doubtful = append(c.doubtful, line{at: at, written: m[1]})
		}
	}
}

// reportDoubtful freezes a package that uses such a variable.
func (b *builder) reportDoubtful(c *control) {
	for _, l := range c.doubtful {
		t, known := variableTopics[l.written]
		mention := regexp.MustCompile(`\$\{?` + l.written + `\b`)
		switch {
		case known && t.Severity == foreign.Severe:
			b.report(l, t)
		case known:
		case ownVariable.MatchString(l.written) || strings.HasPrefix(l.written, "VGCHANGE") ||
			c.expanded[l.written] || slices.ContainsFunc(c.functions, mention.MatchString):
			b.report(l, conditionalValue)
		}
	}
}
