package servicemap

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"unicode"

	v1 "github.com/holdfast-ha/holdfast/api/holdfast/v1/messages"
)

// An edge leads to a part that is needed.
type edge struct {
	to   *v1.MapPart
	need *v1.MapNeed
}

// spare: the need can be met without this part.
func (e edge) spare() bool { return int(e.need.Count) < len(e.need.Of) }

// edgesOf a map, without those to parts that it leaves out, and its parts with the topmost first.
func edgesOf(m *v1.ShowMapResponse) (edges map[*v1.MapPart][]edge, parts []*v1.MapPart) {
	byID, rank := map[string]*v1.MapPart{}, map[*v1.MapPart]int{}
	for _, p := range m.Parts {
		byID[p.Id], rank[p] = p, -slices.Index([]string{"volume", "group"}, p.Kind)
	}
	edges = map[*v1.MapPart][]edge{}
	for _, p := range m.Parts {
		for _, need := range p.Needs {
			for _, id := range need.Of {
				if to := byID[id]; to != nil {
					edges[p], rank[to] = append(edges[p], edge{to, need}), 2
				}
			}
		}
	}
	return edges, slices.SortedStableFunc(slices.Values(m.Parts), func(a, b *v1.MapPart) int {
		return rank[a] - rank[b]
	})
}

func stateOf(p *v1.MapPart) string { return strings.ToLower(p.State.String()) }

// lossOf a part in words, a phrase for each effect.
func lossOf(p *v1.MapPart) (phrases []string) {
	for i, ids := range [][]string{p.Loss.GetStops(), p.Loss.GetMoves(), p.Loss.GetDegrades()} {
		const most = 4
		var names []string
		for _, id := range ids[:min(len(ids), most)] {
			names = append(names, id[strings.IndexByte(id, ':')+1:])
		}
		if len(ids) > most {
			names = append(names, fmt.Sprintf("%d more", len(ids)-most))
		}
		if len(names) > 0 {
			phrases = append(phrases, []string{"stops ", "moves ", "degrades "}[i]+strings.Join(names, ", "))
		}
	}
	return phrases
}

// plain keeps what a service has printed from breaking a table or a picture.
func plain(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return ' '
		}
		return r
	}, text)
}

// WriteText draws a map as a tree, and lists its problems.
func WriteText(w io.Writer, m *v1.ShowMapResponse) {
	edges, parts := edgesOf(m)
	table, seen := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0), map[*v1.MapPart]bool{}
	fmt.Fprintln(table, "PART\tDETAIL\tSTATE\tITS LOSS")
	var problems []string
	var draw func(p *v1.MapPart, branch, indent string)
	draw = func(p *v1.MapPart, branch, indent string) {
		detail, again := cmp.Or(p.Detail, "-"), seen[p]
		if again && len(edges[p]) > 0 {
			detail = "(see above)"
		}
		fmt.Fprintf(table, "%s%s %s\t%s\t%s\t%s\n", branch, p.Kind, plain(p.Name), plain(detail), stateOf(p),
			cmp.Or(strings.Join(lossOf(p), "; "), "-"))
		if seen[p] = true; again {
			return
		}
		if p.Condition != "" {
			problems = append(problems, p.Kind+" "+p.Name+": "+p.Condition)
		}
		for i, e := range edges[p] {
			if i+1 < len(edges[p]) {
				draw(e.to, indent+"├ ", indent+"│ ")
			} else {
				draw(e.to, indent+"└ ", indent+"  ")
			}
		}
	}
	for _, p := range parts {
		if !seen[p] {
			draw(p, "", "")
		}
	}
	table.Flush()
	for i, text := range append(problems, m.Gaps...) {
		if i == 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintln(w, plain(text))
	}
}
