package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
	"github.com/holdfast-ha/holdfast/internal/base/human"
	"github.com/holdfast-ha/holdfast/internal/base/protoyaml"
)

// mostCauses is how many causes the verdict names, and how many effects of each the notes do.
const mostCauses = 3

// longestClause keeps the output of programs out of the verdict. A longer one loses its reason there.
const longestClause = 300

// A clause tells one condition, or several that are alike.
type clause []*condition

// clauses has the worst first, and otherwise keeps the order.
func clauses(all []*condition) (out []clause) {
	places := map[string]int{}
	for _, c := range all {
		likeness := c.kind.code + " " + c.arg("state")
		isInstance := c.arg("group") != "" && c.arg("name") != ""
		if c.kind.several == "" || isInstance {
			out = append(out, clause{c})
		} else if i, known := places[likeness]; known {
			out[i] = append(out[i], c)
		} else {
			places[likeness] = len(out)
			out = append(out, clause{c})
		}
	}
	slices.SortStableFunc(out, func(a, b clause) int { return worstFirst(a[0], b[0]) })
	return out
}

func worstFirst(a, b *condition) int {
	return cmp.Or(cmp.Compare(b.level, a.level), cmp.Compare(b.severity(), a.severity()))
}

func (cl clause) text() string {
	if len(cl) == 1 {
		return cl[0].brief()
	}
	var names []string
	for _, c := range cl {
		names = append(names, cmp.Or(c.arg("group"), c.arg("name")))
	}
	return fill(cl[0].kind.several, args{"count": len(cl), "names": names, "state": cl[0].args["state"]})
}

// tell joins the first clauses, and counts the others.
func tell(all []clause) string {
	var parts []string
	for _, cl := range all[:min(mostCauses, len(all))] {
		if len(cl.text()) > longestClause { // its condition stays in the list below, with all its words
			parts = append(parts, cl.subject())
			continue
		}
		parts = append(parts, cl.text())
		for _, c := range cl {
			c.told = true
		}
	}
	if more := len(all) - mostCauses; more > 0 {
		parts = append(parts, fmt.Sprintf("%d more", more))
	}
	return strings.Join(parts, "; ")
}

// sumUp makes the verdict. Monitors know its first word.
func (j *judge) sumUp() Report {
	var heads []*condition
	effects := map[*condition][]*condition{}
	for _, c := range j.found {
		if head := c.head(); head != c {
			effects[head] = append(effects[head], c)
		} else if c.level >= degrades {
			heads = append(heads, c)
		}
	}
	if len(heads) == 0 {
		return Report{Health: v1.Health_HEALTH_HEALTHY, Verdict: "healthy: " + j.allWell()}
	}
	causes := clauses(heads)
	r := Report{Health: causes[0][0].level.health()}
	if !j.Local.Lease.Held { // all else may be out of date
		r.Verdict = protoyaml.EnumName(r.Health) + ": " + tell(causes)
		if c := j.missingVotes(); c != nil {
			r.Notes = []string{"To do: " + c.advice()}
		}
		for _, c := range j.found {
			c.told = c.told || c.kind == linkDown && c.cause != nil
		}
		return r
	}
	r.Verdict = protoyaml.EnumName(r.Health) + ": " + j.running() + tell(causes) + "; " + j.outlook()
	r.Notes = j.notes(causes[:min(mostCauses, len(causes))], effects)
	return r
}

func (j *judge) notes(causes []clause, effects map[*condition][]*condition) []string {
	var because, steps []string
	for _, cl := range causes {
		var below []*condition
		for _, c := range cl {
			below = append(below, effects[c]...)
		}
		for _, c := range append([]*condition{cl[0]}, below...) {
			// What degrades the cluster ends with its cause. A warning may need a step of its own.
			needed := c == cl[0] || c.level == warns && c.head() == cl[0]
			step := "To do: " + c.advice()
			if needed && c.advice() != "" && j.acknowledgement(c) == nil && !slices.Contains(steps, step) {
				steps = append(steps, step)
			}
			c.told = c.told || c.level == warns || c.isDetail()
		}
		below = slices.DeleteFunc(below, func(c *condition) bool { return c.level < degrades })
		if plain := slices.DeleteFunc(slices.Clone(below), (*condition).isDetail); len(plain) > 0 {
			below = plain
		}
		if len(below) > 0 {
			because = append(because, "Because "+cl.subject()+": "+tell(clauses(below)))
		}
	}
	return append(because, steps...)
}

// subject is the text without its reasons and lists.
func (cl clause) subject() string {
	template, a := cl[0].kind.text, maps.Clone(cl[0].args)
	if len(cl) > 1 {
		template, a["count"] = cl[0].kind.several, len(cl)
	}
	template, _, _ = strings.Cut(template, ":")
	return fill(strings.TrimSuffix(template, "{"), a)
}

func (j *judge) online() (count int) {
	for _, g := range j.Groups {
		if g.GetState() == v1.GroupState_GROUP_STATE_ONLINE {
			count++
		}
	}
	return count
}

// running begins the verdict with whether the groups run; empty: there are none.
func (j *judge) running() string {
	switch up, all := j.online(), len(j.Groups); {
	case all == 0:
		return ""
	case up == 0:
		return "no group is online; "
	case j.awaitsSeed():
		return "" // what the log says may be from before the cluster stopped
	case up == all:
		return "all groups are online, but "
	case up == 1:
		return fmt.Sprintf("1 of %d groups is online, but ", all)
	default:
		return fmt.Sprintf("%d of %d groups are online, but ", up, all)
	}
}

func (j *judge) allWell() string {
	text := fmt.Sprintf("all %s up", human.Count(len(j.Nodes), "node"))
	if up, all := j.online(), len(j.Groups); all > 0 {
		text += fmt.Sprintf(", %d of %s online", up, human.Count(all, "group"))
		if up < all {
			text += " (the others are not meant to be)"
		}
	}
	if j.AtRisk() {
		return text + "; but at risk: " + cmp.Or(j.lacksChildToMove(), j.outlook())
	}
	return text + "; " + j.outlook()
}
