package kit

import (
	"cmp"
	"fmt"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
)

func OnNodeOr(node, otherwise string) string {
	if node == "" {
		return otherwise
	}
	return "on " + node
}

// Several: a group that has more than one instance, or could have.
func Several(g *v1.GroupInfo) bool {
	return g.GetKind() == v1.GroupKind_GROUP_KIND_PARALLEL || g.GetKind() == v1.GroupKind_GROUP_KIND_HYBRID
}

// Brief cause for a line of a list; daemons of an older version tell the whole message only.
func Brief(message, brief string) string { return cmp.Or(brief, message) }

// OneLine keeps a user's text from passing for another row.
func OneLine(text string) string { return strings.NewReplacer("\n", " ", "\r", " ").Replace(text) }

func Few(names []string, most int) string {
	if len(names) > most {
		return strings.Join(names[:most], " ") + fmt.Sprintf(" and %d more", len(names)-most)
	}
	return strings.Join(names, " ")
}

func Percent(t *v1.TaskInfo) string {
	return fmt.Sprintf("%.1f %%", 100*float64(t.GetDone())/float64(max(t.GetTotal(), 1)))
}

// Either is one of two words.
func Either(is bool, then, otherwise string) string { return human.Either(is, then, otherwise) }
